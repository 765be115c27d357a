// Changes of keys. Every change is a transaction with the condition that the keys still have the displayed revisions.

import * as api from './api.js';
import { size } from './bytes.js';

// The server accepts 128 operations per transaction by default.
const BATCH = 100;
const BATCH_BYTES_MAX = 1_000_000;
// The server's default limits, and the bytes that a change needs besides its key and value.
const ATOMIC_CHANGES_MAX = 128;
const ATOMIC_BYTES_MAX = 1532 * 1024;
const FRAMING_BYTES = 56;

function unchanged(key, revision) {
  // A key that does not exist has the revision 0.
  return { key, target: 'MOD', result: 'EQUAL', mod_revision: String(revision ?? 0) };
}

/**
 * Writes a value, if the key still has the revision (0: does not exist). Returns the new revision, or `null` if the key
 * was changed.
 */
export async function put(key, value, revision) {
  const isNew = Number(revision ?? 0) === 0;
  const request = { key, value, ignore_lease: isNew ? undefined : true };
  const response = await api.write('kv/txn', {
    compare: [unchanged(key, revision)],
    success: [{ request_put: request }],
  });
  return response.succeeded ? response.header.revision : null;
}

/** Deletes a key, if it still has the revision. Returns whether it did. */
export async function remove(key, revision) {
  const response = await api.write('kv/txn', {
    compare: [unchanged(key, revision)],
    success: [{ request_delete_range: { key } }],
  });
  return Boolean(response.succeeded);
}

/**
 * Carries out many changes `{ key, revision, value }`; without value, the key is deleted. Leaves out keys that do not
 * have the revision any more. Calls `progress(done, skipped)` after each transaction. A failure has the `keys` of its
 * transaction.
 */
export async function changeAll(changes, progress) {
  let done = 0;
  let skipped = 0;
  for (const batch of batches(changes)) {
    let rest = batch;
    while (rest.length > 0) {
      const request = {
        compare: rest.map(({ key, revision }) => unchanged(key, revision)),
        success: rest.map(operation),
        failure: rest.map(({ key }) => ({ request_range: { key, keys_only: true } })),
      };
      const response = await api.write('kv/txn', request).catch((failure) => {
        throw Object.assign(failure, { keys: rest.length });
      });
      if (response.succeeded) {
        done += rest.length;
        break;
      }
      const found = (response.responses ?? []).map(({ response_range: range }) => range?.kvs?.[0]?.mod_revision ?? '0');
      const same = rest.filter((change, i) => found[i] === String(change.revision ?? 0));
      skipped += rest.length - same.length;
      // Not possible unless the response is incomplete. Without this, the loop would not end.
      if (same.length === rest.length) throw new Error('the transaction failed for an unknown reason');
      rest = same;
    }
    progress(done, skipped);
  }
  return { done, skipped };
}

/** Returns whether the server accepts the changes in one transaction. */
export function fitsOneTransaction(changes) {
  if (changes.length > ATOMIC_CHANGES_MAX) return false;
  const bytes = changes.reduce((sum, { key, value }) => sum + 2 * size(key) + size(value) + FRAMING_BYTES, 0);
  return changes.length <= 1 || bytes <= ATOMIC_BYTES_MAX;
}

/** Like `changeAll`, but carries out all changes or none. Returns whether it did. */
export async function changeAtomically(changes) {
  const compare = changes.map(({ key, revision }) => unchanged(key, revision));
  const response = await api.write('kv/txn', { compare, success: changes.map(operation) }).catch((failure) => {
    throw Object.assign(failure, { keys: changes.length });
  });
  return Boolean(response.succeeded);
}

function operation({ key, revision, value }) {
  if (value === undefined) return { request_delete_range: { key } };
  return { request_put: { key, value, ignore_lease: Number(revision ?? 0) === 0 ? undefined : true } };
}

function* batches(changes) {
  let batch = [];
  let bytes = 0;
  for (const change of changes) {
    const length = size(change.key) * 3 + size(change.value);
    if (batch.length > 0 && (batch.length === BATCH || bytes + length > BATCH_BYTES_MAX)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(change);
    bytes += length;
  }
  if (batch.length > 0) yield batch;
}
