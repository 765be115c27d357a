// Undoes a change, returns a prefix to an earlier revision, or deletes it. The server plans the writes, with the code of
// `quoratectl rollback`.

import * as api from './api.js';
import { decode, plain, size } from './bytes.js';
import { confirmChange } from './confirm.js';
import { h } from './dom.js';
import { changeAll, changeAtomically } from './edit.js';
import { Code } from './failure.js';
import { count, plural } from './format.js';
import { diffView } from './linediff.js';
import { preview } from './transfer.js';
import { button } from './ui.js';

/** Number of changes whose values are shown, and the largest size of these values. */
const DIFFS_MAX = 20;
const DIFF_BYTES_MAX = 20_000;
/** Number of versions that are read at once in the search for the last change. */
const SEARCH_MAX = 1000;
/** Number of characters of a list of revisions that is shown. */
const LIST_MAX = 200;
/** Number of keys that the warning about other keys names. */
const OTHERS_MAX = 3;
/** Number of prefixes that are offered for one key. */
const LEVELS_MAX = 4;
const OTHER_SOURCES = 'An export, a snapshot or a backup may still have the keys. See docs/apps/undo.md#after-a-compaction';

/**
 * @typedef {{ key: string, value?: string, lease?: string, mod_revision?: string }} KeyValue
 * @typedef {{ type?: string, kv: KeyValue, prev_kv?: KeyValue }} KeyEvent
 * @typedef {{ changes?: { event: KeyEvent }[], cursor?: string, restricted?: boolean }} Part
 * @typedef {{ key: string, revision: string, kind: string, value?: string, detail?: unknown }} Change
 * @typedef {{ writes?: { key: string, value?: string, mod_revision?: string, before?: string }[], atomic?: boolean,
 *   unchanged?: string, leased?: string, leased_keys?: string[], changed_again?: string, changed_again_keys?: string[],
 *   notes?: unknown[], message?: string }} Plan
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
 * Returns the change that undoes all of one change, and keeps all later ones.
 * @param {string} change Any revision of it, or a list as for `--change`.
 * @param {string[]} prefixes Where to undo it, if the user cannot read all of it.
 * @param {(key: string) => boolean} [isShown] Whether the page shows a key. The preview warns of the others.
 */
export function undo(change, prefixes, isShown = (key) => prefixes.some((prefix) => atob(key).startsWith(atob(prefix)))) {
  const note = `This undoes ${changeName(change)}, and keeps later changes.`;
  return planned('Undo this change?', prefixes, 'Roll back', async (signal) => {
    try {
      const found = withNote(await plan({ change }, signal), note);
      const others = (found.writes ?? []).map(({ key }) => key).filter((key) => !isShown(key));
      const names = keyNames(others.slice(0, OTHERS_MAX), others.length);
      const warning = `The change also has ${plural(others.length, 'other key')}, which will be rolled back too: ${names}`;
      return withNote(found, others.length > 0 && h('div', { class: 'notice warning key' }, warning));
    } catch (failure) {
      if (failure.code !== Code.permissionDenied || !prefixes.some(Boolean)) throw failure;
    }
    const parts = await Promise.all(prefixes.map((prefix) => plan({ change, prefix }, signal)));
    const limit = `You may not have access to all of its keys, so only those under ${prefixNames(prefixes)} are included.`;
    return withNote(parts.reduce(join), `${note} ${limit}`);
  });
}

/**
 * Returns the change that undoes the last change of a prefix, only there.
 * @param {string} prefix
 */
export function undoLast(prefix) {
  return planned('Undo this change?', [prefix], 'Roll back', async (signal) => {
    const change = await lastChange(prefix, signal);
    const note = `This undoes ${changeName(change)}, only under ${prefixNames([prefix])}, and keeps later changes.`;
    return withNote(await plan({ change, prefix }, signal), note);
  });
}

/**
 * Returns the change that brings back deleted keys, and leaves the other keys of their change alone.
 * @param {string} change Any revision of it.
 * @param {string} prefix Of all the keys.
 * @param {Set<string>} keys
 */
