// State of the cluster, requested in intervals, and the request rates computed from it.

import * as api from './api.js';
import { redraw } from './dom.js';
import { keepMemberSamples } from './membercharts.js';
import { resource } from './resource.js';
import * as session from './session.js';

const FAST_MS = 2000;
const SLOW_MS = 10_000;
/** Time for a response, after which the overview counts as old although its request has not failed yet. */
const RESPONSE_MS = 5000;
const RESUME_MS = 1500;
const LIVE_MS = 5 * 60_000;
const KEPT_MS = 60 * 60_000;
const WRITES = new Set(['Put', 'DeleteRange', 'Txn', 'Compaction', 'LeaseGrant', 'LeaseRevoke']);
const READS = new Set(['Range']);

/** `data` is the latest response of `console/overview`. */
export const overview = resource(async (signal) => {
  const request = { with_timeline: interval === FAST_MS, samples_after_ms: String(recorded.at(-1)?.time ?? 0) };
  const response = await api.read('console/overview', request, signal);
  record(response);
  // The first problem of each cause quotes its other symptoms.
  const said = new Set();
  response.problems = response.problems?.filter(({ description, advice = '' }) => {
    const isNew = !said.has(description);
    for (const line of [description, ...advice.split('\n')]) said.add(line);
    return isNew;
  });
  oldAt = Date.now() + interval + RESPONSE_MS;
  clearTimeout(oldTimer);
  oldTimer = setTimeout(redraw, interval + RESPONSE_MS + 50);
  if (request.with_timeline) keepTimeline(response);
  return response;
});

// Samples are `{ time, reads, writes, errors, p50, p99, store, memory }`: successful and failed calls per second,
// latencies of the successful ones in milliseconds (`null` without any), and the largest sizes of any member.

/** The samples that the member has recorded. */
let recorded = [];
/** The samples of this page since its last pause, which are finer. */
let live = [];
let latestEvents = [];

/** Returns the samples for a chart of the last `span` milliseconds, oldest first. */
export function samples(span) {
  const isFine = span <= LIVE_MS && live.length > 0;
  const from = isFine ? live[0].time : (recorded.at(-1)?.time ?? 0) + 1;
  return [...recorded.filter(({ time }) => time < from), ...live.filter(({ time }) => time >= from)];
}

/** Returns the events of the cluster, oldest first. */
export function events() {
  return latestEvents;
}

function keepTimeline(response) {
  latestEvents = response.events ?? [];
  keepMemberSamples(response);
  const next = (response.samples ?? []).map((sample) => ({
    time: Number(sample.time_ms),
    reads: sample.reads ?? 0,
    writes: sample.writes ?? 0,
    errors: sample.errors ?? 0,
    p50: sample.median_ms ?? null,
    p99: sample.p99_ms ?? null,
    store: Number(sample.db_bytes ?? 0),
    memory: Number(sample.memory_bytes ?? 0),
  }));
  const now = Number(response.time_ms);
  recorded = [...recorded, ...next].filter(({ time }) => time >= now - KEPT_MS && time <= now);
}

let previous = new Map();
let recordedAt = 0;
let timer = null;
let interval = SLOW_MS;
let oldAt = Infinity;
let oldTimer = null;

/** Starts the requests. They pause while the page is hidden. */
export function start() {
  session.whenEnded(() => {
    overview.close();
    latestEvents = [];
    oldAt = Infinity;
  });
  session.whenBegun(poll);
  // Another request has failed, so the verdict must not wait for its interval.
  addEventListener('outage', () => {
    if (overview.isLoading || document.hidden || Date.now() - overview.loadedAt < FAST_MS) return;
    poll();
  });
  document.addEventListener('visibilitychange', () => {
    if (document.hidden) return clearTimeout(timer);
    // The pause is not an outage. The page shows the time of its data until the response arrives.
    if (!overview.isLoading) oldAt = Math.max(oldAt, Date.now() + RESUME_MS);
    setTimeout(redraw, RESUME_MS + 50);
    poll();
  });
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
  if (session.state.rejection) return;
  const started = performance.now();
  await overview.reload();
  clearTimeout(timer);
  if (!document.hidden) timer = setTimeout(poll, Math.max(500, interval - (performance.now() - started)));
}

