// Recently deleted keys and prefixes, which the tree no longer leads to.

import * as api from './api.js';
import { approximateTime, authorView, loadAuthors } from './attribution.js';
import { toAddress } from './bytes.js';
import { h } from './dom.js';
import { count, plural } from './format.js';
import { pager } from './pager.js';
import { resource } from './resource.js';
import { settings } from './settings.js';
import { button, bytesText, empty, loaded, table } from './ui.js';

const PART = 10_000;
const PARTS_MAX = 20;
const AUTHORS_MAX = 1000;
/** The console and quoratectl delete many keys in order, in transactions of these sizes. */
const BATCH_SIZES = [100, 128];

/**
 * @typedef {import('./rollback.js').KeyEvent} KeyEvent
 * @typedef {object} Deletion Its keys are decoded, with one character per byte.
 * @property {string} name The only key, or the prefix of all.
 * @property {string[]} keys Last deleted first.
 * @property {string} revision The first, if there were several transactions.
 * @property {import('./attribution.js').Author} [author]
 */

/**
 * Returns the list of deletions under a prefix.
 * @param {string} prefix
 * @param {(prefix: string, revision: string, keys: Set<string>) => void} restore
 */
export function deletedList(prefix, restore) {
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
      // Stopping in the middle of a deletion would restore only some of its keys.
      if (!cursor || events.at(-1)?.type !== 'DELETE') break;
    }
    const found = deletions(events);
    const versions = found.slice(0, AUTHORS_MAX).map(({ keys, revision }) => ({ key: btoa(keys.at(-1)), mod_revision: revision }));
    (await loadAuthors(versions, signal)).forEach((author, i) => (found[i].author = author));
    return found;
  });

  /** @type {{ title: string, isNumber?: boolean, cell: (row: Deletion) => unknown }[]} */
  const columns = [
    {
      title: 'Deleted',
      cell: ({ name, keys }) => {
        const href = `#/keys/${toAddress(btoa(name))}${keys.length > 1 ? '*' : ''}`;
        return h('a', { class: 'mono key', href }, bytesText(btoa(name), 300));
      },
    },
    { title: 'Keys', isNumber: true, cell: ({ keys }) => count(keys.length) },
    { title: 'Revision', isNumber: true, cell: ({ revision }) => count(revision) },
    { title: 'By', cell: ({ author }) => [authorView(author), author?.time_ms && `, ${approximateTime(author)}`] },
    {
      title: 'Undo',
      cell: ({ name, revision, keys }) =>
        button('Roll back…', () => restore(btoa(name), revision, new Set(keys.map((key) => btoa(key)))), {}),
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
 * Groups the keys that are still deleted by revision and top-level prefix.
 * @param {KeyEvent[]} events Newest first.
 */
function deletions(events) {
  const seen = new Set();
  const { separator } = settings;
  /** @type {Map<string, number>} */
  const sizes = new Map();
  for (const { kv } of events) sizes.set(kv.mod_revision, (sizes.get(kv.mod_revision) ?? 0) + 1);
  /** @type {Map<string, Deletion>} */
  const byTop = new Map();
  /** @type {Deletion[]} */
  const found = [];
  for (const { type, kv, prev_kv: old } of events) {
    const isLatest = !seen.has(kv.key);
    seen.add(kv.key);
    if (!isLatest || type !== 'DELETE' || old?.lease) continue;
    const key = atob(kv.key);
    const revision = kv.mod_revision;
    const top = key.slice(0, key.indexOf(separator, 1) + 1) || key;
    let group = byTop.get(top);
    const isEarlierBatch = group && BATCH_SIZES.includes(sizes.get(revision)) && key < group.keys.at(-1);
    if (group?.revision !== revision && !isEarlierBatch) {
      group = { name: key, keys: [], revision };
      byTop.set(top, group);
      found.push(group);
    }
    group.keys.push(key);
    group.revision = revision;
    while (!key.startsWith(group.name)) group.name = group.name.slice(0, group.name.slice(0, -1).lastIndexOf(separator) + 1);
  }
  return found;
}
