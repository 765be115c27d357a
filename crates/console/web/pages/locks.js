// Locks and elections, with their holders and waiters.

import * as api from '../api.js';
import { elapsed, loadOwners, missingNote, ownerView, remainingView } from '../attribution.js';
import { prefixRange } from '../bytes.js';
import { confirmChange } from '../confirm.js';
import { h, redraw } from '../dom.js';
import { count } from '../format.js';
import { matches } from '../instances.js';
import { polled } from '../poll.js';
import * as session from '../session.js';
import { leaseLink } from '../ttl.js';
import { badge, button, bytesText, empty, filterInput, keyLink, loaded } from '../ui.js';

const INTERVAL_MS = 3000;
const SHOWN = 100;
// The server's limits.
const LOCKS_MAX = 1000;
const OWNERS_MAX = 10_000;

let filter = '';

const locks = polled(async (signal) => {
  const response = await api.read('console/locks', { limit: filter ? LOCKS_MAX : SHOWN }, signal);
  const claims = (response.locks ?? []).flatMap((found) => found.claims ?? []);
  const owners = await loadOwners({ keys: claims.slice(0, OWNERS_MAX).map(({ key }) => key) }, signal);
  const byKey = new Map(owners.keys?.map((item) => [item.key, item]));
  for (const item of claims) {
    const details = byKey.get(item.key);
    // A session uses the same key each time that it takes the lock.
    if (details?.create_revision === item.create_revision) item.details = details;
  }
  return { ...response, owners };
}, INTERVAL_MS);

export const locksPage = {
  open: locks.reload,
  close() {
    locks.close();
    filter = '';
  },
  view: () => [
    h(
      'div',
      { class: 'page-head wrapped' },
      h('h1', {}, 'Locks and elections'),
      h('div', { class: 'actions' }, filterInput('Filter by name or owner', filter, setFilter)),
    ),
    loaded(locks, ({ locks: found = [], cursor, restricted, owners }) => [
      found.length === 0 &&
        empty(
          'No locks or elections',
          'Locks appear here when clients use etcd’s Lock or Election API, or its client libraries.',
        ),
      found.length > 0 && matchingLocks(found),
      missingNote(owners.missing_members),
      cursor && h('p', { class: 'muted' }, `Only the first ${count(found.length)} are ${filter ? 'searched' : 'shown'}.`),
      restricted && h('p', { class: 'muted small' }, 'Only locks that you can read are shown.'),
    ]),
  ],
};

function setFilter(text) {
  const needsMore = !filter && locks.data?.cursor;
  filter = text;
  if (needsMore) locks.reload();
  redraw();
}

function matchingLocks(all) {
  const text = filter.trim().toLowerCase();
  const found = all.filter(({ claims = [] }) => !text || claims.some((item) => matches(text, item, item.details?.lease?.owner)));
  if (found.length === 0) return empty('No matching locks');
  return [
    h('div', { class: 'locks' }, found.slice(0, SHOWN).map(lock)),
    found.length > SHOWN && h('p', { class: 'muted' }, `And ${count(found.length - SHOWN)} more.`),
  ];
}

// Whether an entry of a queue is another key that the later claims wait for. A claim is named after its lease.
function isBlocker(name, { key, lease = 0 }) {
  return atob(key) !== `${atob(name)}/${BigInt.asUintN(64, BigInt(lease)).toString(16)}`;
}

// Nobody is called the holder or the leader, and nothing can be released.
function unconfirmed(name, claims, reason) {
  const row = ({ key, value }) =>
    h('li', { key }, h('span', { class: 'claim' }, h('span', { class: 'mono key' }, bytesText(value, 200)), keyLink(key)));
  return h(
    'section',
    { class: 'card lock', key: name },
    h('h2', { class: 'mono key' }, bytesText(name, 300)),
    h('p', { class: 'muted' }, reason, ' The oldest is first.'),
    h('ol', { class: 'claims' }, claims.map(row)),
  );
}

