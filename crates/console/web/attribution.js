// Who owns a lease, and who made a change. Pages also work without these facts, which etcd and version 0.3 lack.

import * as api from './api.js';
import { encode } from './bytes.js';
import * as cluster from './cluster.js';
import { h } from './dom.js';
import { duration, hex, time } from './format.js';
import { countdown, ttlView } from './ttl.js';
import { bytesText } from './ui.js';

/**
 * @typedef {{ user?: string, certificate?: string, address?: string, library?: string, renewed?: boolean,
 *   age_ms?: string }} Owner
 * @typedef {{ id: string, granted_ttl?: string, remaining_ms?: string, owner?: Owner }} Lease
 * @typedef {{ key: string, value?: string, create_revision?: string, lease: Lease, created_ms?: string,
 *   held_since_ms?: string }} LeasedKey
 * @typedef {{ leases?: Lease[], keys?: LeasedKey[], missing_members?: string[], time_ms?: string }} Owners
 * @typedef {{ kind?: string, user?: string, time_ms?: string, error_ms?: string, change?: string,
 *   message?: string }} Author
 */

export function unknown() {
  return h('span', { class: 'muted' }, 'unknown');
}

/**
 * Returns a name that a client has chosen, with invisible characters escaped.
 * @param {string} text
 */
export function clientText(text) {
  return h('span', { class: 'key' }, bytesText(encode(text), 120));
}

/**
 * @param {{ leases?: string[], keys?: string[] }} request
 * @param {AbortSignal} signal
 * @returns {Promise<Owners>}
 */
export function loadOwners(request, signal) {
  return api.once('console/owners', request, signal).catch(() => ({}));
}

/**
 * Returns the author of each version, in order, or none at all.
 * @param {{ key: string, mod_revision?: string }[]} versions
 * @param {AbortSignal} signal
 * @returns {Promise<Author[]>}
 */
export async function loadAuthors(versions, signal) {
  const changes = versions.map(({ key, mod_revision: revision }) => ({ key, revision }));
  const response = await api.once('console/authors', { changes }, signal).catch(() => ({}));
  return response.authors ?? [];
}

/** @param {Owner} [owner] */
export function ownerView({ user, certificate, address, library } = {}) {
  const name = user || certificate;
  return h(
    'span',
    { class: 'owner' },
    h('span', {}, name && [h('b', {}, clientText(name)), ' '], address ? clientText(address) : !name && unknown()),
    library && h('span', { class: 'muted small' }, clientText(library)),
  );
}

/** @param {string} message Of a change. */
export function messageText(message) {
  return h('span', { class: 'key' }, bytesText(encode(message), 512));
}

/** @param {Author} [author] */
export function authorView({ kind, user, message } = {}) {
  const text = { WRITE: 'anonymous', LEASE_ENDED: 'lease expired or revoked' }[kind] ?? 'unknown user';
  const said = message && [': ', messageText(message)];
  return user ? h('span', { class: 'author' }, h('b', {}, clientText(user)), said) : h('span', { class: 'author muted' }, text, said);
}

/** @param {Author} change */
export function approximateTime({ time_ms: ms, error_ms: error }) {
  return Number(error ?? 0) < 2000 ? `about ${time(ms)}` : `${time(ms)} ± ${duration(Number(error) / 1000)}`;
}

/**
 * Returns a duration, or `null` if it is unknown. Both times are the member's, because the browser's clock may differ.
 * @param {string | undefined} since
 * @param {string | undefined} now
 */
export function elapsed(since, now) {
  return Number(since) > 0 ? duration((Number(now) - Number(since)) / 1000) : null;
}

/**
 * Returns the remaining TTL. It needs a request of its own only if the member did not include it.
 * @param {Lease} lease
 */
export function remainingView({ id, granted_ttl: granted, remaining_ms: remaining = '0' }) {
  return granted && Number(remaining) >= 0 ? ttlView(Number(remaining) / 1000, Number(granted)) : countdown(id);
}

/** @param {string} id */
export function memberName(id) {
  /** @type {{ id: string, name?: string }[]} */
  const members = cluster.members();
  return members.find((member) => member.id === id)?.name || hex(id);
}

/**
 * @param {string[] | undefined} ids Members that have not contributed to a response.
 * @param {string} consequence
 */
export function missingNote(ids, consequence = 'owners may be out of date') {
  const names = ids?.map(memberName);
  return names?.length > 0 && h('p', { class: 'muted small' }, `No data from ${names.join(', ')}, so ${consequence}.`);
}
