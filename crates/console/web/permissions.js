// Answers "may this user do this, and why?" by the rules of the server.

import { compare, fromBase64, prefixEnd } from './bytes.js';

export const ACTIONS = { READ: 'read', WRITE: 'write', DELETE: 'delete' };

/** Returns the range `[start, end)` of a permission, where an `end` of `null` means the last key. */
function rangeOf({ key = '', range_end: end = '' }) {
  if (end === '') return { start: key, end: after(key) };
  const bytes = fromBase64(end);
  return { start: key, end: bytes.length === 1 && bytes[0] === 0 ? null : end };
}

/** Returns the smallest key after this one. */
function after(key) {
  const bytes = fromBase64(key);
  return btoa(`${String.fromCharCode(...bytes)}\0`);
}

/** Returns whether a permission allows the action. A deletion is a write. */
function allows(permission, action) {
  // READ is the default, and therefore omitted.
  const type = permission.permType ?? 'READ';
  return type === 'READWRITE' || type === (action === 'READ' ? 'READ' : 'WRITE');
}

/**
 * Decides about a key, or all keys with a prefix. `roles` are `{ name, permissions }`. Returns `{ isAllowed, reasons
 * }`, where the reasons are `{ role, permission }` that together permit it, or those that permit a part of the range.
 */
export function decide({ roles, action, key, isPrefix }) {
  if (roles.some((role) => role.name === 'root')) {
    return { isAllowed: true, reasons: [{ role: 'root' }] };
  }
  // No key is empty: the first possible one is a zero byte.
  const wanted = isPrefix ? { start: key || 'AA==', end: prefixEnd(key) } : { start: key, end: after(key) };
  if (wanted.end === 'AA==') wanted.end = null;
  const granted = roles
    .flatMap((role) => role.permissions.map((permission) => ({ role: role.name, permission, ...rangeOf(permission) })))
    .filter(
      ({ permission, start, end }) =>
        allows(permission, action) &&
        (end === null || compare(end, wanted.start) > 0) &&
        (wanted.end === null || compare(start, wanted.end) < 0),
    )
    .sort((a, b) => compare(a.start, b.start));
  // Several permissions can cover a range together.
  let covered = wanted.start;
  const reasons = [];
  for (const grant of granted) {
    if (compare(grant.start, covered) > 0) break;
    if (grant.end !== null && compare(grant.end, covered) <= 0) continue;
    reasons.push(grant);
    covered = grant.end;
    if (covered === null || (wanted.end !== null && compare(covered, wanted.end) >= 0)) {
      return { isAllowed: true, reasons };
    }
  }
  return { isAllowed: false, reasons: granted };
}
