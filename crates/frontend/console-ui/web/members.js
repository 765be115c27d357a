// Adds, promotes and removes members. Each confirmation states the effect on the quorum.

import * as api from './api.js';
import * as cluster from './cluster.js';
import { confirmChange } from './confirm.js';
import { h } from './dom.js';
import { hex } from './format.js';
import { mayHaveQuorum, quorumText } from './quorum.js';
import { badge, button, table } from './ui.js';

/** @typedef {import('./quorum.js').Member} Member */
/** @typedef {import('./confirm.js').Values} Values */
/** @typedef {{ ID: string, name?: string, peerURLs?: string[] }} Listed A member in a response of etcd's API. */

/**
 * Returns the card with the changes.
 * @param {Member[]} members
 */
export function membersCard(members) {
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

/**
 * Returns the effect of a change on the latest state of the cluster.
 * @param {(members: Member[]) => Member[]} change
 * @param {string} ifStopped What to do instead, if the change would stop the cluster.
 * @param {unknown[]} notes
 * @returns {import('./confirm.js').Effect}
 */
function effect(change, ifStopped, notes) {
  if (cluster.obstacle()) {
    return { lines: [], refusal: 'The state of the cluster is unknown, and so is the effect on its quorum.' };
  }
  const before = cluster.members();
  const now = [h('strong', {}, 'Now: '), quorumText(before)];
  if (cluster.hasNoLeader() || !mayHaveQuorum(before)) {
    return { lines: [now], refusal: 'Members cannot be changed without a quorum. See docs/emergency.md#no-quorum' };
  }
  const after = change(before);
  const lines = [now, [h('strong', {}, 'Afterwards: '), quorumText(after)], ...notes];
  return { lines, refusal: mayHaveQuorum(after) ? undefined : `This would stop the cluster. ${ifStopped}` };
}

function add() {
  confirmChange(
    {
      title: 'Add a member',
      action: 'Add',
      done: 'added',
      fields: [
        { name: 'name', label: 'Name' },
        { name: 'urls', label: 'Peer URLs, separated by commas' },
        {
          name: 'role',
          label: 'Role',
          options: [
            ['learner', 'Learner: receives the data, and does not vote yet'],
            ['voter', 'Voter: counts toward the quorum immediately'],
          ],
        },
      ],
      effect: ({ role }) =>
        effect((members) => [...members, { is_learner: role === 'learner' }], 'Add it as a learner.', [
          role === 'learner' ? 'Promote it when it has caught up.' : 'Until it has started, it counts as a failed voter.',
        ]),
      run: addMember,
    },
    cluster.refresh,
  );
}

/** @param {Values} values */
async function addMember({ name, urls, role }) {
  const peerURLs = urls.split(/[\s,]+/).filter(Boolean);
  /** @type {{ member: Listed, members: Listed[] }} */
  const { member, members } = await api.write('cluster/member/add', { peerURLs, isLearner: role === 'learner' });
  const initial = members.flatMap((listed) =>
    (listed.peerURLs ?? []).map((url) => `${listed.ID === member.ID ? name.trim() : (listed.name ?? '')}=${url}`),
  );
  const flags = [
    `--name=${name.trim()}`,
    `--initial-advertise-peer-urls=${peerURLs.join(',')}`,
    `--initial-cluster=${initial.join(',')}`,
    '--initial-cluster-state=existing',
  ];
  return [
    `Member ${hex(member.ID)} was added. Start it with an empty data directory, its listen and client URLs, and:`,
    h('code', {}, flags.join(' ')),
  ];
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
        ),
      run: async () => void (await api.write('cluster/member/promote', { ID: id })),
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
      run: async () => void (await api.write('cluster/member/remove', { ID: id })),
    },
    cluster.refresh,
  );
}
