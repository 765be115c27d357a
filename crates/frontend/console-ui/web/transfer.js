// Export and deletion of many keys, and the dialog that previews any change of many keys.

import * as api from './api.js';
import { fromBase64, plain, prefixRange, size, toBase64 } from './bytes.js';
import { h, redraw } from './dom.js';
import { changeAll } from './edit.js';
import { bytes, count, plural } from './format.js';
import * as session from './session.js';
import { announce, badge, button, bytesText, dialog, download, failureView, fileName } from './ui.js';

const PART = 500;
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

/** Saves the keys under the prefix that have no lease. The file has the format of `quoratectl get --prefix -w json`. */
export async function exportKeys(prefix) {
  const parts = [];
  let [keys, leased, length] = [0, 0, 0];
  let at;
  try {
    await eachPart(prefix, {}, undefined, (kvs, _, revision) => {
      at ??= revision;
      for (const kv of kvs) {
        if (kv.lease) {
          leased++;
          continue;
        }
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
  const skipped = leased > 0 ? ` Skipped ${plural(leased, 'key')} with a lease.` : '';
  announce(`Exported ${plural(keys, 'key')} at revision ${count(at)}.${skipped}`);
}

/** Returns the sentence that tells how to undo a change of many keys, which can span several revisions. */
export function undoHint(prefixes, revision) {
  if (prefixes.includes('')) return `To undo this and all later changes, run "quoratectl rollback --all --to-revision ${revision}".`;
  return `To undo this, open "Compare revisions" for ${prefixNames(prefixes)}, and roll back to revision ${revision}.`;
}

export function prefixNames(prefixes) {
  return prefixes.map((prefix) => plain(prefix, 60) || 'these keys').join(', ');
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
    afterwards: () => undoHint([prefix], before),
    close,
  });
}

/**
 * Returns a dialog that first shows the changes, then carries them out, then shows the result. Optionally, `notes`
 * returns sentences for the preview, `afterwards` one for the result, and `apply` replaces `changeAll`.
 * `controls(refresh)` returns fields that the preview depends on.
 */
export function preview({ title, prepare, action, isDangerous, close, notes, apply, afterwards, controls = undefined }) {
  let controller = null;
  let changes = null;
  let failure = null;
  let result = null;
  let isRunning = false;
  // A preview changes nothing, so it also opens while editing is off.
  const offersEditing = !session.state.isEditing;

  function refresh() {
    controller?.abort();
    controller = new AbortController();
    const { signal } = controller;
    changes = null;
    failure = null;
    redraw();
    prepare(signal)
      .then(
        (prepared) => signal.aborted || (changes = prepared),
        (error) => signal.aborted || (failure = error),
      )
      .finally(redraw);
  }

  async function run() {
    // The button stays until the next frame.
    if (!changes || result) return;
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
      !isRunning && made + unknown > 0 && afterwards && h('p', {}, afterwards(changes)),
    );
  }

  refresh();
  return {
    view: () =>
      dialog(
        title,
        end,
        !result && controls?.(refresh),
        failure &&
          !result &&
          (failure.code === undefined
            ? h('p', { class: 'notice critical lines', role: 'alert' }, failure.message)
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
