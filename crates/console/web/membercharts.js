// Charts that compare the members, or show one of them: load, and the latencies of its disk and its network.

import { chart } from './chart.js';
import { h, redraw } from './dom.js';
import { measured } from './format.js';
import { button } from './ui.js';

/**
 * @typedef {{ time_ms: string, reads?: number, writes?: number, errors?: number, median_ms?: number,
 *   p99_ms?: number }} Load
 * @typedef {{ member: string, load: Load, fsync_mean_ms?: number, fsync_p99_ms?: number,
 *   round_trips?: { to: string, mean_ms?: number }[] }} MemberSample
 * @typedef {{ time: number, members: Map<string, MemberSample> }} Round
 * @typedef {{ id: string, name?: string }} Member
 * @typedef {{ name: string, member: string, value: (sample: MemberSample) => number | undefined, kind?: string }} Line
 * @typedef {[string, (value: number) => string, Line[]]} Chart
 */

const KEPT_MS = 60 * 60_000;
const KINDS = ['first', 'second', 'third', 'fourth', 'fifth'];

/** @type {Round[]} */
let rounds = [];
/** @type {string | null} */
let chosen = null;

/**
 * Keeps the samples in an overview.
 * @param {{ time_ms?: string, member_samples?: MemberSample[] }} overview
 */
export function keepMemberSamples(overview) {
  const now = Number(overview.time_ms);
  // A round can arrive twice.
  const byTime = new Map(rounds.map((round) => [round.time, round]));
  for (const sample of overview.member_samples ?? []) {
    const time = Number(sample.load.time_ms);
    const round = byTime.get(time) ?? { time, members: new Map() };
    round.members.set(sample.member, sample);
    byTime.set(time, round);
  }
  rounds = [...byTime.values()].filter(({ time }) => Math.abs(now - time) <= KEPT_MS).sort((a, b) => a.time - b.time);
}

/**
 * Returns the charts with the choice of a member.
 * @param {Member[]} members
 * @param {{ spanMax: number, marks: number[] }} options
 */
export function memberCharts(members, options) {
  const member = members.find(({ id }) => id === chosen);
  /** @type {(label: string, id: string | null) => unknown} */
  const choice = (label, id) => {
    const choose = () => {
      chosen = id;
      redraw();
    };
    return button(label, choose, { 'aria-pressed': id === (member?.id ?? null) });
  };
  /** @type {(description: Chart) => unknown} */
  const draw = ([title, format, lines]) => {
    const drawn = lines.map(({ name, member: id, value, kind }, index) => ({
      name,
      kind: kind ?? KINDS[index % KINDS.length],
      /** @type {(round: Round) => number | null} */
      value: (round) => {
        const sample = round.members.get(id);
        return (sample && value(sample)) ?? null;
      },
    }));
    return lines.length > 0 && chart(title, rounds, drawn, format, options);
  };
  return [
    h(
      'div',
      { class: 'page-head' },
      h('h2', {}, 'By member'),
      h(
        'div',
        { class: 'choice wrapped', role: 'group', 'aria-label': 'Member to chart' },
        choice('Compare', null),
        members.map((other) => choice(nameOf(other), other.id)),
      ),
    ),
    h('div', { class: 'charts' }, (member ? ofOne(member, members) : ofAll(members)).map(draw)),
  ];
}

/**
 * @param {Member[]} members
 * @returns {Chart[]}
 */
function ofAll(members) {
  /** @type {(value: Line['value']) => Line[]} */
  const each = (value) => members.map((member) => ({ name: nameOf(member), member: member.id, value }));
  /** @type {Line['value']} */
  const roundTrip = ({ round_trips: trips }) =>
    trips && trips.reduce((sum, trip) => sum + (trip.mean_ms ?? 0), 0) / trips.length;
  return [
    ['Mean fsync latency (ms)', milliseconds, each((sample) => sample.fsync_mean_ms)],
    ['Fsync latency, p99 (ms)', milliseconds, each((sample) => sample.fsync_p99_ms)],
    ['Mean round-trip time to peers (ms)', milliseconds, members.length > 1 ? each(roundTrip) : []],
    ['Reads and writes per second', measured, each(({ load }) => (load.reads ?? 0) + (load.writes ?? 0))],
    ['Errors per second', measured, each(({ load }) => load.errors ?? 0)],
    ['Request latency, p99 (ms)', milliseconds, each(({ load }) => load.p99_ms)],
  ];
}

/**
 * @param {Member} member
 * @param {Member[]} members
 * @returns {Chart[]}
 */
function ofOne(member, members) {
  /** @type {(name: string, value: Line['value'], kind?: string) => Line} */
  const line = (name, value, kind) => ({ name, member: member.id, value, kind });
  const name = nameOf(member);
  const fsyncs = [line('Mean', (sample) => sample.fsync_mean_ms), line('p99', (sample) => sample.fsync_p99_ms)];
  const roundTrips = members
    .filter((other) => other !== member)
    .map((other) =>
      line(`To ${nameOf(other)}`, (sample) => sample.round_trips?.find(({ to }) => to === other.id)?.mean_ms),
    );
  const rates = [
    line('Reads', ({ load }) => load.reads ?? 0),
    line('Writes', ({ load }) => load.writes ?? 0),
    line('Errors', ({ load }) => load.errors ?? 0, 'errors'),
  ];
  const latencies = [line('Median', ({ load }) => load.median_ms), line('p99', ({ load }) => load.p99_ms)];
  return [
    [`Fsync latency on ${name} (ms)`, milliseconds, fsyncs],
    [`Round trip from ${name} (ms)`, milliseconds, roundTrips],
    [`Requests per second to ${name}`, measured, rates],
    [`Latency of successful requests to ${name} (ms)`, milliseconds, latencies],
  ];
}

/** @param {Member} member */
function nameOf(member) {
  return member.name || 'not started';
}

/** @param {number} value */
function milliseconds(value) {
  return `${measured(value)} ms`;
}