function lock({ name, claims: entries = [], count: total, is_election: isElection, is_partial: isPartial }) {
  const claims = entries.filter((item) => !isBlocker(name, item));
  if (isPartial) return unconfirmed(name, claims, 'You can read only some keys of this queue, so its holder is unknown.');
  // The instances of a service can have the same keys as candidates.
  if (!isElection && claims.every((item) => item.value)) {
    return unconfirmed(name, claims, 'An election or a service: no member remembers how these keys were created.');
  }
  const holder = claims[0] === entries[0] ? claims[0] : undefined;
  const more = Number(total) - entries.length;
  const waiting = claims.length + more - (holder ? 1 : 0);
  const entry = (item, i) => {
    const change = () => (item === holder ? release(name, item, entries[i + 1], more) : removal(name, item));
    if (item === holder) return claim(item, h('span', { class: 'place' }, badge(isElection ? 'Leader' : 'Holder', 'accent')), true, change);
    if (!claims.includes(item)) return blocker(item);
    return claim(item, h('span', { class: 'place' }, claims.indexOf(item) + 1), false, change);
  };
  return h(
    'section',
    { class: 'card lock', key: name },
    h('h2', { class: 'mono key' }, bytesText(name, 300)),
    h('p', { class: 'muted' }, isElection ? 'Election' : 'Lock', waiting > 0 && `, ${count(waiting)} waiting`),
    h('ol', { class: 'claims' }, entries.map(entry)),
    more > 0 && h('p', { class: 'muted small' }, `and ${count(more)} more`),
  );
}

// It has no button to remove it, because it may be a setting.
function blocker({ key }) {
  return h(
    'li',
    { key },
    h('span', { class: 'place' }, badge('Blocked', 'warning')),
    h(
      'span',
      { class: 'claim' },
      h('span', {}, 'By the key ', keyLink(key)),
      h('span', { class: 'muted small' }, 'Clients wait for every older key below the name of their lock.'),
    ),
  );
}

function claim(item, place, isHolder, change) {
  const { lease = { id: item.lease }, held_since_ms: heldSince, created_ms: created } = item.details ?? {};
  const length = elapsed(isHolder ? heldSince : created, locks.data.owners.time_ms);
  return h(
    'li',
    { key: item.key },
    place,
    h(
      'span',
      { class: 'claim' },
      item.value && h('span', { class: 'mono key' }, bytesText(item.value, 200)),
      ownerView(lease.owner),
      h('span', {}, `${isHolder ? 'Held' : 'Waiting'} for ${length ?? 'an unknown time'}`),
      h(
        'span',
        { class: 'muted small' },
        'Lease ',
        leaseLink(item.lease),
        ', revision ',
        h('a', { href: keyLink(item.key).props.href }, count(item.create_revision)),
      ),
    ),
    h('span', { class: 'number' }, h('div', { class: 'label' }, 'TTL left'), remainingView(lease)),
    session.state.isEditing &&
      button(isHolder ? 'Release' : 'Remove', () => confirmChange(change(), locks.reload), { class: 'danger' }),
  );
}

/** The condition that the key is still the same claim. A leader may have changed its value. */
function isSameClaim({ key, create_revision: created }) {
  return { key, target: 'CREATE', result: 'EQUAL', create_revision: created };
}

function claimKey({ key }) {
  return h('span', { class: 'mono key' }, bytesText(key, 500));
}

/** `next` is the entry after the holder, and `more` the number of those that are not listed. */
function release(name, item, next, more) {
  let successor = next || more > 0 ? 'The next waiter acquires the lock immediately.' : 'Nobody is waiting for it.';
  if (next && isBlocker(name, next)) successor = ['Nobody will acquire the lock, because all waiters are blocked by the key ', claimKey(next), '.'];
  return {
    title: 'Release this lock?',
    action: 'Release',
    done: 'released',
    isDangerous: true,
    effect: () => ({ lines: [claimKey(item), successor, 'The current holder may stop its work midway, or may not notice and keep working.'] }),
    async run() {
      const txn = { compare: [isSameClaim(item)], success: [{ request_delete_range: { key: item.key } }] };
      if (!(await api.write('kv/txn', txn)).succeeded) throw new Error('this client no longer holds the lock');
      return 'Released';
    },
  };
}

function removal(name, item) {
  const queue = prefixRange(btoa(`${atob(name)}/`));
  const isOldest = { ...queue, target: 'CREATE', result: 'GREATER', create_revision: String(BigInt(item.create_revision) - 1n) };
  const unlessOldest = { compare: [isOldest], failure: [{ request_delete_range: { key: item.key } }] };
  const effect = 'The client loses its place, but is not told. It keeps waiting until those before it have left, so stop it too.';
  return {
    title: 'Remove this waiter?',
    action: 'Remove',
    done: 'removed',
    isDangerous: true,
    effect: () => ({ lines: [claimKey(item), effect] }),
    async run() {
      const response = await api.write('kv/txn', { compare: [isSameClaim(item)], success: [{ request_txn: unlessOldest }] });
      if (!response.succeeded) throw new Error('this client no longer waits');
      if (response.responses[0].response_txn.succeeded) throw new Error('this client has acquired the lock in the meantime');
      return 'Removed';
    },
  };
}
