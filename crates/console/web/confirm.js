// The dialog of every change: its fields, its effect, and its outcome.
//
// A `Change` is built when its dialog opens, and keeps what the user saw then, such as the revision of a key.

import { h, redraw } from './dom.js';
import { changeRunner } from './outcome.js';
import { resource } from './resource.js';
import * as session from './session.js';
import { announce, button, dialog, failureView, field } from './ui.js';

/** @typedef {Record<string, string>} Values The texts of the fields, by name. */
/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [initial]
 * @property {string} [placeholder]
 * @property {[string, string][]} [options] Values and labels of a choice.
 * @property {boolean} [isSecret]
 * @property {boolean} [isOptional]
 * @property {boolean} [isData] Whether it holds a key or a value.
 * @property {number} [rows] For a text with several lines.
 * @property {(values: Values) => boolean} [isShown]
 */
/**
 * @typedef {object} Effect
 * @property {unknown[]} lines What the change will do. Each is a paragraph, unless it is a `div` or `ul`.
 * @property {unknown} [refusal] Why it cannot be made.
 * @property {string | null} [action] Replaces the label of the button. With `null`, there is nothing to confirm.
 */
/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} [action] Label of the button.
 * @property {string} done The participle, such as `removed`.
 * @property {boolean} [isDangerous]
 * @property {Field[]} [fields]
 * @property {(signal: AbortSignal) => Promise<any>} [prepare] Loads the `plan` for `effect` and `run`.
 * @property {(refresh: () => void) => unknown} [controls] Fields that the plan depends on. `refresh` loads it again.
 * @property {(values: Values, plan: any) => Effect} effect Called for each redraw.
 * @property {(values: Values, plan: any, progress: (text: string) => void, stop: AbortSignal) =>
 *   Promise<unknown[] | string | void>} run Throws if the change was not made. Returns a short message, or lines that stay
 *   until the dialog is closed. Once it reports progress, the user can ask it to `stop`.
 */

/** @type {{ view: () => unknown, isUnsaved: () => boolean, close: () => void, reload: () => void } | null} */
let shown = null;

/** Returns the open dialog, if there is one. */
export function confirmationView() {
  return shown?.view();
}

/** Returns whether the open dialog has typed text that closing it would drop. */
export function hasTypedText() {
  return Boolean(shown?.isUnsaved());
}

/** Closes the open dialog, if there is one. */
export function closeConfirmation() {
  shown?.close();
}

/** Asks whether typed text may be dropped. */
export function mayDiscard() {
  return confirm('Discard your unsaved changes?');
}

/**
 * Opens the dialog of a change, in place of the open one.
 * @param {Change} change
 * @param {() => void} [reload] Called after each attempt, because one that failed may have been applied too. By default,
 *   that of the dialog that this one replaces.
 */
