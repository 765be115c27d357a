// Who watches a key, and whether its latest change has been sent to them.

import * as api from './api.js';
import { memberName, missingNote, ownerView } from './attribution.js';
import { h } from './dom.js';
import { unlessUnsupported } from './failure.js';
import { count, plural } from './format.js';
import { pager } from './pager.js';
import { polled } from './poll.js';
import { badge, empty, loaded, table } from './ui.js';

const INTERVAL_MS = 2000;
/** @type {Record<string, [string, string]>} */
const STATES = { UP_TO_DATE: ['Up to date', 'good'], BEHIND: ['Behind', 'warning'], FILTERED: ['Filtered out', ''] };

/**
 * @typedef {{ state?: string, client?: import('./attribution.js').Owner & { member?: string } }} Watcher
 * @typedef {{ revision?: string, watchers?: Watcher[], count?: string, behind?: string,
 *   missing_members?: string[] }} Watchers
 */

/** @type {{ title: string, cell: (watcher: Watcher) => unknown }[]} */
const COLUMNS = [
  { title: 'Client', cell: ({ client }) => ownerView(client) },
  { title: 'Member', cell: ({ client }) => memberName(client?.member) },
  { title: 'State', cell: ({ state = 'UP_TO_DATE' }) => badge(...(STATES[state] ?? ['Unknown', ''])) },
];

/**
 * Returns the list, which refreshes itself until it is closed.
 * @param {string} key
 * @param {(revision?: string) => void} onLoaded Receives the revision of the key's latest change.
 */
export function watcherList(key, onLoaded) {
  const pages = pager(50, 'watchers');
  const source = polled(async (signal) => {
    const response = await api.read('console/watchers', { key }, signal).catch(unlessUnsupported);
    onLoaded(response?.revision);
    return response;
  }, INTERVAL_MS);

  /** @param {Watchers | null} data */
  function view(data) {
    if (!data) return empty('Watchers are not available', 'They need the console service of a Quorate version after 0.4.');
    const { watchers = [], revision, missing_members: missing } = data;
    const browsers = watchers.filter(isBrowser);
    const clients = watchers.filter((watcher) => !isBrowser(watcher));
    const total = Number(data.count ?? 0) - browsers.length;
    const behind = Number(data.behind ?? 0) - browsers.filter(({ state }) => state === 'BEHIND').length;
    const filtered = clients.filter(({ state }) => state === 'FILTERED').length;
    const verdict = [
      `Up to date with revision ${count(revision)}: ${count(total - behind - filtered)} of ${plural(total, 'watcher')}.`,
      behind > 0 && ` Behind: ${count(behind)}.`,
    ];
    return [
      total > 0
        ? h('p', { class: `notice ${behind || filtered || missing ? 'warning' : 'good'}` }, verdict)
        : empty('No watchers found', 'Clients that poll this key, or read it only at startup, do not appear here.'),
      missingNote(missing, 'watchers may be missing'),
      pages.view(clients.length),
      total > 0 && table('Watchers', COLUMNS, pages.slice(clients), undefined),
      h(
        'p',
        { class: 'muted small' },
        total > 0 && '“Up to date” means that the change was sent, or the watch began later. The client may not have applied it. ',
        total > clients.length && `Only the first ${count(clients.length)} are listed. `,
        browsers.length > 0 && `Not counted: ${plural(browsers.length, 'browser tab')}.`,
      ),
    ];
  }

  source.reload();
  return { close: source.close, view: () => loaded(source, view) };
}

/** @param {Watcher} watcher */
function isBrowser({ client }) {
  return Boolean(client?.library?.startsWith('Mozilla/'));
}