export function undelete(change, prefix, keys) {
  return planned('Bring back these keys?', [prefix], 'Roll back', async (signal) => {
    const { writes = [], changed_again_keys: again = [], ...rest } = await plan({ change, prefix }, signal);
    const kept = again.filter((key) => keys.has(key));
    const own = writes.filter(({ key }) => keys.has(key));
    return { ...rest, writes: own, leased: '0', changed_again: String(kept.length), changed_again_keys: kept };
  });
}

/** @param {string} change */
function changeName(change) {
  return `the change that includes ${/\D/.test(change) ? 'revisions' : 'revision'} ${change.slice(0, LIST_MAX)}`;
}

/**
 * Returns the change that undoes all changes of a prefix after a revision.
 * @param {string} prefix
 * @param {bigint} revision
 * @param {string} [last] The last revision to undo, if not the latest.
 */
export function rollback(prefix, revision, last) {
  const target = revision > 1n ? revision : 1n;
  const request = last ? { prefix, change: `${target + 1n}-${last}`, exact: true } : { prefix, to_revision: String(target) };
  const note = last
    ? `This undoes the changes after revision ${count(target)} up to revision ${count(last)}, and keeps later changes.`
    : `These keys return to revision ${count(target)}, which undoes every later change.`;
  return planned(`Roll back ${prefixNames([prefix])}?`, [prefix], 'Roll back', async (signal) => {
    if (last && BigInt(last) <= target) throw new Error('“To revision” must be later than “From revision”.');
    return withNote(await plan(request, signal), note);
  });
}

/**
 * Returns the change that deletes all keys with a prefix.
 * @param {string} prefix
 */
export function deletion(prefix) {
  return planned('Delete all of these keys?', [prefix], 'Delete', (signal) => plan({ prefix, delete_all: true }, signal));
}

/**
 * Returns the change that previews a plan of the server, and carries it out.
 * @param {string} title
 * @param {string[]} prefixes
 * @param {'Roll back' | 'Delete'} verb
 * @param {(signal: AbortSignal) => Promise<Plan>} load
 */
function planned(title, prefixes, verb, load) {
  /** @type {Plan} */
  let found = {};
  // A deletion leaves out the keys that change in the meantime, and deletes the others.
  const writer = undoable(() => verb !== 'Delete' && Boolean(found.atomic));
  const kept = () => {
    const number = Number(found.changed_again ?? 0);
    const names = keyNames(found.changed_again_keys, number);
    return number > 0 && h('strong', {}, `Not undone, because of later changes: ${plural(number, 'key')} (${names}). `);
  };
  return preview({
    title,
    async prepare(/** @type {AbortSignal} */ signal) {
      found = await load(signal);
      return (found.writes ?? []).map(({ key, value, mod_revision: revision = '0', before }, i) => {
        const isKnown = verb !== 'Delete' && i < DIFFS_MAX && (revision === '0' || before !== undefined);
        const kind = value === undefined ? 'deleted' : revision === '0' ? 'created' : 'changed';
        return { key, value, revision, kind, detail: isKnown && valueDiff(before ?? '', value ?? '') };
      });
    },
    action: (/** @type {Change[]} */ changes) => `${verb} ${plural(changes.length, 'key')}`,
    isDangerous: true,
    notes(/** @type {Change[]} */ changes) {
      const leased = Number(found.leased ?? 0);
      return [
        found.message && `Its message: ${found.message}`,
        ...(found.notes ?? []),
        changes.length > 0 && (verb !== 'Delete' || !found.atomic) && atomicityNote(Boolean(found.atomic)),
        kept(),
        leased > 0 && `${leaseNote(leased)} (${keyNames(found.leased_keys, leased)})`,
      ];
    },
    apply: writer.apply,
    afterwards: () => [kept(), undoOffer(writer.revisions, prefixes)],
  });
}

/**
 * @param {object} request
 * @param {AbortSignal} signal
 * @returns {Promise<Plan>}
 */