export function confirmChange(change, reload = shown?.reload ?? redraw) {
  const { title, fields = [] } = change;
  const values = Object.fromEntries(fields.map((item) => [item.name, initialValue(item)]));
  const runner = changeRunner(change.done);
  const plan = change.prepare && resource(change.prepare);
  // A preview changes nothing, so it also opens while editing is off.
  let offersEditing = false;
  let progress = '';
  let stop = new AbortController();
  let isDone = false;

  const isTyped = () => fields.some((item) => !item.options && values[item.name] !== initialValue(item));
  const isUnsaved = () => !isDone && isTyped() && effect()?.action !== null;
  const effect = () => (plan && (plan.isLoading || plan.failure) ? null : change.effect(values, plan?.data));

  function close() {
    plan?.close();
    if (shown?.view === view) shown = null;
    redraw();
  }

  function dismiss() {
    if (!runner.isRunning && (!isUnsaved() || mayDiscard())) close();
  }

  async function attempt() {
    progress = '';
    stop = new AbortController();
    const report = (/** @type {string} */ text) => {
      progress = text;
      redraw();
    };
    const result = await change.run(values, plan?.data, report, stop.signal);
    isDone = true;
    if (Array.isArray(result)) {
      runner.show(() => paragraphs(result));
    } else {
      announce(result || `Done: ${title}`);
      close();
    }
  }

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    // The button stays until the next frame.
    const now = !isDone && !runner.isRunning && effect();
    if (!now || now.refusal || now.action === null) return;
    await runner.run(attempt);
    if (!session.state.rejection) reload();
  }

  function buttons(/** @type {Effect | null} */ now) {
    const label = now && now.action !== null && (now.action ?? change.action);
    const { isEditing } = session.state;
    offersEditing ||= !isEditing;
    const props = {
      type: 'submit',
      class: change.isDangerous ? 'danger primary' : 'primary',
      disabled: !isEditing || Boolean(now?.refusal),
    };
    return [
      label && offersEditing && editingCheckbox(),
      label && h('button', props, runner.isRunning ? 'Waiting for the cluster…' : label),
    ];
  }

  function progressView() {
    const { aborted } = stop.signal;
    const onclick = () => {
      stop.abort();
      redraw();
    };
    const control = button(aborted ? 'Stopping…' : 'Stop', onclick, { disabled: aborted });
    return h('div', { class: 'notice good progress' }, h('span', { role: 'status' }, progress), control);
  }

  function view() {
    const now = isDone ? null : effect();
    const body = h(
      'fieldset',
      { disabled: runner.isRunning },
      !isDone && [
        fields.map((item, i) => (item.isShown?.(values) ?? true) && input(item, values, i === 0)),
        change.controls?.(() => plan?.reload()),
        now ? h('div', {}, paragraphs(now.lines)) : planState(plan),
        now?.refusal && h('p', { class: 'notice warning', role: 'status' }, now.refusal),
      ],
    );
    const leave = button(isDone || plan?.failure ? 'Close' : 'Cancel', dismiss, undefined);
    return dialog(
      title,
      runner.isRunning ? null : dismiss,
      h(
        'form',
        { class: 'dialog-form', onsubmit: submit },
        body,
        runner.isRunning && progress && progressView(),
        runner.view(),
        h('fieldset', { class: 'actions', disabled: runner.isRunning }, buttons(now), leave),
      ),
    );
  }

  closeConfirmation();
  shown = { view, isUnsaved, close, reload };
  plan?.reload();
  redraw();
}

/** @param {Field} field */
function initialValue({ initial, options }) {
  return initial ?? options?.[0]?.[0] ?? '';
}

/**
 * @param {Field} field
 * @param {Values} values
 * @param {boolean} autofocus
 */
function input({ name, label, options, placeholder, rows, isSecret, isOptional, isData }, values, autofocus) {
  const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => {
    values[name] = event.target.value;
    redraw();
  };
  const props = { name, value: values[name], oninput, autofocus, class: isData ? 'mono' : undefined };
  if (options) return field(label, h('select', props, options.map(([value, text]) => h('option', { value }, text))), {});
  const kind = isSecret ? { type: 'password', autocomplete: 'new-password' } : { autocomplete: 'off' };
  const text = { placeholder, rows, required: !isOptional, spellcheck: 'false', autocapitalize: 'off' };
  return field(label, h(rows ? 'textarea' : 'input', { ...props, ...kind, ...text }), {});
}

/** @param {ReturnType<typeof resource> | undefined} plan */
function planState(plan) {
  if (plan?.isLoading) return h('p', { class: 'loading', role: 'status' }, 'Reading keys…');
  const failure = plan?.failure;
  if (failure.code !== undefined) return failureView(failure, plan?.reload);
  return h('p', { class: 'notice critical lines', role: 'alert' }, failure.message);
}

function editingCheckbox() {
  const onchange = () => {
    session.state.isEditing = !session.state.isEditing;
    redraw();
  };
  const checkbox = h('input', { type: 'checkbox', checked: session.state.isEditing, onchange });
  return h('label', { class: 'check space' }, checkbox, 'Turn on editing');
}

/** @param {any[]} lines */
function paragraphs(lines) {
  return lines.map((line) => line && (['div', 'ul'].includes(line.tag) ? line : h('p', {}, line)));
}
