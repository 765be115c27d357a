// Adds, promotes and removes members, and moves the leadership. Each confirmation states the effect on the quorum.

import * as api from './api.js';
import * as cluster from './cluster.js';
import { confirmChange } from './confirm.js';
import { h } from './dom.js';
import { hex } from './format.js';
import { nameRefusal, shellWord, splitUrls, startFlags, urlsRefusal } from './joining.js';
import { consoleOf, manualLink } from './outage.js';
import { mayGrow, mayHaveQuorum, quorumText } from './quorum.js';
import { resource } from './resource.js';
import * as session from './session.js';
import { badge, button, table } from './ui.js';

/** @typedef {import('./quorum.js').Member & { id: string, client_urls?: string[] }} Member */
/** @typedef {{ ID: string, name?: string, peerURLs?: string[] }} Listed A member in a response of etcd's API. */

/** What to do about the errors that the page cannot foresee. Their texts are part of etcd's API. */
const REMEDIES = {
  'etcdserver: permission denied': 'managing members needs the root role',
  'etcdserver: unhealthy cluster': 'too few members have been connected for five seconds. Start those that are down, and try again',
  'etcdserver: re-configuration failed due to not enough started members': 'first start or remove the members that have not started',
  'etcdserver: too many learner members in cluster': 'first promote or remove a learner, or raise max-learners on all members',
  'etcdserver: can only promote a learner member which is in sync with leader': 'the learner has not caught up yet. Try again when it has',
  'etcdserver: given member URLs are invalid': 'a peer URL is invalid. Write it with its scheme, host and port',
  'etcdserver: not leader': 'the member that got the request is not the leader',
};

/** @type {Map<string, string>} The names typed for new members, by ID. The cluster learns a name only at the start. */
const typedNames = new Map();
session.whenEnded(() => typedNames.clear());

/** `data.restricted` is whether the user lacks the root role. This query shows that without a quorum, and is never denied. */
export const rights = resource((/** @type {AbortSignal} */ signal) => api.read('console/load', { local: true, limit: 1 }, signal));

/**
 * Returns the card with the changes.
 * @param {Member[]} members
 */
export function membersCard(members) {
  if (rights.data?.restricted) {
    return h('section', { class: 'card' }, h('h2', {}, 'Manage members'), h('p', { class: 'muted' }, 'This needs the root role.'));
  }
  /** @type {{ title: string, cell: (member: Member) => unknown }[]} */
  const columns = [
    { title: 'Member', cell: (member) => h('strong', {}, member.name || 'not started') },
    { title: 'ID', cell: (member) => h('span', { class: 'mono' }, hex(member.id)) },
    {
      title: 'Role',
      cell: (member) => badge(cluster.replicaOf(member) ? 'Replica' : member.is_learner ? 'Learner' : 'Voter'),
    },
    {
      title: 'Change',
      cell: (member) =>
        h(
          'div',
          { class: 'row-actions' },
          !member.name && button('Show flags…', () => showFlags(member), { 'aria-label': `Show the flags of ${nameOf(member)}` }),
          mayLead(member) && button('Make leader…', () => moveLeader(member), { 'aria-label': `Make ${nameOf(member)} the leader` }),
          member.is_learner && button('Promote…', () => promote(member), { 'aria-label': `Promote ${nameOf(member)}` }),
          button('Remove…', () => remove(member), { class: 'danger', 'aria-label': `Remove ${nameOf(member)}` }),
        ),
    },
  ];
  return h(
    'section',
    { class: 'card' },
    h('div', { class: 'page-head' }, h('h2', {}, 'Manage members'), button('Add a member…', add, undefined)),
    table('Manage members', columns, members, (/** @type {Member} */ member) => member.id),
  );
}

/** @param {Member} member */
function nameOf(member) {
  return member.name || hex(member.id);
}

/** @param {Member} member */
function mayLead(member) {
  return Boolean(member.name) && !member.is_learner && member.id !== cluster.leader();
}

/**
 * Sends a change. Its errors say what to do.
 * @param {string} path
 * @param {object} request
 */
async function send(path, request) {
  try {
    return await api.write(path, request);
  } catch (failure) {
    const remedy = Object.entries(REMEDIES).find(([text]) => text === failure.message);
    if (remedy) Object.assign(failure, { message: remedy[1], outcome: 'not-applied' });
    throw failure;
  }
}

/** Returns why nothing can be changed right now. */
function obstacle() {
  if (cluster.obstacle()) return 'The state of the cluster is unknown, and so is the effect on its quorum.';
  if (cluster.hasNoLeader() || !mayHaveQuorum(cluster.members())) {
    return ['Members cannot be changed without a quorum. See ', manualLink('docs/recover/outage.md#no-quorum')];
  }
  const own = cluster.ownMember();
  return own?.is_learner && !cluster.replicaOf(own) ? [`${nameOf(own)} is a learner, which accepts no changes. `, atLeader()] : undefined;
}

/** Returns the advice to continue at the leader. */
function atLeader() {
  const leader = cluster.members().find((/** @type {Member} */ member) => member.id === cluster.leader());
  const address = leader && consoleOf(leader);
  if (address) return ['Continue in ', h('a', { href: `${address}#/overview` }, `the console of ${leader.name}`), '.'];
  return ['Start ', h('code', {}, 'quoratectl console'), ' with only the endpoint of the leader.'];
}

/**
 * Returns the effect of a change on the latest state of the cluster.
 * @param {(members: Member[]) => Member[]} change
 * @param {string} ifStopped What to do instead, if the change would stop the cluster.
 * @param {unknown[]} notes
 * @param {string} [refusal] Another reason why it would fail.
 * @returns {import('./confirm.js').Effect}
 */
