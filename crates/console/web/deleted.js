// Recently deleted keys and prefixes, which the tree no longer leads to.

import * as api from './api.js';
import { approximateTime, authorView, loadAuthors } from './attribution.js';
import { toAddress } from './bytes.js';
import { h } from './dom.js';
import { count, plural } from './format.js';
import { pager } from './pager.js';
import { resource } from './resource.js';
import { undelete } from './rollback.js';
import { settings } from './settings.js';
import { button, bytesText, empty, loaded, table } from './ui.js';

const PART = 10_000;
const PARTS_MAX = 20;
const AUTHORS_MAX = 1000;

/**
 * @typedef {import('./rollback.js').KeyEvent} KeyEvent
 * @typedef {object} Deletion Its keys are decoded, with one character per byte.
 * @property {string} name The only key, or the prefix of all.
 * @property {string[]} keys Last deleted first.
 * @property {string} revision The first, if the change took several transactions.
 * @property {import('./attribution.js').Author} [author]
 */

/**
 * Returns the list of deletions under a prefix.
 * @param {string} prefix
 * @param {(change: import('./confirm.js').Change) => void} show Opens a dialog.
 */
export function deletedList(prefix, show) {
  /** @type {KeyEvent[]} */
  const events = [];
  let cursor = '';
  const pages = pager(50, 'deletions');
  const source = resource(async (/** @type {AbortSignal} */ signal) => {
    for (let part = 0; part < PARTS_MAX; part++) {
      const request = { key: prefix, prefix: true, keys_only: true, limit: PART, cursor };
      await api.stream('console/history', request, signal, (/** @type {import('./rollback.js').Part} */ response) => {
        for (const { event } of response.changes ?? []) events.push(event);
        cursor = response.cursor ?? '';
      });
      // Stopping in the middle of a deletion would count only some of its keys.
      if (!cursor || events.at(-1)?.type !== 'DELETE') break;
    }
    const found = deletions(events);
    for (let start = 0; start < found.length; start += AUTHORS_MAX) {
      const part = found.slice(start, start + AUTHORS_MAX);
      const versions = part.map(({ keys, revision }) => ({ key: btoa(keys[0]), mod_revision: revision }));
      (await loadAuthors(versions, signal)).forEach((author, i) => (part[i].author = author));
    }
    return byChange(found);
  });

  /** @type {{ title: string, isNumber?: boolean, cell: (row: Deletion) => unknown }[]} */
  const columns = [
    {
      title: 'Deleted',
      cell: ({ name, keys }) => {
        const href = `#/keys/${toAddress(btoa(name))}${keys.length > 1 ? '*' : ''}`;
        return h('a', { class: 'mono key', href }, name ? bytesText(btoa(name), 300) : 'Several prefixes');
      },
    },
    { title: 'Keys', isNumber: true, cell: ({ keys }) => count(keys.length) },
    { title: 'Revision', isNumber: true, cell: ({ revision }) => count(revision) },
    { title: 'By', cell: ({ author }) => [authorView(author), author?.time_ms && `, ${approximateTime(author)}`] },
    {
      title: 'Undo',
      cell: ({ name, keys, revision }) => button('Roll back…', () => show(undelete(revision, btoa(name), new Set(keys.map(btoa)))), {}),
    },
  ];

  /** @param {Deletion[]} found */
  const view = (found) => [
    pages.view(found.length),
    found.length > 0 ? table('Recently deleted', columns, pages.slice(found), undefined) : empty('No deleted keys found'),
    h(
      'p',
      { class: 'muted small' },
      cursor ? `Searched the latest ${plural(events.length, 'change')}.` : 'Searched all changes since the last compaction.',
      ' Keys that had a lease, exist again, or that you cannot read are left out.',
    ),
    cursor && button('Search older changes', source.reload, { disabled: source.isLoading }),
  ];

  source.reload();
  return { close: source.close, view: () => loaded(source, view) };
}

/**
 * Groups the keys that are still deleted by revision.
 * @param {KeyEvent[]} events Newest first.
 */
function deletions(events) {
  const seen = new Set();
  /** @type {Deletion[]} */
  const found = [];
  for (const { type, kv, prev_kv: old } of events) {
    const isLatest = !seen.has(kv.key);
    seen.add(kv.key);
    if (!isLatest || type !== 'DELETE' || old?.lease) continue;
    const key = atob(kv.key);
    if (found.at(-1)?.revision !== kv.mod_revision) found.push({ name: key, keys: [], revision: kv.mod_revision });
    add(found.at(-1), key);
  }
  return found;
}

/**
 * Joins the revisions that the server knows to be one change.
 * @param {Deletion[]} revisions Newest first.
 */
function byChange(revisions) {
  /** @type {Map<string, Deletion>} */
  const changes = new Map();
  for (const part of revisions) {
    const id = part.author?.change ?? part.revision;
    const whole = changes.get(id);
    if (whole) {
      part.keys.forEach((key) => add(whole, key));
      whole.revision = part.revision;
    } else {
      changes.set(id, part);
    }
  }
  return [...changes.values()];
}

/**
 * @param {Deletion} group
 * @param {string} key
 */
function add(group, key) {
  group.keys.push(key);
  while (!key.startsWith(group.name)) {
    group.name = group.name.slice(0, group.name.slice(0, -1).lastIndexOf(settings.separator) + 1);
  }
}
