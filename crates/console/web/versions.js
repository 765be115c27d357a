// What can be done with an entry in the history of a key: undo it, or restore its value.

import { confirmChange } from './confirm.js';
import { h } from './dom.js';
import * as edit from './edit.js';
import { count } from './format.js';
import { undo, valueDiff } from './rollback.js';
import * as session from './session.js';
import { button, bytesText } from './ui.js';

/** @typedef {import('./rollback.js').KeyValue} KeyValue */

/**
 * Returns the buttons of an entry.
 * @param {KeyValue} version The entry's version, without its value.
 * @param {string | undefined} value Its value, unless it is a deletion.
 * @param {KeyValue | undefined} current
 * @param {() => void} onChanged
 */
export function versionActions(version, value, current, onChanged) {
  const isRestorable = session.state.isEditing && value !== undefined && (!current || (current.value ?? '') !== value);
  const undoing = () => undo(version.mod_revision, [version.key], (key) => key === version.key);
  return h(
    'div',
    { class: 'actions' },
    button('Undo only this change…', () => confirmChange(undoing(), onChanged), {}),
    isRestorable && button('Restore this version', () => confirmChange(restoration(version, value, current), onChanged), {}),
  );
}

/**
 * @param {KeyValue} version
 * @param {string} value
 * @param {KeyValue | undefined} current
 * @returns {import('./confirm.js').Change}
 */
function restoration({ key, lease, mod_revision: written }, value, current) {
  const lines = [
    h('span', { class: 'mono key' }, bytesText(key, 500)),
    `The key gets the value that revision ${count(written)} wrote.`,
    valueDiff(current?.value ?? '', value),
  ];
  const reason = lease ? 'This version had a lease' : current?.lease && 'The key has a lease now';
  const refusal = reason && `${reason}, as locks and registrations do. Restoring it could block a lock for good.`;
  return {
    title: 'Restore this version?',
    done: 'restored',
    effect: () => ({ lines, refusal, action: refusal ? null : 'Restore' }),
    async run() {
      const revision = await edit.put(key, value, current?.mod_revision);
      if (!revision) throw new Error('the key has changed in the meantime');
      return `Restored as revision ${count(revision)}`;
    },
  };
}
