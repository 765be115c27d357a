// The live instances of services, and their recent arrivals and departures.

import { clientText, elapsed, missingNote, ownerView, remainingView, unknown } from '../attribution.js';
import { encode, fromAddress, plain, size, toAddress } from '../bytes.js';
import * as cluster from '../cluster.js';
import { h, redraw } from '../dom.js';
import { count, plural, time } from '../format.js';
import { groupByService, isClaim, loadLeasedKeys, matches, mayBeClaim, registration } from '../instances.js';
import { pager } from '../pager.js';
import { polled } from '../poll.js';
import { settings } from '../settings.js';
import { badge, bytesText, empty, field, filterInput, keyLink, loaded, table } from '../ui.js';

/**
 * @typedef {import('../instances.js').LeasedKeys} LeasedKeys
 * @typedef {import('../instances.js').LeasedKeyEvent} LeasedKeyEvent
 * @typedef {import('../instances.js').Service} Service
 */

const INTERVAL_MS = 2000;
/** Rows for each service, unless it is the selected or the only one. */
const PREVIEW_ROWS = 5;
const EVENTS_SHOWN = 15;
/** @type {Record<string, string>} */
const DEPARTURES = { DELETED: 'Deleted', LEASE_ENDED: 'Lease expired or revoked', DETACHED: 'Lease removed' };
const TAGS_SHOWN = 8;

/** @type {string | null} The selected prefix, which is empty for the keys without a parent. */
let selected = null;
let filter = '';
/** @type {{ data: LeasedKeys, filter: string, services: Service[], events: LeasedKeyEvent[] } | null} */
let cached = null;

const servicePages = pager(10, 'services');
const instancePages = pager(50, 'instances');
const source = polled((signal) => loadLeasedKeys(selected ?? '', signal), INTERVAL_MS);

export const servicesPage = {
  /** @param {string} address */
  open(address) {
    selected = address ? fromAddress(address.replace(/\*$/, '')) : null;
    setFilter(filter);
    source.close();
    source.reload();
  },
  close() {
    source.close();
    filter = '';
    cached = null;
  },
  view: () => [
    h(
      'div',
      { class: 'page-head wrapped' },
      h('h1', {}, 'Services'),
      h(
        'div',
        { class: 'actions' },
        selected !== null && h('a', { class: 'button', href: '#/services' }, 'All services'),
        filterInput('Filter by key, value or owner', filter, setFilter),
      ),
    ),
    loaded(source, view),
  ],
};

/** @param {string} text */
function setFilter(text) {
  filter = text;
  servicePages.reset();
  instancePages.reset();
  redraw();
}

/** @param {string} prefix */
function addressOf(prefix) {
  return `#/services/${toAddress(prefix)}*`;
}

/**
 * Filters and groups the keys once for each response, and not for each frame.
 * @param {LeasedKeys} data
 */
function select(data) {
  if (cached?.data === data && cached.filter === filter) return cached;
  const text = filter.trim().toLowerCase();
  const keys = data.keys.filter((item) => !isClaim(item) && matches(text, item, item.lease.owner));
  const events = (data.events ?? []).filter((event) => matches(text, event, event));
  cached = { data, filter, services: groupByService(keys, settings.separator), events };
  return cached;
}

/** @param {LeasedKeys} data */
function view(data) {
  const { services, events } = select(data);
  const nothing = filter
    ? empty('No matching instances', 'The filter searches keys, values, users, addresses and client libraries.')
    : empty('No live instances', 'An instance appears here as soon as it registers a key with a lease.');
  return [
    data.cursor && prefixForm(data.keys.length),
    h(
      'div',
      { class: 'services' },
      h(
        'div',
        {},
        services.length === 0 && nothing,
        servicePages.view(services.length),
        servicePages
          .slice(services)
          .map((service) => serviceCard(service, services.length === 1 || service.prefix === selected, data.time_ms)),
      ),
      eventsCard(events),
    ),
    missingNote(data.missing_members),
    data.restricted && h('p', { class: 'muted small' }, 'Only keys that you can read are shown.'),
  ];
}

