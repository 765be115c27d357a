// All leases, with their owners, remaining times and keys.

import * as api from '../api.js';
import { loadOwners, missingNote, ownerView, remainingView, unknown } from '../attribution.js';
import { h, redraw } from '../dom.js';
import { Code } from '../failure.js';
import { count, duration, hex, plural } from '../format.js';
import { loadLeasedKeys, matches } from '../instances.js';
import { pager } from '../pager.js';
import { polled } from '../poll.js';
import { resource } from '../resource.js';
import { hasEnded, leaseTimes } from '../ttl.js';
import { button, empty, filterInput, keyLink, loaded, table } from '../ui.js';

// Each row needs a request.
const PART = 50;
const KEYS_SHOWN = 5;
const INTERVAL_MS = 3000;

let selected = null;
let filter = '';

const leases = resource(async (signal) => {
  try {
    return { all: (await api.read('lease/leases', {}, signal)).leases ?? [] };
  } catch (failure) {
    // etcd's API lists leases only for users who may read the keys of all of them.
    if (failure.code !== Code.permissionDenied) throw failure;
    const { keys } = await loadLeasedKeys('', signal).catch(() => Promise.reject(failure));
    const groups = [...Map.groupBy(keys, ({ lease }) => lease.id)];
    return { all: groups.map(([ID, items]) => ({ ID, readable: items.map(({ key }) => key) })), isRestricted: true };
  }
});
const owners = polled((signal) => loadOwners({ leases: pages.slice(matching()).map(({ ID }) => ID) }, signal), INTERVAL_MS);
const pages = pager(PART, 'leases', owners.reload);

// The list has only IDs. The keys and owners of all leases are loaded when the user begins to filter.
const searched = resource((signal) => loadLeasedKeys('', signal));

function setFilter(text) {
  if (!filter) searched.reload();
  filter = text;
  pages.reset();
  redraw();
}

function refresh() {
  leases.reload();
  if (filter) searched.reload();
}

function live() {
  return (leases.data?.all ?? []).filter(({ ID }) => !hasEnded(ID, leases.loadedAt));
}

function matching() {
  const all = live();
  if (selected) return all.filter(({ ID }) => hex(ID) === selected);
  const text = filter.trim().toLowerCase();
  if (!text) return all;
  const ids = new Set(searched.data?.keys.filter((item) => matches(text, item, item.lease.owner)).map(({ lease }) => lease.id));
  return all.filter(({ ID }) => ids.has(ID) || hex(ID).padStart(16, '0').includes(text));
}

function details(id) {
  return owners.data?.leases?.find((lease) => lease.id === id) ?? { id };
}

export const leasesPage = {
  open(address) {
    // `quoratectl lease list` pads an ID with zeros.
    selected = address.toLowerCase().replace(/^0+(?=.)/, '') || null;
    leases.reload();
  },
  close() {
    leases.close();
    owners.close();
    searched.close();
    filter = '';
    pages.reset();
  },
  view: () => [
    h(
      'div',
      { class: 'page-head wrapped' },
      h('h1', {}, selected ? ['Lease ', h('span', { class: 'mono' }, selected)] : 'Leases'),
      selected
        ? h('a', { class: 'button', href: '#/leases' }, 'All leases')
        : h('div', { class: 'actions' }, filterInput('Filter by ID, key or owner', filter, setFilter), button('Refresh', refresh)),
    ),
    filter && searched.data?.cursor && h('p', { class: 'muted' }, `Only ${count(searched.data.keys.length)} keys are searched.`),
    loaded(leases, list),
  ],
};

function list({ isRestricted }) {
  const found = matching();
  if (found.length === 0 && filter && !selected) {
    return searched.data ? empty('No matching leases', 'A lease without keys is only found by its ID.') : loaded(searched);
  }
  if (found.length === 0 && isRestricted) return empty('No leases to show', 'You only see leases with keys that you can read.');
  if (found.length === 0) {
    return selected
      ? empty('This lease does not exist', 'If it has expired or was revoked, its keys were deleted.')
      : empty(
          'No leases',
          'A lease deletes its keys when its client stops renewing it. Locks and service discovery use them.',
        );
  }
  return h(
    'section',
    // Each new list needs the owners of its rows.
    { class: 'card', key: `${leases.loadedAt}/${searched.loadedAt}/${filter}`, created: owners.reload },
    !selected && h('p', { class: 'muted' }, filter && `${count(found.length)} of `, plural(live().length, 'lease'), '. Their keys are deleted when they expire.'),
    pages.view(found.length),
    table('Leases', columns, pages.slice(found), ({ ID }) => ID),
    missingNote(owners.data?.missing_members),
    isRestricted && h('p', { class: 'muted small' }, 'Only leases with keys that you can read are shown.'),
    selected &&
      h(
        'p',
        { class: 'muted' },
        'To revoke it and delete its keys: ',
        h('code', {}, `quoratectl lease revoke ${selected}`),
      ),
  );
}

const columns = [
  { title: 'Lease', cell: ({ ID }) => h('a', { class: 'mono', href: `#/leases/${hex(ID)}` }, hex(ID)) },
  { title: 'Owner', cell: ({ ID }) => ownerView(details(ID).owner) },
  {
    title: 'Last activity',
    cell: ({ ID }) => {
      const owner = details(ID).owner;
      if (!owner || owner.age_ms < 0) return unknown();
      return `${owner.renewed ? 'Renewed' : 'Granted'} ${duration((owner.age_ms ?? 0) / 1000)} ago`;
    },
  },
  { title: 'TTL left', isNumber: true, cell: ({ ID }) => remainingView(details(ID)) },
  {
    title: 'Granted TTL',
    isNumber: true,
    cell: ({ ID }) => h('span', { class: 'nowrap' }, leaseTimes(ID).granted > 0 ? duration(leaseTimes(ID).granted) : 'unknown'),
  },
  {
    title: 'Keys',
    cell: ({ ID, readable }) => {
      const { keys: attached, remaining } = leaseTimes(ID);
      const keys = readable ?? attached;
      if (remaining === null) return h('span', { class: 'muted' }, 'unknown');
      if (keys.length === 0) return h('span', { class: 'muted' }, 'none');
      const some = selected ? keys.slice(0, 1000) : keys.slice(0, KEYS_SHOWN);
      return h(
        'ul',
        { class: 'plain' },
        some.map((key) => h('li', {}, keyLink(key))),
        keys.length > some.length && h('li', { class: 'muted' }, `and ${count(keys.length - some.length)} more`),
      );
    },
  },
];
