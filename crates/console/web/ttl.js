// Remaining times of leases. They are requested while they are visible, because clients renew their leases.

import * as api from './api.js';
import { redrawInASecond } from './clock.js';
import { h, redraw } from './dom.js';
import { duration, hex } from './format.js';
import * as session from './session.js';

const REFRESH_MS = 5000;
const KNOWN_MAX = 5000;

/** By ID: `{ granted, remaining, keys, at }`, with times in seconds; `remaining` is negative if the lease has ended. */
const known = new Map();
session.whenEnded(() => known.clear());

/** Returns whether a lease was found to have ended after this time. Its ID may have had an earlier lease. */
export function hasEnded(id, since) {
  const lease = known.get(id);
  return lease?.remaining < 0 && lease.at > since;
}

/** Returns what is known about a lease, and requests it if that is old. */
export function leaseTimes(id) {
  let lease = known.get(id);
  if (!lease) {
    if (known.size >= KNOWN_MAX) known.clear();
    lease = { granted: 0, remaining: null, keys: [], at: 0, isLoading: false };
    known.set(id, lease);
  }
  if (!lease.isLoading && Date.now() - lease.at > REFRESH_MS) request(id, lease);
  redrawInASecond();
  return lease;
}

async function request(id, lease) {
  lease.isLoading = true;
  try {
    const response = await api.once('lease/timetolive', { ID: id, keys: true }).catch((failure) => {
      // Without permission for all keys of the lease, only the times are visible.
      if (failure.code !== 7) throw failure;
      return api.once('lease/timetolive', { ID: id });
    });
    Object.assign(lease, {
      granted: Number(response.grantedTTL ?? 0),
      remaining: Number(response.TTL ?? 0),
      keys: response.keys ?? [],
    });
  } catch {
    lease.remaining = null;
  }
  lease.at = Date.now();
  lease.isLoading = false;
  redraw();
}

/** Returns the remaining seconds, counted down since the last response. */
export function remaining(lease) {
  if (lease.remaining === null || lease.remaining < 0) return lease.remaining;
  return Math.max(0, lease.remaining - (Date.now() - lease.at) / 1000);
}

export function countdown(id) {
  const lease = leaseTimes(id);
  const left = remaining(lease);
  if (left === null) return h('span', { class: 'muted' }, lease.at ? 'unknown' : '…');
  if (left < 0) return h('span', { class: 'muted' }, 'expired');
  return ttlView(left, lease.granted);
}

/** Returns the remaining seconds, with a bar that compares them with the granted TTL. */
export function ttlView(left, granted) {
  return h(
    'span',
    { class: 'countdown' },
    h('span', { class: 'nowrap' }, duration(Math.ceil(left))),
    h(
      'span',
      { class: 'meter calm', 'aria-hidden': 'true' },
      h('span', {
        class: 'meter-fill',
        style: { width: `${Math.min(100, (100 * left) / (granted || 1)).toFixed(1)}%` },
      }),
    ),
  );
}

export function leaseLink(id) {
  return h('a', { class: 'mono', href: `#/leases/${hex(id)}` }, hex(id));
}
