// All keys with a prefix: their changes, now and before, and actions for all of them.

import { decode, plain, prefixRange, size, encode, toAddress } from '../bytes.js';
import { changeList } from '../changes.js';
import { confirmChange } from '../confirm.js';
import { deletedList } from '../deleted.js';
import { h, redraw } from '../dom.js';
import * as edit from '../edit.js';
import { bytes, count, plural } from '../format.js';
import { importing } from '../import.js';
import { jsonError } from '../jsoncheck.js';
import { deletion, prefixesOf, rollback, undo, undoLast } from '../rollback.js';
import * as session from '../session.js';
import { spaceList } from '../space.js';
import { exportKeys } from '../transfer.js';
import { badge, button, bytesText, empty, field, keyLink, tabs } from '../ui.js';
import { watch } from '../watch.js';

const EVENTS_MAX = 500;
const NEEDS_ALL_KEYS = 'Live changes need permission to read every key of the prefix. Open a prefix that you can read.';
/** Not a template such as `{{name}}`, or the `[section]` of an INI file. */
const LOOKS_LIKE_JSON = /^\s*(\{[^{%]|\[\s*["{\d])/;

/** The first tab of the next panel. The search for what takes the space goes from prefix to prefix. */
let lastTab = 'changes';

/** Makes the next panel begin with the space. */
export function beginWithSpace() {
  lastTab = 'space';
}

/** Returns the panel of a prefix. `revision()` returns the latest revision, and `onChanged` is called after changes. */
export function prefixPanel(prefix, { revision, onChanged }) {
  let tab = lastTab;
  let list = null;
  let compared = null;
  let live = null;
  let space = null;
  let deleted = null;
  let from = '';
  let to = '';

  function select(next) {
    tab = next;
    lastTab = next === 'space' ? next : 'changes';
    deleted?.close();
    deleted = null;
    if (tab === 'live') live ??= liveChanges(prefix, revision());
    redraw();
  }

  function changesTab() {
    list ??= changeList(
      'console/history',
      { key: prefix, prefix: true },
      {
        showsKeys: true,
        nothing: ['No changes', 'The history of these keys is empty or has been compacted.'],
        actions: rollbackButtons,
      },
    );
    return list.view();
  }

  function rollbackButtons({ event: { kv } }) {
    const choice = (chosen) => button(plain(chosen, 60).replace(/…?$/, '…'), () => show(rollback(chosen, BigInt(kv.mod_revision) - 1n)));
    const choices = prefixesOf(prefix, kv.key).map(choice);
    return [
      h('div', { class: 'actions' }, button('Undo only this change…', () => show(undo(kv.mod_revision, [prefix])))),
      choices.length > 0 && h('div', { class: 'actions' }, 'Undo this and all later changes under', choices),
    ];
  }

  function spaceTab() {
    space ??= spaceList(prefix);
    return space.view();
  }

  function deletedTab() {
    deleted ??= deletedList(prefix, show);
    return deleted.view();
  }

  function compareTab() {
    const submit = (event) => {
      event.preventDefault();
      compared?.close();
      const chosen = [from, to || undefined];
      compared = changeList(
        'console/diff',
        { prefix, from_revision: chosen[0], to_revision: chosen[1] },
        {
          showsKeys: true,
          compared: chosen,
          nothing: ['No differences', 'These keys are the same at both revisions.'],
        },
      );
      redraw();
    };
    const rollBack = (event) => {
      if (event.currentTarget.form.reportValidity()) show(rollback(prefix, BigInt(from), to));
    };
    const input = (value, set, props) =>
      h('input', {
        inputmode: 'numeric',
        pattern: '[0-9]*',
        size: 12,
        value,
        oninput: (event) => set(event.target.value),
        ...props,
      });
    return [
      h(
        'form',
        { class: 'inline-form', onsubmit: submit },
        field(
          'From revision',
          input(from, (value) => (from = value), { required: true }),
        ),
        field(
          'To revision',
          input(to, (value) => (to = value), { placeholder: 'latest' }),
        ),
        h('button', { type: 'submit' }, 'Compare'),
        prefix && button('Roll back…', rollBack),
      ),
      compared
        ? compared.view()
        : h(
            'p',
            { class: 'muted' },
            `Shows the keys that differ between two revisions. The latest revision is ${count(revision())}.`,
          ),
    ];
  }

  function chooseFile(event) {
    const [file] = event.target.files;
    event.target.value = '';
    if (file) show(importing(file, prefix));
  }

  function show(change) {
    confirmChange(change, onChanged);
  }

  function reload() {
    for (const part of [list, space, compared, deleted]) part?.close();
    list = space = compared = deleted = null;
    redraw();
  }

  return {
    select,
    reload,
    close() {
      list?.close();
      compared?.close();
      live?.close();
      deleted?.close();
      space?.close();
    },
    view: () => [
      h(
        'div',
        { class: 'panel-head' },
        h('h2', { class: prefix ? 'mono key-title' : 'key-title' }, prefix ? bytesText(prefix) : 'All keys'),
      ),
      h(
        'div',
        { class: 'actions' },
        button('Export', () => exportKeys(prefix)),
        prefix && button('Undo last change…', () => show(undoLast(prefix))),
        session.state.isEditing && [
          button('New key', () => show(newKey(prefix))),
          h(
            'label',
            { class: 'button' },
            'Import…',
            h('input', { type: 'file', class: 'visually-hidden', onchange: chooseFile }),
          ),
          prefix && button('Delete all…', () => show(deletion(prefix)), { class: 'danger' }),
        ],
      ),
      tabs(
        'Prefix',
        [
          ['changes', 'Changes'],
          ['deleted', 'Deleted'],
          ['space', 'Space'],
          ['live', 'Live'],
          ['compare', 'Compare revisions'],
        ],
        tab,
        select,
        { changes: changesTab, deleted: deletedTab, space: spaceTab, live: () => live.view(), compare: compareTab }[tab](),
      ),
    ],
  };
}

function liveChanges(prefix, revision) {
  let events = [];
  let total = 0;
  let failure = null;
  const end = watch(
    prefixRange(prefix),
    revision,
    (next) => {
      total += next.length;
      // Without the values, which can be large.
      const changes = next.map(({ type, kv: { value, ...kv } }) => ({ type, kv, bytes: size(value) }));
      events = [...changes.reverse(), ...events].slice(0, EVENTS_MAX);
      redraw();
    },
    (error) => {
      failure = error;
      redraw();
    },
  );
  const row = ({ type, kv, bytes: length }) =>
    h(
      'li',
      { key: `${kv.mod_revision}/${kv.key}`, class: 'change change-head' },
      h('span', { class: 'revision' }, count(kv.mod_revision)),
      type === 'DELETE'
        ? badge('deleted', 'critical')
        : badge(kv.version === '1' ? 'created' : 'changed', kv.version === '1' ? 'good' : ''),
      h('span', { class: 'change-key' }, keyLink(kv.key)),
      type !== 'DELETE' && h('span', { class: 'muted' }, bytes(length)),
    );
  return {
    close: end,
    view: () => [
      failure && h('p', { class: 'notice critical', role: 'alert' }, failure.isDenied ? NEEDS_ALL_KEYS : `The watch ended: ${failure.message}. Reload the page to continue.`),
      events.length === 0 && !failure && empty('Waiting for changes', 'They appear here as soon as they happen.'),
      total > 0 &&
        h(
          'p',
          { class: 'muted small' },
          plural(total, 'change'),
          total > EVENTS_MAX ? `, the latest ${EVENTS_MAX} are shown` : '',
        ),
      h('ol', { class: 'changes' }, events.map(row)),
    ],
  };
}

/** Returns the change that creates a key. */
function newKey(prefix) {
  return {
    title: 'New key',
    done: 'created',
    fields: [
      { name: 'key', label: 'Key', initial: decode(prefix) ?? '', isData: true },
      { name: 'value', label: 'Value', rows: 8, isData: true, isOptional: true },
    ],
    effect({ key, value }) {
      const error = LOOKS_LIKE_JSON.test(value) && jsonError(value);
      const doubts = [key !== key.trim() && 'The key begins or ends with white space.', error && `This is not JSON: ${error}.`];
      const lines = doubts.filter(Boolean).map((text) => h('div', { class: 'notice warning', role: 'status' }, text));
      return { lines, action: lines.length > 0 ? 'Create anyway' : 'Create' };
    },
    async run({ key, value }) {
      const name = encode(key);
      if (!(await edit.put(name, encode(value), '0'))) throw new Error('this key already exists. Open it to change its value');
      location.hash = `#/keys/${toAddress(name)}`;
      return `Created ${plain(name, 80)}`;
    },
  };
}
