// The import dialog. The server reads the file, with the code of `quoratectl import`.

import * as api from './api.js';
import { decode, encode, toBase64 } from './bytes.js';
import { h } from './dom.js';
import { Code } from './failure.js';
import { plural } from './format.js';
import { join, split } from './importparts.js';
import { atomicityNote, leaseNote, undoable, undoOffer, valueDiff } from './rollback.js';
import { preview } from './transfer.js';
import { field } from './ui.js';

/** The server's limit, checked here too so that the browser does not compress gigabytes in vain. */
const FILE_BYTES_MAX = 16 << 20;
const DIFFS_MAX = 20;
const TYPING_PAUSE_MS = 300;
const USE_COMMAND = 'Use "quoratectl import" instead.';
/** These refusals have no code of their own. Ours are therefore formats, and tests of the server keep their wording. */
const TOO_LARGE = /request (is|body) too large|larger than max|object larger than|length limit exceeded|too large for the/;
const FORMATS = { '': 'From the file name', json: 'JSON', yaml: 'YAML', toml: 'TOML', properties: 'Properties', env: '.env' };
const LAYOUTS = { '': 'One key per top-level name', flatten: 'One key per leaf', whole: 'The whole file in one key' };

/**
 * @typedef {import('./rollback.js').Change} Change
 * @typedef {import('./importparts.js').Plan} Plan
 */

/**
 * Returns the change that writes the keys of a file.
 * @param {File} file
 * @param {string} prefix
 */
export function importing(file, prefix) {
  const initial = decode(prefix) ?? '';
  const choices = { prefix: initial, format: '', layout: '', key: file.name, document: '', exact: '' };
  /** The flags that the server has suggested. Their controls stay, so that a choice can be taken back. */
  const flags = new Set();
  const suggest = (text = '') => text.match(/--[a-z-]+/g)?.forEach((flag) => flags.add(flag));
  let hasChosenLayout = false;
  /** @type {Plan} */
  let plan = {};
  /** @type {Promise<string>} */
  let compressed;
  /** @type {Promise<string[]>} */
  let parts;
  const writer = undoable(() => Boolean(plan.atomic));

  /**
   * @param {object} options
   * @param {AbortSignal} signal
   * @returns {Promise<Plan>}
   */
  async function upload(options, signal) {
    // Not `read`, which would upload the file again and again if it is what makes the request fail.
    const send = (/** @type {string} */ data) => api.write('console/preview-import', { ...options, file: data }, signal);
    if (file.size <= FILE_BYTES_MAX) {
      try {
        return await send(await (compressed ??= compress(file)));
      } catch (failure) {
        if (!TOO_LARGE.test(failure.message)) throw failure;
      }
    }
    const isJson = choices.layout !== 'whole' && ['', 'json'].includes(choices.format);
    const plans = [];
    for (const part of isJson ? await (parts ??= split(file)) : []) plans.push(await send(await compress(new Blob([part]))));
    if (plans.length === 0) throw new Error('the file is too large for the console');
    return join(plans);
  }

  /** @param {AbortSignal} signal */
  async function prepare(signal) {
    if (compressed ?? parts) await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
    if (choices.layout === 'whole' && !choices.key) throw new Error('Enter a name for the key.');
    const number = choices.layout === 'whole' ? '' : choices.document.trim();
    if (!/^([1-9]\d{0,8})?$/.test(number)) throw new Error('Documents are numbered from 1.');
    const request = {
      name: file.name,
      // A binary prefix has no text.
      prefix: choices.prefix === initial ? prefix : encode(choices.prefix),
      format: choices.format,
      flatten: choices.layout === 'flatten',
      as_key: choices.layout === 'whole' ? encode(choices.key) : '',
      document: Number(number),
      exact_prefix: Boolean(choices.exact),
    };
    const flattenIfNested = (/** @type {Error} */ failure) => {
      if (hasChosenLayout || request.flatten || signal.aborted || !failure.message.includes('--flatten')) throw failure;
      choices.layout = 'flatten';
      return upload({ ...request, flatten: true }, signal);
    };
    plan = await upload(request, signal)
      .catch(flattenIfNested)
      .catch((failure) => {
        suggest(failure.message);
        throw refusal(failure);
      });
    plan.notes?.forEach(suggest);
    const changes = (plan.changes ?? []).map(({ key, value = '', mod_revision: revision, before }, i) => ({
      key,
      value,
      revision: revision ?? '0',
      kind: revision ? 'changed' : 'created',
      detail: i < DIFFS_MAX && (!revision || before !== undefined) && valueDiff(before ?? '', value),
    }));
    return Object.assign(changes, { same: Number(plan.unchanged ?? 0) });
  }

  /** @param {() => void} refresh */
  function controls(refresh) {
    /** @type {(name: keyof typeof choices, value: string) => void} */
    const choose = (name, value) => {
      choices[name] = value;
      hasChosenLayout ||= name === 'layout';
      refresh();
    };
    /** @type {(label: string, name: keyof typeof choices, options?: Record<string, string>) => unknown} */
    const control = (label, name, options) => {
      const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => choose(name, event.target.value);
      const props = { name, value: choices[name], oninput, spellcheck: 'false', autocapitalize: 'off' };
      const items = Object.entries(options ?? {}).map(([value, text]) => h('option', { value }, text));
      return field(label, h(options ? 'select' : 'input', props, items), {});
    };
    const onchange = () => choose('exact', choices.exact ? '' : 'on');
    const exact = h('input', { type: 'checkbox', checked: Boolean(choices.exact), onchange });
    return h(
      'div',
      { class: 'import-options' },
      control('Prefix', 'prefix'),
      control('Format', 'format', FORMATS),
      control('Layout (--flatten or --as-key)', 'layout', LAYOUTS),
      choices.layout === 'whole' && control('Key name', 'key'),
      flags.has('--document') && choices.layout !== 'whole' && control('Document number', 'document'),
      flags.has('--exact-prefix') && h('label', { class: 'check' }, exact, 'Use this exact prefix'),
    );
  }

  return preview({
    title: `Import ${file.name}?`,
    prepare,
    controls,
    action: (/** @type {Change[]} */ changes) => `Write ${plural(changes.length, 'key')}`,
    isDangerous: false,
    notes: (/** @type {Change[]} */ changes) => [
      changes.length > 0 && atomicityNote(plan.atomic),
      leaseNote(Number(plan.leased)),
      ...(plan.notes ?? []),
    ],
    apply: writer.apply,
    afterwards: () => undoOffer(writer.revisions, plan.undo_prefixes ?? []),
  });
}

/** @param {Blob} file */
async function compress(file) {
  const stream = file.stream().pipeThrough(new CompressionStream('gzip'));
  return toBase64(new Uint8Array(await new Response(stream).arrayBuffer()));
}

/** @param {import('./failure.js').Failure} failure */
function refusal(failure) {
  const { code, message } = failure;
  if (code === Code.unimplemented || code === Code.notFound) {
    return new Error(`This member cannot preview imports. ${USE_COMMAND}`);
  }
  if (TOO_LARGE.test(message)) return new Error(`The file is too large for the console. ${USE_COMMAND}`);
  return code === Code.invalidArgument ? new Error(message) : failure;
}
