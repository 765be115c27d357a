// Export, import and deletion of many keys. Import and deletion show what they would change before they do it.

import * as api from './api.js';
import { fromBase64, plain, prefixRange, size, toBase64 } from './bytes.js';
import { h, redraw } from './dom.js';
import { changeAll } from './edit.js';
import { bytes, count, plural } from './format.js';
import { fileText, parseImport } from './importfile.js';
import * as session from './session.js';
import { announce, badge, button, bytesText, dialog, download, failureView, fileName } from './ui.js';

const PART = 500;
const READS = 100;
// All of it is in the memory of the browser.
const EXPORT_BYTES_MAX = 500_000_000;
const DELETE_KEYS_MAX = 100_000;
const SHOWN = 200;

/** Calls `receive(kvs)` for all keys with the prefix, at one revision. */
async function eachPart(prefix, options, signal, receive) {
  const range = prefixRange(prefix);
  let revision;
  for (;;) {
    const response = await api.read('kv/range', { ...range, ...options, limit: PART, revision }, signal);
    const kvs = response.kvs ?? [];
    receive(kvs, Number(response.count ?? 0), response.header.revision);
    if (!response.more || kvs.length === 0) return;
    revision ??= response.header.revision;
    const last = fromBase64(kvs.at(-1).key);
    range.key = toBase64(Uint8Array.from([...last, 0]));
  }
}

/** Saves all keys with the prefix as a file. It has the format of `quoratectl get --prefix -w json`. */
export async function exportKeys(prefix) {
  const parts = [];
  let [keys, length, at] = [0, 0, '0'];
  try {
    await eachPart(prefix, {}, undefined, (kvs, _, revision) => {
      if (keys === 0) at = revision;
      for (const kv of kvs) {
        // An import rejects a file without any value.
        const text = `${keys++ ? ',\n' : ''}${JSON.stringify({ ...kv, value: kv.value ?? '' })}`;
        length += text.length;
        parts.push(text);
      }
      if (length > EXPORT_BYTES_MAX) {
        throw new Error(`more than ${bytes(EXPORT_BYTES_MAX)}. Use "quoratectl export", or a backup`);
      }
      announce(`Exporting: ${plural(keys, 'key')}, ${bytes(length)}`);
    });
  } catch (failure) {
    announce(`Not exported: ${failure.message}`, true);
    return;
  }
  const text = [`{"header":{"revision":"${at}"},"kvs":[\n`, ...parts, `\n],"count":"${keys}"}\n`];
  download(fileName(prefix, 'json'), text, 'application/json');
  announce(`Exported ${plural(keys, 'key')} at revision ${count(at)}`);
}

/** Returns the sentence that tells how to undo a change of many keys, which can span several revisions. */
export function undoHint(prefix, revision) {
  return `To undo this, open "Compare revisions" for ${plain(prefix, 60)}, and roll back to revision ${revision}.`;
}

/** Returns the dialog that deletes all keys with a prefix. */
export function deletion(prefix, close) {
  let before;
  return preview({
    title: 'Delete all of these keys?',
    prepare: async (signal) => {
      const changes = [];
      await eachPart(prefix, { keys_only: true }, signal, (kvs, total, revision) => {
        before ??= revision;
        if (total > DELETE_KEYS_MAX) {
          throw new Error(
            `This prefix has ${count(total)} keys. Choose a prefix with at most ${count(DELETE_KEYS_MAX)}, or use ` +
              '"quoratectl del --prefix".',
          );
        }
        changes.push(...kvs.map((kv) => ({ key: kv.key, revision: kv.mod_revision, kind: 'deleted' })));
      });
      return changes;
    },
    action: (changes) => `Delete ${plural(changes.length, 'key')}`,
    isDangerous: true,
    afterwards: () => undoHint(prefix, before),
    close,
  });
}

/** Returns the dialog that writes the keys of a file. The names in plain JSON follow the prefix. */
export function importing(file, prefix, close) {
  return preview({
    title: 'Import these keys?',
    prepare: async (signal) => {
      const text = fileText(new Uint8Array(await file.arrayBuffer()));
      return compare(parseImport(text, prefix), signal);
    },
    action: (changes) => `Write ${plural(changes.length, 'key')}`,
    close,
  });
}

/** Adds the present revisions, and leaves out keys that have the same value already. */
async function compare(entries, signal) {
  const changes = [];
  let same = 0;
  for (let start = 0; start < entries.length; start += READS) {
    const part = entries.slice(start, start + READS);
    const success = part.map(({ key }) => ({ request_range: { key } }));
    const { responses = [] } = await api.read('kv/txn', { success }, signal);
    part.forEach((entry, i) => {
      const kv = responses[i]?.response_range?.kvs?.[0];
      if (kv && (kv.value ?? '') === entry.value) same++;
      else changes.push({ ...entry, revision: kv?.mod_revision ?? '0', kind: kv ? 'changed' : 'created' });
    });
  }
  changes.same = same;
  return changes;
}

