// One key: its value, history, watchers, and changes.

import * as api from '../api.js';
import { approximateTime, authorView, loadAuthors } from '../attribution.js';
import { decode, encode, plain, size } from '../bytes.js';
import { changeList } from '../changes.js';
import { confirmChange, mayDiscard } from '../confirm.js';
import { h, redraw } from '../dom.js';
import * as edit from '../edit.js';
import { textEditor } from '../editor.js';
import { Code } from '../failure.js';
import { bytes, count } from '../format.js';
import { diffView } from '../linediff.js';
import { changeRunner } from '../outcome.js';
import { resource } from '../resource.js';
import * as session from '../session.js';
import { countdown, leaseLink } from '../ttl.js';
import { announce, button, bytesText, copy, empty, failureView, iconButton, loaded, tabs } from '../ui.js';
import { formatName, isPlainText, valueButtons, valueView } from '../value.js';
import { versionActions } from '../versions.js';
import { watch } from '../watch.js';
import { watcherList } from '../watchers.js';

/**
 * The edited text of the open key, with the version that it is based on: `{ editor, revision, lease, runner }`. It outlasts
 * the panel, which is closed when a login ends.
 */
let draft = null;

/** Returns whether the editor has unsaved text. */
export function hasDraft() {
  return Boolean(draft?.editor.isChanged());
}

export function discardDraft() {
  draft = null;
  redraw();
}

