// The users and prefixes that cause the most load, and the prefixes that use the most space.

import * as api from '../api.js';
import { missingNote } from '../attribution.js';
import { toAddress } from '../bytes.js';
import { h, redraw } from '../dom.js';
import { unlessUnsupported } from '../failure.js';
import { bytes, count, measured } from '../format.js';
import { polled } from '../poll.js';
import { spaceList } from '../space.js';
import { button, bytesText, empty, keyLink, loaded, shareBar, table } from '../ui.js';
import { beginWithSpace } from './prefix.js';

/**
 * @typedef {'requests' | 'written_bytes' | 'read_bytes' | 'watch_events'} Figure
 * @typedef {{ name?: string } & Partial<Record<Figure, number>>} Row
 */

const INTERVAL_MS = 3000;
const ROWS = 10;
/** @type {[Figure, string][]} */
const FIGURES = [
  ['requests', 'Requests'],
  ['written_bytes', 'Bytes written'],
  ['read_bytes', 'Bytes read'],
  ['watch_events', 'Watch events'],
];

/** @type {Figure} */
let order = 'requests';
let showsTotals = false;
/** @type {ReturnType<typeof spaceList> | null} */
let space = null;

const source = polled(
  (signal) => api.read('console/load', { totals: showsTotals, limit: ROWS }, signal).catch(unlessUnsupported),
  INTERVAL_MS,
);

export const loadPage = {
  open() {
    source.reload();
    space ??= spaceList('', beginWithSpace);
  },
  close() {
    source.close();
    space?.close();
    space = null;
  },
  view: () => [
    h(
      'div',
      { class: 'page-head wrapped' },
      h('h1', {}, 'Load'),
      h('div', { class: 'choice', role: 'group', 'aria-label': 'Period' }, period('Now', false), period('Since startup', true)),
    ),
    h('div', { class: 'rankings' }, loaded(source, view)),
    h(
      'section',
      { class: 'card', 'aria-label': 'Largest prefixes' },
      // Measuring reads the whole history, which is too much to repeat every few seconds.
      h('div', { class: 'page-head' }, h('h2', {}, 'Largest prefixes'), button('Refresh', () => space?.reload(), undefined)),
      space?.view(),
    ),
  ],
};

/**
 * @param {string} label
 * @param {boolean} totals
 */
function period(label, totals) {
  const choose = () => {
    showsTotals = totals;
    source.close();
    source.reload();
  };
  return button(label, choose, { 'aria-pressed': totals === showsTotals });
}

/** @param {{ users?: Row[], prefixes?: Row[], restricted?: boolean, missing_members?: string[] } | null} load */
function view(load) {
  if (!load) return empty('No rankings', 'They need Quorate, with the console service enabled.');
  const choices = FIGURES.map(([figure, label]) => {
    const choose = () => {
      order = figure;
      redraw();
    };
    return button(label, choose, { 'aria-pressed': figure === order });
  });
  return [
    h('div', { class: 'choice actions', role: 'group', 'aria-label': 'Sort by' }, 'Sort by', choices),
    showsTotals && h('p', { class: 'muted small' }, 'When a member restarts, its share of these totals is lost.'),
    ranking('Top users', 'User or client', load.users ?? [], (name) => h('b', { class: 'key' }, bytesText(name, 120))),
    ranking('Top prefixes', 'Prefix', load.prefixes ?? [], prefixLink),
    missingNote(load.missing_members, 'some load is not counted'),
    load.restricted && h('p', { class: 'muted small' }, 'Only your own load and the prefixes that you can read are shown.'),
  ];
}

/** @param {string} name A prefix, or a key that has no separator at its end. */
function prefixLink(name) {
  if (!name) return h('a', { href: '#/keys/' }, 'All keys');
  if (!/.[/:._-]$/s.test(atob(name))) return keyLink(name);
  return h('a', { class: 'mono key', href: `#/keys/${toAddress(name)}*` }, bytesText(name, 300));
}

/**
 * @param {string} title
 * @param {string} nameTitle
 * @param {Row[]} all
 * @param {(name: string) => unknown} nameView
 */
function ranking(title, nameTitle, all, nameView) {
  const rows = all.toSorted((a, b) => (b[order] ?? 0) - (a[order] ?? 0)).slice(0, ROWS);
  const number = showsTotals ? count : measured;
  /** @type {{ title: string, isNumber?: boolean, cell: (row: Row) => unknown }[]} */
  const columns = [{ title: nameTitle, cell: (row) => [nameView(row.name ?? ''), shareBar(row[order] ?? 0, rows[0][order])] }];
  for (const [figure, label] of FIGURES) {
    const format = figure.endsWith('bytes') ? bytes : number;
    columns.push({ title: label, isNumber: true, cell: (row) => format(row[figure] ?? 0) + (showsTotals ? '' : '/s') });
  }
  return h(
    'section',
    { class: 'card', 'aria-label': title },
    h('h2', {}, title),
    rows.length > 0
      ? table(title, columns, rows, (/** @type {Row} */ row) => row.name)
      : h('p', { class: 'muted' }, 'No requests in this period.'),
  );
}
