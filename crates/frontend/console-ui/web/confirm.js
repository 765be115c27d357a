// The dialog for one change of users, roles or members: its fields, its effect, and its outcome.

import { h, redraw } from './dom.js';
import { outcomeText, reportFailure } from './outcome.js';
import { announce, button, dialog, field } from './ui.js';

/** @typedef {Record<string, string>} Values The texts of the fields, by name. */
/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {[string, string][]} [options] Values and labels of a choice.
 * @property {boolean} [isSecret]
 * @property {(values: Values) => boolean} [isShown]
 */
/**
 * @typedef {object} Effect
 * @property {unknown[]} lines What the change will do.
 * @property {string} [refusal] Why it cannot be made.
 */
/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} action Label of the button.
 * @property {string} done The participle, such as `removed`.
 * @property {boolean} [isDangerous]
 * @property {Field[]} [fields]
 * @property {(values: Values) => Effect} effect Called for each redraw, so that it follows the state of the cluster.
 * @property {(values: Values) => Promise<unknown[] | void>} run Can return paragraphs that stay until the dialog is closed.
 */

/** @type {(() => unknown) | null} */
let shown = null;

/** Returns the open dialog, if there is one. */
export function confirmationView() {
  return shown?.();
}

/**
 * Opens the dialog of a change.
 * @param {Change} change
 * @param {() => void} reload Called after each attempt, because one that failed may have been applied too.
 */
export function confirmChange({ title, action, done, isDangerous, fields = [], effect, run }, reload) {
  /** @type {Values} */
  const values = Object.fromEntries(fields.map(({ name, options }) => [name, options?.[0]?.[0] ?? '']));
  /** @type {unknown[] | void} */
  let result;
  let error = '';
  let isBusy = false;

  function close() {
    if (shown === view) shown = null;
    redraw();
  }

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    if (isBusy || effect(values).refusal) return;
    [isBusy, error] = [true, ''];
    redraw();
    try {
      result = await run(values);
      announce(`Done: ${title}`);
      if (!result) close();
    } catch (caught) {
      const failure = /** @type {Error} */ (caught);
      if (shown === view) error = outcomeText(failure, done);
      else reportFailure(failure, done, title);
    }
    isBusy = false;
    reload();
    redraw();
  }

  /** @param {Field} field */
  function input({ name, options, isSecret }) {
    const set = (/** @type {{ target: HTMLInputElement }} */ event) => {
      values[name] = event.target.value;
      redraw();
    };
    const props = { name, value: values[name], oninput: set, autofocus: name === fields[0].name };
    if (options) return h('select', props, options.map(([value, label]) => h('option', { value }, label)));
    const kind = isSecret ? { type: 'password', autocomplete: 'new-password' } : { autocomplete: 'off' };
    return h('input', { ...props, ...kind, required: true, spellcheck: 'false', autocapitalize: 'off' });
  }

  function form() {
    const { lines, refusal } = effect(values);
    const submitProps = {
      type: 'submit',
      class: isDangerous ? 'danger primary' : 'primary',
      disabled: isBusy || Boolean(refusal),
    };
    return h(
      'form',
      { class: 'login', onsubmit: submit },
      fields.map((item) => (item.isShown?.(values) ?? true) && field(item.label, input(item), undefined)),
      h('div', {}, paragraphs(lines)),
      refusal && h('p', { class: 'notice warning', role: 'status' }, refusal),
      error && h('p', { class: 'notice critical', role: 'alert' }, error),
      h('button', submitProps, isBusy ? 'Waiting for the cluster…' : action),
    );
  }

  function view() {
    if (!result) return dialog(title, close, form());
    return dialog(title, close, paragraphs(result), h('div', { class: 'actions' }, button('Close', close, undefined)));
  }

  shown = view;
  redraw();
}

/** @param {unknown[]} lines */
function paragraphs(lines) {
  return lines.map((line) => line && h('p', {}, line));
}
