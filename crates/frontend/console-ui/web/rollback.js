// Returns a prefix to an earlier revision, by the same rules as `quoratectl rollback`.

import * as api from './api.js';
import { decode, size } from './bytes.js';
import { h } from './dom.js';
import { changeAll, changeAtomically, fitsOneTransaction } from './edit.js';
import { bytes, count, plural } from './format.js';
import { diffView } from './linediff.js';
import { prefixNames, preview, undoHint } from './transfer.js';

// Both versions of each key are in the memory of the browser.
const KEYS_MAX = 10_000;
const BYTES_MAX = 100_000_000;
/** Number of changes whose values are shown, and the largest size of these values. */
const DIFFS_MAX = 20;
const DIFF_BYTES_MAX = 20_000;
/** Number of prefixes that are offered for one key. */
const LEVELS_MAX = 4;
const OTHER_SOURCES = 'An export, a snapshot or a backup may still have the keys. See docs/undo.md#after-a-compaction';

/**
 * @typedef {{ key: string, value?: string, lease?: string, mod_revision?: string }} KeyValue
 * @typedef {{ type?: string, kv: KeyValue, prev_kv?: KeyValue }} KeyEvent
 * @typedef {{ changes?: { event: KeyEvent }[], cursor?: string, restricted?: boolean }} Part
 * @typedef {{ key: string, revision: string, kind: string, value?: string, detail?: unknown }} Change
 */

/**
 * Returns the open prefix, and the longer ones that contain a key. The tree no longer leads to a deleted prefix.
 * @param {string} open
 * @param {string} key
 * @returns {string[]}
 */
export function prefixesOf(open, key) {
  const name = atob(key);
  const ends = [...name.matchAll(/\//g)].map(({ index }) => index + 1);
  const longer = ends.filter((end) => end > Math.max(1, atob(open).length)).map((end) => btoa(name.slice(0, end)));
  return [open, ...longer].filter(Boolean).slice(0, LEVELS_MAX);
}

/**
 * Returns the change that undoes a revision and all later ones.
 * @param {string[]} prefixes
 * @param {string | null} first The first revision to undo; `null` for the last one that changed the first prefix.
 * @param {Set<string>} [only] Leaves all other keys as they are.
 */
export function rollback(prefixes, first, only) {
  let target = '';
  const writer = undoable(fitsOneTransaction);
  let leased = 0;
  let isRestricted = false;

  /** @param {AbortSignal} signal */
  async function compare(signal) {
    target = String(BigInt(first ?? (await lastChange(prefixes[0], signal))) - 1n);
    /** @type {Change[]} */
    const changes = [];
    let length = 0;
    let cursor = '';
    /** @param {Part} part */
    const receive = (part) => {
      for (const { event } of part.changes ?? []) {
        if (only && !only.has(event.kv.key)) continue;
        length += size(event.kv.value) + size(event.prev_kv?.value);
        if (event.kv.lease || event.prev_kv?.lease) leased++;
        else changes.push(reverse(event, changes.length < DIFFS_MAX));
      }
      if (changes.length > KEYS_MAX || length > BYTES_MAX) {
        const limits = `${count(KEYS_MAX)} keys or ${bytes(BYTES_MAX)}`;
        throw new Error(`More than ${limits} differ. Use "quoratectl rollback" with --to-revision ${target}.`);
      }
      cursor = part.cursor ?? '';
      isRestricted ||= Boolean(part.restricted);
    };
    for (const prefix of prefixes) {
      do {
        await api.stream('console/diff', { prefix, from_revision: target, limit: KEYS_MAX, cursor }, signal, receive);
      } while (cursor);
    }
    return changes;
  }

  /** @param {Change[]} changes */
  function notes(changes) {
    const atomicity = atomicityNote(fitsOneTransaction(changes));
    return [
      changes.length > 0 && `These keys return to revision ${count(target)}. ${atomicity}`,
      leaseNote(leased),
      isRestricted && 'Only keys that you can read are included.',
    ];
  }

  return preview({
    title: `Roll back ${prefixNames(prefixes)}?`,
    prepare: (/** @type {AbortSignal} */ signal) =>
      compare(signal).catch((error) => {
        throw error.isCompacted ? new Error(`Revision ${count(target)} has been compacted. ${OTHER_SOURCES}`) : error;
      }),
    action: (/** @type {Change[]} */ changes) => `Roll back ${plural(changes.length, 'key')}`,
    isDangerous: true,
    notes,
    apply: writer.apply,
    // The page of a single key has no "Compare revisions".
    afterwards: () => !only?.has(prefixes[0]) && undoHint(prefixes, writer.before),
  });
}

/**
 * Returns a writer that applies previewed changes, and remembers the revision `before` them.
 * @param {(changes: Change[]) => boolean} isAtomic
 */
export function undoable(isAtomic) {
  const writer = {
    before: '',
    /**
     * @param {Change[]} changes
     * @param {(done: number, skipped: number) => void} progress
     */
    async apply(changes, progress) {
      const { header } = await api.read('kv/range', { key: changes[0].key, count_only: true }, undefined);
      writer.before = header.revision;
      if (!isAtomic(changes)) await changeAll(changes, progress);
      else if (await changeAtomically(changes)) progress(changes.length, 0);
      else throw new Error('another client changed one of these keys after the preview, so nothing was changed');
    },
  };
  return writer;
}

/** @param {boolean} isAtomic */
export function atomicityNote(isAtomic) {
  return isAtomic
    ? 'All keys change in one transaction.'
    : 'This is not atomic: it needs several transactions, and clients will see the states in between.';
}

/** @param {number} leased */
export function leaseNote(leased) {
  return leased > 0 && `Skipping ${plural(leased, 'key')} with a lease, so that no lock is revived or broken.`;
}

/**
 * Returns the revision of the last change that a rollback does not skip.
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
async function lastChange(prefix, signal) {
  let revision = '';
  let cursor = '';
  let limit = 1;
  /** @param {Part} part */
  const receive = (part) => {
    const found = part.changes?.find(({ event }) => !event.kv.lease && !event.prev_kv?.lease);
    revision ||= found?.event.kv.mod_revision ?? '';
    cursor = part.cursor ?? '';
  };
  do {
    await api.stream('console/history', { key: prefix, prefix: true, limit, cursor, keys_only: true }, signal, receive);
    limit = Math.min(10 * limit, KEYS_MAX);
  } while (!revision && cursor);
  if (!revision) throw new Error(`The history has no changes under this prefix that can be undone. ${OTHER_SOURCES}`);
  return revision;
}

/**
 * Returns the change that reverses a difference.
 * @param {KeyEvent} event
 * @param {boolean} showsValues
 * @returns {Change}
 */
function reverse({ type, kv, prev_kv: old }, showsValues) {
  return {
    key: kv.key,
    revision: kv.mod_revision ?? '0',
    kind: type === 'DELETE' ? 'created' : old ? 'changed' : 'deleted',
    value: old ? (old.value ?? '') : undefined,
    detail: showsValues && valueDiff(kv.value ?? '', old?.value ?? ''),
  };
}

/**
 * @param {string} current
 * @param {string} next
 */
export function valueDiff(current, next) {
  if (current === next || size(current) + size(next) > DIFF_BYTES_MAX) return null;
  const [before, after] = [decode(current), decode(next)];
  return before !== null && after !== null && h('div', {}, diffView(before, after));
}