/**
 * Returns a dialog that first shows the changes, then carries them out, then shows the result. Optionally, `notes`
 * returns sentences for the preview, `afterwards` one for the result, and `apply` replaces `changeAll`.
 */
export function preview({ title, prepare, action, isDangerous, close, notes, apply, afterwards }) {
  const controller = new AbortController();
  let changes = null;
  let failure = null;
  let result = null;
  let isRunning = false;
  // A preview changes nothing, so it also opens while editing is off.
  const offersEditing = !session.state.isEditing;

  prepare(controller.signal)
    .then(
      (prepared) => (changes = prepared),
      (error) => (failure = error),
    )
    .finally(redraw);

  async function run() {
    isRunning = true;
    result = { done: 0, skipped: 0 };
    redraw();
    try {
      await (apply ?? changeAll)(changes, (done, skipped) => {
        result = { done, skipped };
        redraw();
      });
    } catch (error) {
      failure = error;
    }
    isRunning = false;
    redraw();
  }

  function end() {
    controller.abort();
    close(Boolean(result));
  }

  function summary() {
    const number = (kind) => changes.filter((change) => change.kind === kind).length;
    const parts = [
      [number('created'), 'new'],
      [number('changed'), 'to change'],
      [number('deleted'), 'to delete'],
      [changes.same ?? 0, 'unchanged'],
    ];
    return parts
      .filter(([keys]) => keys > 0)
      .map(([keys, text]) => `${count(keys)} ${text}`)
      .join(', ');
  }

  function list() {
    const kinds = { created: 'good', deleted: 'critical' };
    return [
      h('p', {}, h('strong', {}, summary() || 'There is nothing to change')),
      notes?.(changes).map((note) => note && h('p', {}, note)),
      h(
        'ul',
        { class: 'preview', tabindex: 0, 'aria-label': 'Keys' },
        changes
          .slice(0, SHOWN)
          .map((change) =>
            h(
              'li',
              {},
              badge(change.kind, kinds[change.kind]),
              ' ',
              h('span', { class: 'mono key' }, bytesText(change.key, 300)),
              change.value !== undefined && h('span', { class: 'muted' }, ` ${bytes(size(change.value))}`),
              change.detail,
            ),
          ),
      ),
      changes.length > SHOWN &&
        h('p', { class: 'muted' }, `And ${plural(changes.length - SHOWN, 'more key', 'more keys')}.`),
    ];
  }

  function confirmation() {
    const { isEditing } = session.state;
    const onchange = () => {
      session.state.isEditing = !isEditing;
      redraw();
    };
    const checkbox = h('input', { type: 'checkbox', checked: isEditing, onchange });
    return [
      offersEditing && h('label', { class: 'check space' }, checkbox, 'Turn on editing'),
      button(action(changes), run, { class: isDangerous ? 'danger primary' : 'primary', disabled: !isEditing }),
    ];
  }

  function outcome() {
    const { done, skipped } = result;
    const failed = failure?.keys ?? 0;
    const unknown = failure?.outcome === 'unknown' ? failed : 0;
    const made = done + (failure?.outcome === 'applied' ? failed : 0);
    const rest = changes.length - made - unknown - skipped;
    return h(
      'div',
      { class: `notice ${failure ? 'critical' : 'good'}`, role: 'status' },
      failure && h('p', { class: 'notice-title' }, `Stopped: ${failure.message}.`),
      h('p', {}, isRunning ? `${count(done)} of ${count(changes.length)} done…` : `Done: ${plural(made, 'key')}.`),
      unknown > 0 && h('p', {}, `The outcome is unknown for ${plural(unknown, 'key')}. A new preview shows what is left.`),
      failure && rest > 0 && h('p', {}, `Not done: ${plural(rest, 'key')}.`),
      skipped > 0 && h('p', {}, `Skipped because of changes since the preview: ${plural(skipped, 'key')}.`),
      !isRunning && made + unknown > 0 && afterwards && h('p', {}, afterwards()),
    );
  }

  return {
    view: () =>
      dialog(
        title,
        end,
        failure &&
          !result &&
          (failure.code === undefined
            ? h('p', { class: 'notice critical', role: 'alert' }, failure.message)
            : failureView(failure)),
        !changes && !failure && h('p', { class: 'loading', role: 'status' }, 'Reading keys…'),
        changes && !result && !failure && list(),
        result && outcome(),
        h(
          'div',
          { class: 'actions' },
          changes?.length > 0 && !result && !failure && confirmation(),
          button(result || failure ? 'Close' : 'Cancel', end, { disabled: isRunning }),
        ),
      ),
  };
}
