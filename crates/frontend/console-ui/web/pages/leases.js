// All leases, with their remaining times and keys.

import * as api from '../api.js';
import { h, redraw } from '../dom.js';
import { count, duration, hex, plural } from '../format.js';
import { resource } from '../resource.js';
import { countdown, leaseTimes } from '../ttl.js';
import { button, empty, keyLink, loaded, table } from '../ui.js';

// Each row needs a request.
const PART = 50;
const KEYS_SHOWN = 5;

let selected = null;
let shown = PART;

const leases = resource(async (signal) => (await api.read('lease/leases', {}, signal)).leases ?? []);

export const leasesPage = {
  open(address) {
    selected = address || null;
    leases.reload();
  },
  close() {
    leases.close();
    shown = PART;
  },
  view: () => [
    h(
      'div',
      { class: 'page-head' },
      h('h1', {}, selected ? ['Lease ', h('span', { class: 'mono' }, selected)] : 'Leases'),
      selected ? h('a', { class: 'button', href: '#/leases' }, 'All leases') : button('Refresh', leases.reload),
    ),
    loaded(leases, list),
  ],
};

function list(all) {
  const found = selected ? all.filter(({ ID }) => hex(ID) === selected) : all;
  if (found.length === 0) {
    return selected
      ? empty('This lease does not exist', 'It has expired or was revoked, and its keys were deleted.')
      : empty(
          'No leases',
          'A lease deletes its keys when its client stops renewing it. Locks and service discovery use them.',
        );
  }
  return h(
    'section',
    { class: 'card' },
    !selected && h('p', { class: 'muted' }, plural(all.length, 'lease'), '. Their keys are deleted when they expire.'),
    table('Leases', columns, found.slice(0, shown), ({ ID }) => ID),
    found.length > shown &&
      button(`Show more of ${count(found.length)}`, () => {
        shown += PART;
        redraw();
      }),
    selected &&
      h(
        'p',
        { class: 'muted' },
        'To end it now, and delete its keys: ',
        h('code', {}, `quoratectl lease revoke ${selected}`),
      ),
  );
}

const columns = [
  { title: 'Lease', cell: ({ ID }) => h('a', { class: 'mono', href: `#/leases/${hex(ID)}` }, hex(ID)) },
  { title: 'Remaining', isNumber: true, cell: ({ ID }) => countdown(ID) },
  {
    title: 'Granted',
    isNumber: true,
    cell: ({ ID }) => h('span', { class: 'nowrap' }, leaseTimes(ID).remaining === null ? 'unknown' : duration(leaseTimes(ID).granted)),
  },
  {
    title: 'Keys',
    cell: ({ ID }) => {
      const { keys, remaining } = leaseTimes(ID);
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