function effect(change, ifStopped, notes, refusal) {
  const before = cluster.members();
  const now = !cluster.obstacle() && [h('strong', {}, 'Now: '), quorumText(before)];
  if (obstacle()) return { lines: [now], refusal: obstacle() };
  const after = change(before);
  const lines = [now, [h('strong', {}, 'Afterwards: '), quorumText(after)], ...notes];
  return { lines, refusal: refusal ?? (mayHaveQuorum(after) ? undefined : `This would stop the cluster. ${ifStopped}`) };
}

function add() {
  /** @type {string[]} The URLs of the request, which the overview can list before the response arrives. */
  let sent = [];
  confirmChange(
    {
      title: 'Add a member',
      action: 'Add',
      done: 'added',
      fields: [
        { name: 'name', label: 'Name' },
        { name: 'urls', label: 'Peer URLs with scheme and port, separated by commas' },
        {
          name: 'role',
          label: 'Role',
          options: [
            ['learner', 'Learner: receives the data, and does not vote yet'],
            ['voter', 'Voter: counts toward the quorum immediately'],
          ],
        },
      ],
      effect: ({ name, urls, role }) =>
        effect(
          (members) => [...members, { id: '', is_learner: role === 'learner' }],
          'Add it as a learner.',
          [role === 'learner' ? 'Promote it when it has caught up.' : 'Until it has started, it counts as a failed voter.'],
          growthRefusal() ??
            nameRefusal(name, cluster.members()) ??
            urlsRefusal(splitUrls(urls).filter((url) => !sent.includes(url)), cluster.members()),
        ),
      async run({ name, urls, role }) {
        sent = splitUrls(urls);
        /** @type {{ member: Listed, members: Listed[] }} */
        const { member, members } = await send('cluster/member/add', { peerURLs: sent, isLearner: role === 'learner' });
        typedNames.set(member.ID, name.trim());
        const listed = members.map((item) => ({ id: item.ID, name: item.name, peer_urls: item.peerURLs }));
        return [`Member ${hex(member.ID)} was added.`, ...startFlags(name.trim(), member.ID, listed)];
      },
    },
    cluster.refresh,
  );
}

function growthRefusal() {
  /** @type {Member[]} */
  const members = cluster.members();
  if (mayGrow(members)) return undefined;
  const down = members.filter((member) => !member.is_learner && !member.status && !member.runs_etcd).map(nameOf);
  return `First start or remove ${down.join(', ')}. Too few members respond for the quorum of a larger cluster.`;
}

/** @param {Member} member */
function showFlags({ id }) {
  confirmChange({
    title: `Start member ${hex(id)}`,
    done: 'started',
    fields: [{ name: 'name', label: 'Name', initial: typedNames.get(id) ?? hex(id) }],
    effect({ name }) {
      const refusal = name ? nameRefusal(name, cluster.members()) : 'Enter the name that it will have.';
      return { lines: refusal ? [] : startFlags(name.trim(), id, cluster.members()), refusal, action: null };
    },
    async run() {},
  });
}

/** @param {Member} member */
function promote(member) {
  const { id } = member;
  confirmChange(
    {
      title: `Promote ${nameOf(member)}`,
      action: 'Promote',
      done: 'promoted',
      effect: () =>
        effect(
          (members) => members.map((other) => (other.id === id ? { ...other, is_learner: false } : other)),
          'Start it first.',
          ['The leader refuses this until the learner has caught up.'],
          responds(id) ? undefined : 'Start it first. A learner must catch up before it can vote.',
        ),
      run: async () => void (await send('cluster/member/promote', { ID: id })),
    },
    cluster.refresh,
  );
}

/** @param {string} id */
function responds(id) {
  return cluster.members().some((/** @type {Member} */ member) => member.id === id && (member.status || member.runs_etcd));
}

/** @param {Member} member */
function moveLeader(member) {
  const { id } = member;
  const name = nameOf(member);
  function refusal() {
    if (cluster.leader() === id) return `${name} is the leader now.`;
    if (!responds(id)) return `Start ${name} first. It does not respond.`;
    if (cluster.leader() === cluster.ownMember()?.id) return undefined;
    const command = h('code', {}, `quoratectl move-leader ${shellWord(name)}`);
    return ['Only the leader can hand over its role. ', atLeader(), ' Or run ', command, '.'];
  }
  confirmChange(
    {
      title: `Make ${name} the leader`,
      action: 'Move the leadership',
      done: 'moved',
      effect: () => ({
        lines: ['Writes wait for a moment while the leader hands over. A member with a higher priority may take the role back.'],
        refusal: obstacle() ?? refusal(),
      }),
      async run() {
        await send('maintenance/transfer-leadership', { targetID: id });
        return `${name} is the leader now`;
      },
    },
    cluster.refresh,
  );
}

/** @param {Member} member */
function remove(member) {
  const { id } = member;
  confirmChange(
    {
      title: `Remove ${nameOf(member)}`,
      action: 'Remove',
      done: 'removed',
      isDangerous: true,
      effect: () =>
        effect((members) => members.filter((other) => other.id !== id), 'Keep this member.', [
          'The member stops, and cannot rejoin with its current data.',
          id === cluster.leader() && 'It is the leader, so writes pause until a new one is elected.',
          id === cluster.ownMember()?.id && 'This page gets its data from that member.',
        ]),
      async run() {
        await send('cluster/member/remove', { ID: id });
        cluster.noteRemoval(id);
      },
    },
    cluster.refresh,
  );
}
