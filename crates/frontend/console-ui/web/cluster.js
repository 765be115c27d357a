// State of the cluster, requested in intervals, and the request rates computed from it.

import * as api from './api.js';
import { resource } from './resource.js';

const FAST_MS = 2000;
const SLOW_MS = 10_000;
const SAMPLES_MAX = 150;
const WRITES = new Set(['Put', 'DeleteRange', 'Txn', 'Compact', 'LeaseGrant', 'LeaseRevoke']);
const READS = new Set(['Range', 'RangeStream']);

/** `data` is the latest response of `console/overview`. */
export const overview = resource(async (signal) => {
  const response = await api.read('console/overview', {}, signal);
  record(response);
  return response;
});

/**
 * Samples `{ time, reads, writes, p50, p99 }`: calls per second, and latencies in milliseconds, `null` without calls.
 */
export const samples = [];

let previous = new Map();
let timer = null;
let interval = SLOW_MS;

/** Starts the requests. They pause while the page is hidden. */
export function start() {
  document.addEventListener('visibilitychange', () => (document.hidden ? clearTimeout(timer) : poll()));
  poll();
}

/** Selects the interval: short for the page that shows rates, long for all others. */
export function setFast(isFast) {
  const wanted = isFast ? FAST_MS : SLOW_MS;
  if (wanted === interval) return;
  interval = wanted;
  if (isFast) poll();
}

async function poll() {
  clearTimeout(timer);
  const started = performance.now();
  await overview.reload();
  clearTimeout(timer);
  if (!document.hidden) timer = setTimeout(poll, Math.max(500, interval - (performance.now() - started)));
}

/** Returns whether the cluster has no leader, and so accepts no writes. */
export function hasNoLeader() {
  return Boolean(overview.data) && !Number(overview.data.leader);
}

/** Returns the member that served this page. */
export function ownMember() {
  const id = overview.data?.header?.member_id;
  return overview.data?.members?.find((member) => member.id === id);
}

function record(response) {
  const own = response.members?.find((member) => member.id === response.header?.member_id);
  api.setLocal(!Number(response.leader) || Boolean(own?.is_learner));
  const next = new Map();
  let [reads, writes] = [0, 0];
  const latencies = [];
  let isComplete = false;
  for (const member of response.members ?? []) {
    const { status } = member;
    if (!status) continue;
    next.set(member.id, status);
    const before = previous.get(member.id);
    const seconds = (Number(status.uptime_us) - Number(before?.uptime_us)) / 1e6;
    // Less than the time before: the member was restarted, and its counters began again.
    if (!(seconds > 0)) continue;
    isComplete = true;
    const known = new Map((before.calls ?? []).map((calls) => [calls.method, calls]));
    for (const calls of status.calls ?? []) {
      const isWrite = WRITES.has(calls.method);
      if (!isWrite && !READS.has(calls.method)) continue;
      const old = known.get(calls.method);
      const rate = (total(calls) - total(old)) / seconds;
      if (isWrite) writes += rate;
      else reads += rate;
      calls.latencies?.forEach((number, i) => {
        latencies[i] = (latencies[i] ?? 0) + Number(number) - Number(old?.latencies?.[i] ?? 0);
      });
    }
  }
  previous = next;
  if (!isComplete) return;
  samples.push({ time: Date.now(), reads, writes, p50: quantile(latencies, 0.5), p99: quantile(latencies, 0.99) });
  if (samples.length > SAMPLES_MAX) samples.shift();
}

function total(calls) {
  return Number(calls?.succeeded ?? 0) + Number(calls?.failed ?? 0);
}

/** Returns a quantile in milliseconds. Bucket `i` has the calls up to 2^i ms, and is assumed to be evenly filled. */
export function quantile(buckets, fraction) {
  const calls = buckets.reduce((sum, number) => sum + number, 0);
  if (calls <= 0) return null;
  let rest = fraction * calls;
  for (let i = 0; i < buckets.length; i++) {
    if (buckets[i] > 0 && rest <= buckets[i]) {
      const from = i === 0 ? 0 : 2 ** (i - 1);
      return from + (rest / buckets[i]) * (2 ** i - from);
    }
    rest -= buckets[i];
  }
  return 2 ** (buckets.length - 1);
}
