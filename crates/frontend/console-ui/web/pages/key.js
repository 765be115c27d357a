// One key: its value, history, watchers, and changes.

import * as api from '../api.js';
import { approximateTime, authorView, loadAuthors } from '../attribution.js';
import { decode, encode, fromBase64, plain, size } from '../bytes.js';
import { changeList } from '../changes.js';
import { h, redraw } from '../dom.js';
import * as edit from '../edit.js';
import { textEditor } from '../editor.js';
import { Code } from '../failure.js';
import { bytes, count } from '../format.js';
import { diffView } from '../linediff.js';
import { outcomeText, reportFailure } from '../outcome.js';
import { resource } from '../resource.js';
import * as session from '../session.js';
import { countdown, leaseLink } from '../ttl.js';
import {
  announce,
  button,
  bytesText,
  copy,
  dialog,
  download,
  empty,
  fileName,
  iconButton,
  loaded,
  tabs,
} from '../ui.js';
import { formatName, isBinary, valueView } from '../value.js';
import { watch } from '../watch.js';
import { watcherList } from '../watchers.js';

/** Returns the panel of a key. `onChanged` is called after a change of the key by this page. */
export function keyPanel(key, onChanged) {
  let tab = 'value';
  let history = null;
  let watchers = null;
  let author = null;
  let showAll = false;
  let changedAt = 0;
  let endWatch = null;
  let watchFailure = null;
  /** The edited text with the revision that it is based on: `{ editor, revision, isBusy, conflict, error }`. */
  let draft = null;
  let isDeleting = false;
  let isClosed = false;
  let valueNode = null;
  /** Whether the focus returns to the button that opened the editor. */
  let hasEdited = false;

  const value = resource(async (signal) => {
    const response = await api.read('console/value', { key }, signal);
    if (!watchers) endWatch ??= watch({ key }, response.header?.revision, changed, watchFailed);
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
    reload();
  }

  function reload() {
    history?.close();
    history = null;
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
    draft = { editor, revision: kv.mod_revision, isBusy: false, conflict: null };
    redraw();
  }

  async function save(acceptsError = false) {
    if (draft.isBusy) return;
    if (draft.editor.error() && !acceptsError) {
      announce('Not saved: the value was JSON, and the text is not.', true);
      return;
    }
    const saved = draft;
    const text = encode(saved.editor.text());
    saved.isBusy = true;
    redraw();
    try {
      const revision = await edit.put(key, text, saved.revision);
      const latest = revision ? null : await api.read('console/value', { key });
      // An earlier attempt with an unknown outcome can be the change that this one conflicts with.
      if (revision || (latest.kv && (latest.kv.value ?? '') === text)) {
        if (draft === saved) draft = null;
        announce(
          revision
            ? `Saved as revision ${count(revision)}`
            : `The key has had this value since revision ${count(latest.kv.mod_revision)}`,
        );
        onChanged();
      } else {
        saved.conflict = latest.kv ?? { mod_revision: '0' };
        saved.error = null;
      }
    } catch (failure) {
      // A rejected attempt tells nothing about an earlier one.
      const earlier = saved.isUnknown && failure.outcome !== 'unknown' ? ' An earlier attempt may have been saved.' : '';
      saved.isUnknown ||= failure.outcome === 'unknown';
      saved.error = outcomeText(failure, 'saved') + earlier;
      if (draft !== saved || isClosed) reportFailure(failure, 'saved', plain(key));
    }
    saved.isBusy = false;
    if (isClosed) return;
    await value.reload();
  }

  async function remove(revision) {
    isDeleting = false;
    try {
      const isDone = await edit.remove(key, revision);
      announce(
        isDone ? 'Deleted' : 'Not deleted: the key has changed in the meantime. Look at the new value first.',
        !isDone,
      );
      if (isDone) onChanged();
    } catch (failure) {
      reportFailure(failure, 'deleted', plain(key));
    }
    value.reload();
  }

  async function restore(old) {
    const { kv } = value.data;
    try {
      const revision = await edit.put(key, old, kv?.mod_revision);
      announce(
        revision ? `Restored as revision ${count(revision)}` : 'Not restored: the key has changed in the meantime.',
        !revision,
      );
      onChanged();
    } catch (failure) {
      reportFailure(failure, 'restored', plain(key));
    }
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
    const text = decode(kv.value);
    const isText = text !== null && !['PROTOBUF', 'KUBERNETES'].includes(decoded?.format);
    return [
      h(
        'div',
        { class: 'actions' },
        !isBinary(decoded) && button('Copy', () => copy(isText ? text : decoded.text, 'Value')),
        button('Download', () =>
          download(fileName(key, isText ? 'txt' : 'bin'), [fromBase64(kv.value)], 'application/octet-stream'),
        ),
        session.state.isEditing &&
          isText &&
          button('Edit', () => startEdit(kv, decoded), {
            created: (node) => hasEdited && node.focus(),
          }),
        session.state.isEditing &&
          button(
            'Delete',
            () => {
              isDeleting = true;
              redraw();
            },
            { class: 'danger' },
          ),
        session.state.isEditing && !isText && h('span', { class: 'muted small' }, 'Only text can be edited here.'),
      ),
      valueNode,
    ];
  }

  function editor() {
    const { conflict } = draft;
    const discard = () => {
      draft = null;
      redraw();
    };
    const keepMine = () => {
      draft.revision = conflict.mod_revision;
      draft.conflict = null;
      save();
    };
    return h(
      'form',
      {
        class: 'editor',
        onsubmit: (event) => {
          event.preventDefault();
          save();
        },
      },
      conflict &&
        h(
          'div',
          { class: 'notice warning', role: 'alert' },
          h(
            'p',
            { class: 'notice-title' },
            conflict.version
              ? `The key was changed to revision ${count(conflict.mod_revision)} while you were editing it`
              : 'The key was deleted while you were editing it',
          ),
          h('p', {}, 'Your text is not saved. Compared with the new value:'),
          diffView(decode(conflict.value) ?? '(binary)', draft.editor.text()),
          h('div', { class: 'actions' }, button('Save my text anyway', keepMine), button('Discard my text', discard)),
        ),
      draft.error && h('p', { class: 'notice critical', role: 'alert' }, draft.error),
      draft.editor.view(() => save()),
      h(
        'div',
        { class: 'actions' },
        h('button', { type: 'submit', class: 'primary', disabled: draft.isBusy }, draft.isBusy ? 'Saving…' : 'Save'),
        draft.editor.error() && button('Save anyway', () => save(true), { class: 'danger', disabled: draft.isBusy }),
        button('Cancel', discard),
        h(
          'span',
          { class: 'muted small' },
          Number(draft.revision) > 0
            ? `Saved only if the key still has revision ${count(draft.revision)}.`
            : 'Saved only if the key still does not exist.',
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
        actions: (_, old) =>
          session.state.isEditing && old !== undefined && button('Restore this version', () => restore(old)),
      },
    );
    return history.view();
  }

  value.reload();
  return {
    isUnsaved: () => Boolean(draft?.editor.isChanged()),
    close() {
      isClosed = true;
      value.close();
      history?.close();
      watchers?.close();
      endWatch?.();
    },
    view: () =>
      loaded(value, ({ kv, decoded }) => [
        head(kv, decoded),
        watchFailure &&
          h('p', { class: 'notice warning' }, `Live updates have stopped: ${watchFailure.message}.`),
        kv || draft || tab !== 'value'
          ? null
          : empty('This key does not exist', 'It was deleted, or has expired. The history shows its last values.'),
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
        isDeleting &&
          kv &&
          dialog(
            'Delete this key?',
            () => {
              isDeleting = false;
              redraw();
            },
            h('p', { class: 'mono key' }, bytesText(key, 500)),
            h('p', {}, `It is deleted only if it still has revision ${count(kv.mod_revision)}.`),
            h(
              'div',
              { class: 'actions' },
              button('Delete', () => remove(kv.mod_revision), { class: 'danger primary' }),
            ),
          ),
      ]),
  };
}
