// Export of many keys, and the preview of any change of many keys.

import * as api from './api.js';
import { fromBase64, prefixRange, size, toBase64 } from './bytes.js';
import { h } from './dom.js';
import { bytes, count, plural } from './format.js';
import { announce, badge, bytesText, download, fileName } from './ui.js';

const PART_KEYS_MAX = 500;
/** Parts of about this size arrive often enough to show progress, and within the timeout of a request. */
const PART_BYTES = 4_000_000;
// All of it is in the memory of the browser.
const EXPORT_BYTES_MAX = 500_000_000;
const SHOWN = 200;

/** Calls `receive(kvs)` for all keys with the prefix, at one revision. */
async function eachPart(prefix, options, signal, receive) {
  const range = prefixRange(prefix);
  let revision;
  let limit = 8;
  for (;;) {
    const response = await api.read('kv/range', { ...range, ...options, limit, revision }, signal);
    const kvs = response.kvs ?? [];
    receive(kvs, Number(response.count ?? 0), response.header.revision);
    if (!response.more || kvs.length === 0) return;
    revision ??= response.header.revision;
    const average = kvs.reduce((sum, { key, value }) => sum + size(key) + size(value), 0) / kvs.length;
    limit = Math.min(4 * limit, PART_KEYS_MAX, Math.ceil(PART_BYTES / average));
    const last = fromBase64(kvs.at(-1).key);
    range.key = toBase64(Uint8Array.from([...last, 0]));
  }
}

/** Saves the keys under the prefix that have no lease. The file is like that of `quoratectl get -w json`, plus the prefix. */
export async function exportKeys(prefix) {
  const parts = [];
  let [keys, leased, length] = [0, 0, 0];
  let at;
  announce('Exporting…');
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
  const text = [`{"header":{"revision":"${at}"},"exported_prefix":"${prefix}","kvs":[\n`, ...parts, `\n],"count":"${keys}"}\n`];
  download(fileName(prefix, 'json'), text, 'application/json');
  const skipped = leased > 0 ? ` Skipped ${plural(leased, 'key')} with a lease.` : '';
  announce(`Exported ${plural(keys, 'key')} at revision ${count(at)}.${skipped}`);
}

/**
 * Returns the argument of `confirmChange` for a change of many keys, which `prepare` lists and `apply` writes. Optionally, `notes` returns
 * sentences for the preview, `afterwards` one for the result. `controls(refresh)`
 * returns fields that the preview depends on.
 * @param {any} options
 * @returns {import('./confirm.js').Change}
 */
export function preview({ action, notes, apply, afterwards, ...rest }) {
  return {
    ...rest,
    done: 'changed',
    effect: (_, changes) => ({
      lines: [h('strong', {}, summary(changes) || 'There is nothing to change'), ...(notes?.(changes) ?? []), ...list(changes)],
      action: changes.length > 0 ? action(changes) : null,
    }),
    async run(_, changes, progress, stop) {
      let result = { done: 0, skipped: 0 };
      const report = (done, skipped) => {
        result = { done, skipped };
        progress(`${count(done)} of ${count(changes.length)} done…`);
      };
      try {
        await apply(changes, report, stop);
      } catch (failure) {
        result.failure = failure;
      }
      return [outcome(changes, result, afterwards)];
    },
  };
}

function summary(changes) {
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

function list(changes) {
  const kinds = { created: 'good', deleted: 'critical' };
  const item = (change) =>
    h(
      'li',
      {},
      badge(change.kind, kinds[change.kind]),
      ' ',
      h('span', { class: 'mono key' }, bytesText(change.key, 300)),
      change.value !== undefined && h('span', { class: 'muted' }, ` ${bytes(size(change.value))}`),
      change.detail,
    );
  return [
    changes.length > 0 && h('ul', { class: 'preview', tabindex: 0, 'aria-label': 'Keys' }, changes.slice(0, SHOWN).map(item)),
    changes.length > SHOWN && h('span', { class: 'muted' }, `And ${plural(changes.length - SHOWN, 'more key', 'more keys')}.`),
  ];
}

function outcome(changes, { done, skipped, failure }, afterwards) {
  const failed = failure?.keys ?? 0;
  const unknown = failure?.outcome === 'unknown' ? failed : 0;
  const made = done + (failure?.outcome === 'applied' ? failed : 0);
  const rest = changes.length - made - unknown - skipped;
  return h(
    'div',
    { class: `notice ${failure ? 'critical' : rest > 0 ? 'warning' : 'good'}`, role: 'status' },
    (failure || rest > 0) && h('p', { class: 'notice-title' }, failure ? `Stopped: ${failure.message}.` : 'Stopped at your request.'),
    h('p', {}, `Done: ${plural(made, 'key')}.`),
    unknown > 0 && h('p', {}, `The outcome is unknown for ${plural(unknown, 'key')}. A new preview shows what is left.`),
    rest > 0 && h('p', {}, `Not done: ${plural(rest, 'key')}.`),
    skipped > 0 && h('p', {}, `Skipped because of changes since the preview: ${plural(skipped, 'key')}.`),
    made + unknown > 0 && afterwards && h('p', {}, afterwards(changes)),
  );
}