/** Returns the panel of a key. `onChanged` is called after each attempt of this page to change the key. */
export function keyPanel(key, onChanged) {
  let tab = 'value';
  let history = null;
  let isHistoryOld = false;
  let watchers = null;
  let author = null;
  let showAll = false;
  let changedAt = 0;
  let endWatch = null;
  let watchFailure = null;
  let isClosed = false;
  let valueNode = null;
  /** Whether the focus returns to the button that opened the editor. */
  let hasEdited = false;

  const value = resource(async (signal) => {
    const response = await api.read('console/value', { key }, signal);
    if (!watchers && !isClosed) endWatch ??= watch({ key }, response.header?.revision, changed, watchFailed);
    valueNode = null;
    if (response.kv) attribute(response.kv, signal);
    return response;
  });

  /** The value does not wait for its author. */
  async function attribute(kv, signal) {
    const [found] = await loadAuthors([kv], signal);
    if (signal.aborted) return;
    author = { ...found, revision: kv.mod_revision };
    redraw();
  }

  function changed() {
    changedAt = Date.now();
    setTimeout(redraw, 3000);
    // A new list would close the entries that the user is reading.
    isHistoryOld = tab === 'history' && Boolean(history?.hasOpened());
    if (isHistoryOld) value.reload();
    else reload();
  }

  function reload() {
    history?.close();
    history = null;
    isHistoryOld = false;
    value.reload();
  }

  function stopWatch() {
    endWatch?.();
    endWatch = null;
    watchFailure = null;
  }

  function watchFailed(failure) {
    if (isClosed) return;
    if (failure.code === Code.outOfRange) {
      // The page shows the current state, so it can do without the events that it has missed.
      stopWatch();
      reload();
      announce(`Reloaded the key, because ${failure.message}`);
    } else {
      watchFailure = failure;
      // This replaces a value that the user may no longer read.
      if (failure.isDenied) value.reload();
      redraw();
    }
  }

  function select(next) {
    tab = next;
    if (tab === 'watchers') {
      // Through `quoratectl console` or a proxy, the page's own watch would look like that of a service.
      stopWatch();
      watchers ??= watcherList(key, (revision) => revision !== value.data.kv?.mod_revision && value.reload());
    } else if (watchers) {
      watchers.close();
      watchers = null;
      reload();
    }
    redraw();
  }

  function startEdit(kv, decoded) {
    hasEdited = true;
    const editor = textEditor(decode(kv.value) ?? '', decoded?.format);
    draft = { editor, revision: kv.mod_revision, lease: kv.lease, runner: changeRunner('saved') };
    redraw();
  }

  async function save(acceptsError = false) {
    const { editor, runner } = draft;
    await runner.run(async () => {
      if (editor.error() && !acceptsError) throw new Error('the value was JSON, and the text is not');
      const text = editor.text();
      const revision = await edit.put(key, encode(text), draft.revision);
      const { kv } = revision ? {} : await api.read('console/value', { key });
      // An earlier attempt with an unknown outcome can be the change that this one conflicts with.
      if (!revision && (!kv || (kv.value ?? '') !== encode(text))) {
        runner.show(() => conflictView(kv));
        return;
      }
      announce(revision ? `Saved as revision ${count(revision)}` : `The key has had this value since revision ${count(kv.mod_revision)}`);
      // What the user has typed in the meantime stays in the editor.
      editor.markSaved(text);
      if (draft?.editor === editor) draft = editor.isChanged() ? { ...draft, revision: revision ?? kv.mod_revision } : null;
    });
    onChanged();
  }

  function head(kv, decoded) {
    const isRecent = Date.now() - changedAt < 3000;
    const facts = kv && [
      ['Revision', count(kv.mod_revision)],
      ['Created', count(kv.create_revision)],
      ['Version', count(kv.version)],
      ['Size', bytes(size(kv.value))],
      ['Format', formatName(decoded, kv.value)],
      author?.revision === kv.mod_revision && ['Changed by', [authorView(author), author.time_ms && `, ${approximateTime(author)}`]],
      kv.lease && ['Lease', h('span', { class: 'lease' }, leaseLink(kv.lease), countdown(kv.lease))],
    ];
    return [
      h(
        'div',
        { class: 'panel-head' },
        h('h2', { class: 'mono key-title' }, bytesText(key)),
        iconButton('copy', 'Copy the key', () => copy(decode(key) ?? plain(key), 'Key')),
      ),
      facts &&
        h(
          'dl',
          { class: 'facts' },
          facts
            .filter(Boolean)
            .map(([name, fact]) =>
              h('div', {}, h('dt', {}, name), h('dd', { class: name === 'Revision' && isRecent ? 'flash' : '' }, fact)),
            ),
        ),
    ];
  }

  function valueTab(kv, decoded) {
    if (draft) return editor();
    valueNode ??= h(
      'div',
      {},
      valueView(kv.value, decoded, showAll, () => {
        showAll = true;
        valueNode = null;
        redraw();
      }),
    );
    const isText = isPlainText(kv, decoded);
    return [
      h(
        'div',
        { class: 'actions' },
        valueButtons(kv, decoded),
        session.state.isEditing &&
          isText &&
          button('Edit', () => startEdit(kv, decoded), {
            created: (node) => hasEdited && node.focus(),
          }),
        session.state.isEditing && button('Delete', () => confirmChange(removal(kv), onChanged), { class: 'danger' }),
        session.state.isEditing && !isText && h('span', { class: 'muted small' }, 'Only text can be edited here.'),
      ),
      valueNode,
    ];
  }

  function conflictView(kv) {
    const keepMine = () => {
      draft.revision = kv?.mod_revision ?? '0';
      draft.lease ||= kv?.lease;
      save(true);
    };
    const refusal = !kv && draft.lease && 'The key had a lease, as locks and registrations do. Restoring it could block a lock for good.';
    const what = kv ? `changed to revision ${count(kv.mod_revision)}` : 'deleted';
    return h(
      'div',
      { class: 'notice warning', role: 'alert' },
      h('p', { class: 'notice-title' }, `Not saved: the key was ${what} while you were editing it`),
      h('p', {}, 'Your text, compared with the new value:'),
      diffView(decode(kv?.value) ?? '(binary)', draft.editor.text()),
      refusal && h('p', {}, refusal),
      h('div', { class: 'actions' }, !refusal && button('Save my text anyway', keepMine), button('Discard my text', discardDraft)),
    );
  }

  function editor() {
    const { isRunning } = draft.runner;
    const disabled = isRunning || !session.state.isEditing;
    const onsubmit = (event) => {
      event.preventDefault();
      save();
    };
    const condition = Number(draft.revision) > 0 ? `has revision ${count(draft.revision)}` : 'does not exist';
    return h(
      'form',
      { class: 'editor', onsubmit },
      draft.editor.view(() => save()),
      draft.runner.view(),
      h(
        'div',
        { class: 'actions' },
        h('button', { type: 'submit', class: 'primary', disabled }, isRunning ? 'Saving…' : 'Save'),
        draft.editor.error() && button('Save anyway', () => save(true), { class: 'danger', disabled }),
        button('Cancel', () => (!hasDraft() || mayDiscard()) && discardDraft(), { disabled: isRunning }),
        h(
          'span',
          { class: 'muted small' },
          session.state.isEditing ? `Saved only if the key still ${condition}.` : 'Turn on editing to save.',
        ),
      ),
    );
  }

  function historyTab() {
    history ??= changeList(
      'console/history',
      { key },
      {
        nothing: ['No history', 'The history of this key is empty or has been compacted.'],
        actions: ({ event }, old) => versionActions(event.kv, old, value.data.kv, onChanged),
      },
    );
    const newer = isHistoryOld && h('p', { class: 'notice warning' }, 'The key has changed again. ', button('Show the newer changes', reload));
    return [h('div', {}, newer), history.view()];
  }

  value.reload();
  return {
    reload,
    close() {
      isClosed = true;
      value.close();
      history?.close();
      watchers?.close();
      endWatch?.();
    },
    view: () =>
      // The text must stay within reach when the key is no longer readable.
      draft && value.failure ? [failureView(value.failure, reload), editor()] : loaded(value, ({ kv, decoded }) => [
        head(kv, decoded),
        watchFailure &&
          h('p', { class: 'notice warning' }, `Live updates have stopped: ${watchFailure.message}.`),
        kv || draft || tab !== 'value'
          ? null
          : empty('This key does not exist', 'If it was deleted or has expired, the history may still have its values.'),
        tabs(
          'Key',
          [
            ['value', 'Value'],
            ['history', 'History'],
            ['watchers', 'Watchers'],
          ],
          tab,
          select,
          watchers?.view() ?? (tab === 'history' ? historyTab() : (kv || draft) && valueTab(kv, decoded)),
        ),
      ]),
  };
}

function removal({ key, mod_revision: revision }) {
  return {
    title: 'Delete this key?',
    action: 'Delete',
    done: 'deleted',
    isDangerous: true,
    effect: () => ({
      lines: [h('span', { class: 'mono key' }, bytesText(key, 500)), `It is deleted only if it still has revision ${count(revision)}.`],
    }),
    async run() {
      if (!(await edit.remove(key, revision))) throw new Error('the key has changed in the meantime. Look at the new value first');
      return 'Deleted';
    },
  };
}