/** Requests the overview now. */
export function refresh() {
  poll();
}

/** Returns why the overview could not be refreshed, or `null` if it is up to date. Without it, nothing is known. */
export function obstacle() {
  const late = Date.now() > oldAt ? new Error('the request is overdue') : null;
  return overview.failure ?? overview.obstacle ?? late;
}

/** Returns the members of the latest overview. */
export function members() {
  return overview.data?.members ?? [];
}

/** Returns the ID of the leader in the latest overview. */
export function leader() {
  return overview.data?.leader;
}

/** Returns whether the cluster has no leader, and so accepts no writes. */
export function hasNoLeader() {
  return Boolean(overview.data) && !Number(overview.data.leader);
}

/** Returns whether the cluster lacks the console service, so that `quoratectl console` replaces a part of it. */
export function hasNoService() {
  return Boolean(overview.data) && !overview.data.members?.some(({ status }) => status?.uptime_us);
}

/** Returns the state of a member as a replica, or `undefined` if it is not known to be one. */
export function replicaOf(member, data = overview.data) {
  return data?.replicas?.find((replica) => replica.member === member.id);
}

/** Returns the member that served this page. */
export function ownMember() {
  const id = overview.data?.header?.member_id;
  return overview.data?.members?.find((member) => member.id === id);
}

/** @type {string | undefined} The member that this page has removed last. */
let removed;

/**
 * Notes the removal of a member, which may stop before it reports that.
 * @param {string} id
 */
export function noteRemoval(id) {
  removed = id;
}

/** Returns whether the latest overview comes from a member that was removed, and so says nothing about the cluster. */
export function isFromRemoved() {
  const id = overview.data?.header?.member_id;
  return Boolean(id) && members().length > 0 && (id === removed || !ownMember());
}

function record(response) {
  const own = response.members?.find((member) => member.id === response.header?.member_id);
  api.setLocal(!Number(response.leader) || Boolean(own?.is_learner && !replicaOf(own, response)));
  const next = new Map();
  const time = Number(response.time_ms ?? Date.now());
  const sample = { time, reads: 0, writes: 0, errors: 0, store: 0, memory: 0 };
  const latencies = [];
  let isComplete = false;
  for (const member of response.members ?? []) {
    const { status } = member;
    if (!status) continue;
    next.set(member.id, status);
    sample.store = Math.max(sample.store, Number(status.db_bytes ?? 0));
    sample.memory = Math.max(sample.memory, Number(status.memory_bytes ?? 0));
    const before = previous.get(member.id);
    const seconds = (Number(status.uptime_us) - Number(before?.uptime_us)) / 1e6;
    // Less than the time before: the member was restarted, and its counters began again.
    if (!(seconds > 0)) continue;
    isComplete = true;
    const known = new Map((before.calls ?? []).map((calls) => [calls.method, calls]));
    for (const calls of status.calls ?? []) {
      const old = known.get(calls.method);
      const rate = (name) => (Number(calls[name] ?? 0) - Number(old?.[name] ?? 0)) / seconds;
      sample.errors += rate('failed');
      const isWrite = WRITES.has(calls.method);
      if (!isWrite && !READS.has(calls.method)) continue;
      sample[isWrite ? 'writes' : 'reads'] += rate('succeeded');
      calls.latencies?.forEach((_, i) => {
        latencies[i] = (latencies[i] ?? 0) + succeeded(calls, i) - succeeded(old, i);
      });
    }
  }
  previous = next;
  // After a pause, the member's samples are better than one average.
  const isContinued = time - recordedAt < SLOW_MS && time > recordedAt;
  recordedAt = time;
  live = isContinued ? live.filter((old) => old.time >= time - LIVE_MS) : [];
  if (isComplete && isContinued) live.push({ ...sample, p50: quantile(latencies, 0.5), p99: quantile(latencies, 0.99) });
}

/** Returns the number of successful calls in a bucket of latencies. */
function succeeded(calls, i) {
  return Number(calls?.latencies?.[i] ?? 0) - Number(calls?.failed_latencies?.[i] ?? 0);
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