function plan(request, signal) {
  return api.read('console/preview-rollback', request, signal).catch((failure) => {
    if (failure.code === Code.outOfRange) throw new Error(`Not possible: ${failure.message}. ${OTHER_SOURCES}`);
    throw failure.code === Code.invalidArgument ? new Error(`Not possible: ${failure.message}.`) : failure;
  });
}

/** @type {(found: Plan, note: unknown) => Plan} */
const withNote = (found, note) => ({ ...found, notes: [note, ...(found.notes ?? [])] });

/**
 * Returns the plan for the keys of two prefixes.
 * @param {Plan} one
 * @param {Plan} other
 * @returns {Plan}
 */
function join(one, other) {
  return {
    ...one,
    atomic: false,
    writes: [...(one.writes ?? []), ...(other.writes ?? [])],
    leased: String(Number(one.leased ?? 0) + Number(other.leased ?? 0)),
    leased_keys: [...(one.leased_keys ?? []), ...(other.leased_keys ?? [])],
    changed_again: String(Number(one.changed_again ?? 0) + Number(other.changed_again ?? 0)),
    changed_again_keys: [...(one.changed_again_keys ?? []), ...(other.changed_again_keys ?? [])],
  };
}

/**
 * @param {string[] | undefined} keys The first of them.
 * @param {number} total
 */
function keyNames(keys = [], total = 0) {
  return [...keys.map((key) => plain(key, 80)), ...(total > keys.length ? ['…'] : [])].join(', ');
}

/** @param {string[]} prefixes */
function prefixNames(prefixes) {
  return prefixes.map((prefix) => plain(prefix, 60) || 'these keys').join(', ');
}

/**
 * Returns a writer that applies previewed changes, and remembers their `revisions`.
 * @param {() => boolean} isAtomic
 */
export function undoable(isAtomic) {
  /** @type {string[]} */
  const revisions = [];
  return {
    revisions,
    /**
     * @param {Change[]} changes
     * @param {(done: number, skipped: number) => void} progress
     * @param {AbortSignal} stop
     */
    async apply(changes, progress, stop) {
      if (!isAtomic()) return changeAll(changes, progress, revisions, stop);
      const revision = await changeAtomically(changes);
      if (!revision) throw new Error('another client changed one of these keys after the preview, so nothing was changed');
      revisions.push(revision);
      progress(changes.length, 0);
    },
  };
}

/**
 * Returns the button and the command that undo the revisions of a change.
 * @param {string[]} revisions In order.
 * @param {string[]} prefixes
 */
export function undoOffer(revisions, prefixes) {
  if (revisions.length === 0) return null;
  const follows = (/** @type {number} */ i) => i > 0 && i < revisions.length && BigInt(revisions[i - 1]) + 1n === BigInt(revisions[i]);
  const parts = revisions.map((revision, i) => (follows(i) ? (follows(i + 1) ? '' : `-${revision}`) : `,${revision}`));
  const list = parts.join('').slice(1);
  return [
    'To undo this later, run ',
    h('code', { class: 'key' }, `quoratectl rollback --change ${list}`),
    h('br', {}),
    button('Undo now…', () => confirmChange(undo(list, prefixes)), {}),
  ];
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
 * Returns the revision of the last write that changed a value, and that a rollback does not skip.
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
    const found = part.changes?.find(({ event: { type, kv, prev_kv: old } }) => {
      const isRepeated = type !== 'DELETE' && old && old.value === kv.value;
      return !kv.lease && !old?.lease && !isRepeated;
    });
    revision ||= found?.event.kv.mod_revision ?? '';
    cursor = part.cursor ?? '';
  };
  do {
    await api.stream('console/history', { key: prefix, prefix: true, limit, cursor }, signal, receive);
    limit = Math.min(10 * limit, SEARCH_MAX);
  } while (!revision && cursor);
  if (!revision) throw new Error(`The history has no changes under this prefix that can be undone. ${OTHER_SOURCES}`);
  return revision;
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
