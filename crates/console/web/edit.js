// Changes of keys. Every change is a transaction with the condition that the keys still have the displayed revisions.

import * as api from './api.js';
import { size } from './bytes.js';
import { Code } from './failure.js';

// The size of the first transaction. It is halved until the member accepts it.
const BATCH = 100;
const BATCH_BYTES_MAX = 512 * 1024;

/** @typedef {{ key: string, revision: string, value?: string }} Write Without a value, the key is deleted. */

/** @param {object} request */
function transact(request) {
  return api.write('kv/txn', request, undefined).catch((failure) => {
    // The condition counts as a read, which surprises a user who may only write.
    if (failure.isDenied) failure.message += '. The console needs both read and write permission';
    throw failure;
  });
}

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
  const response = await transact({
    compare: [unchanged(key, revision)],
    success: [{ request_put: request }],
  });
  return response.succeeded ? response.header.revision : null;
}

/** Deletes a key, if it still has the revision. Returns whether it did. */
export async function remove(key, revision) {
  const response = await transact({
    compare: [unchanged(key, revision)],
    success: [{ request_delete_range: { key } }],
  });
  return Boolean(response.succeeded);
}

/**
 * Carries out many writes as one change, in several transactions. Leaves out keys that do not have their revision any more.
 * A failure has the number of `keys` in its transaction.
 * @param {Write[]} writes
 * @param {(done: number, skipped: number) => void} progress Called at the start, and after each transaction.
 * @param {string[]} revisions Receives the revision of each transaction.
 * @param {AbortSignal} stop Prevents further transactions. The running one is not aborted, so that its outcome is known.
 */
export async function changeAll(writes, progress, revisions, stop) {
  let [done, skipped, limit] = [0, 0, BATCH];
  /** @param {Write[]} batch */
  async function send(batch) {
    const request = {
      compare: [...batch.map(({ key, revision }) => unchanged(key, revision)), tag(batch[0], revisions[0] ?? '0')],
      success: batch.map(operation),
      failure: batch.map(({ key }) => ({ request_range: { key, keys_only: true } })),
    };
    let response;
    try {
      response = await transact(request);
    } catch (failure) {
      // Too many operations, or too many bytes.
      if (failure.code !== Code.invalidArgument || batch.length === 1) throw Object.assign(failure, { keys: batch.length });
      limit = Math.min(limit, Math.ceil(batch.length / 2));
      return sendAll(batch);
    }
    if (response.succeeded) {
      revisions.push(response.header.revision);
      done += batch.length;
      return progress(done, skipped);
    }
    /** @type {{ response_range?: { kvs?: { mod_revision: string }[] } }[]} */
    const ranges = response.responses ?? [];
    const same = batch.filter(({ revision }, i) => (ranges[i]?.response_range?.kvs?.[0]?.mod_revision ?? '0') === revision);
    // Not possible unless the response is incomplete. Without this, the attempts would not end.
    if (same.length === batch.length) throw new Error('the transaction failed for an unknown reason');
    skipped += batch.length - same.length;
    progress(done, skipped);
    return sendAll(same);
  }
  /** @type {(all: Write[]) => Promise<void>} */
  const sendAll = async (all) => {
    for (let start = 0; start < all.length && !stop.aborted; ) {
      const batch = firstBatch(all.slice(start, start + limit));
      start += batch.length;
      await send(batch);
    }
  };
  progress(done, skipped);
  await sendAll(writes);
}

/**
 * Like `changeAll`, but carries out all writes or none. Returns their revision, or `null` if a key has changed.
 * @param {Write[]} writes
 * @returns {Promise<string | null>}
 */
export async function changeAtomically(writes) {
  const compare = writes.map(({ key, revision }) => unchanged(key, revision));
  const response = await transact({ compare, success: writes.map(operation) }).catch((failure) => {
    throw Object.assign(failure, { keys: writes.length });
  });
  return response.succeeded ? response.header.revision : null;
}

/**
 * Returns the condition by which the cluster knows that transactions are one change. It holds whenever the write's own
 * condition does. The format is that of `ChangeTag` in the crate `model`.
 * @param {Write} write
 * @param {string} first The revision of the first transaction, or 0.
 */
function tag({ key, revision }, first) {
  const number = new DataView(new ArrayBuffer(8));
  number.setBigInt64(0, BigInt(first));
  const value = btoa(`quorate.change:${String.fromCharCode(...new Uint8Array(number.buffer))}`);
  return { key, target: 'MOD', result: revision === '0' ? 'EQUAL' : 'GREATER', value };
}

/** @param {Write} write */
function operation({ key, value }) {
  return value === undefined ? { request_delete_range: { key } } : { request_put: { key, value } };
}

/** @param {Write[]} writes */
function firstBatch(writes) {
  let bytes = 0;
  const end = writes.findIndex(({ key, value }) => (bytes += 3 * size(key) + size(value)) > BATCH_BYTES_MAX);
  return end < 0 ? writes : writes.slice(0, Math.max(1, end));
}