/** @param {number} loadedKeys */
function prefixForm(loadedKeys) {
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const submit = (event) => {
    event.preventDefault();
    location.hash = addressOf(encode(event.target.querySelector('input').value));
  };
  const label = `Only the first ${count(loadedKeys)} leased keys are loaded. Enter a prefix to see others`;
  return h('form', { class: 'inline-form', onsubmit: submit }, field(label, h('input', {}), {}), h('button', {}, 'Show'));
}

/**
 * @param {Service} service
 * @param {boolean} isExpanded
 * @param {string} now
 */
function serviceCard({ prefix, instances }, isExpanded, now) {
  /** @type {{ title: string, isNumber?: boolean, cell: (item: Service['instances'][number]) => unknown }[]} */
  const columns = [
    {
      title: 'Instance',
      cell: ({ key }) => h('a', keyLink(key).props, bytesText(btoa(atob(key).slice(size(prefix))), 120)),
    },
    { title: 'Value', cell: ({ value }) => valueCell(value) },
    { title: 'Owner', cell: ({ lease }) => ownerView(lease.owner) },
    { title: 'Age', isNumber: true, cell: (item) => elapsed(item.created_ms, now) ?? unknown() },
    { title: 'TTL left', isNumber: true, cell: ({ lease }) => remainingView(lease) },
  ];
  const rows = isExpanded ? instancePages.slice(instances) : instances.slice(0, PREVIEW_ROWS);
  const href = addressOf(prefix);
  const isDoubtful = instances.every(mayBeClaim);
  return h(
    'section',
    { class: 'card service', key: prefix },
    h(
      'div',
      { class: 'page-head' },
      h('h2', {}, h('a', { class: 'key', href }, prefix ? bytesText(prefix, 300) : 'No prefix')),
      isDoubtful ? badge(plural(instances.length, 'key')) : badge(plural(instances.length, 'instance'), 'good'),
    ),
    isDoubtful && h('p', { class: 'muted' }, 'A service or an election: no member remembers how these keys were created.'),
    isExpanded && instancePages.view(instances.length),
    table(`Instances of ${plain(prefix)}`, columns, rows, (/** @type {{ key: string }} */ { key }) => key),
    !isExpanded && rows.length < instances.length && h('p', {}, h('a', { href }, `Show all ${count(instances.length)}`)),
  );
}

/** @param {string} value */
function valueCell(value = '') {
  const { addresses, tags } = registration(value);
  if (addresses.length + tags.length === 0) return h('div', { class: 'mono key' }, bytesText(value, 160));
  const shown = tags.slice(0, TAGS_SHOWN).map((tag) => badge(clientText(tag)));
  return [
    addresses.map((address) => h('div', { class: 'mono' }, clientText(address))),
    h('div', { class: 'tags' }, shown, tags.length > TAGS_SHOWN && badge(`${tags.length - TAGS_SHOWN} more`)),
  ];
}

/** @param {LeasedKeyEvent[]} events */
function eventsCard(events) {
  /** @param {LeasedKeyEvent} event */
  const row = ({ kind, key, revision, time_ms: ms, user }) =>
    h(
      'li',
      { key: `${revision}/${key}` },
      h(
        'div',
        { class: 'page-head' },
        kind in DEPARTURES ? badge('left', 'warning') : badge('joined', 'good'),
        h('span', { class: 'muted small' }, ms ? time(ms) : `revision ${count(revision)}`),
      ),
      keyLink(key),
      kind in DEPARTURES && h('div', { class: 'muted small' }, DEPARTURES[kind], user && [' by ', clientText(user)]),
    );
  const nothing = cluster.hasNoService() ? 'This cluster does not record them.' : 'None recorded recently.';
  return h(
    'section',
    { class: 'card arrivals' },
    h('h2', {}, 'Arrivals and departures'),
    events.length > 0 ? h('ol', {}, events.slice(0, EVENTS_SHOWN).map(row)) : h('p', { class: 'muted' }, nothing),
  );
}
