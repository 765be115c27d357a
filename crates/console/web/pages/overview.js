// State of the cluster: problems with advice, rates, and the members.

import { chart } from '../chart.js';
import * as cluster from '../cluster.js';
import { h, redraw } from '../dom.js';
import { bytes, count, duration, measured, percent } from '../format.js';
import { linksCard } from '../links.js';
import { memberCharts } from '../membercharts.js';
import { membersCard, rights } from '../members.js';
import { manualLink } from '../outage.js';
import * as session from '../session.js';
import { clientsCard, stateCard } from '../state.js';
import { badge, button, loaded, meter, table } from '../ui.js';
import { eventTable } from './events.js';
import { beginWithSpace } from './prefix.js';

const RATES = [
  { name: 'Reads', kind: 'first', value: (sample) => sample.reads },
  { name: 'Writes', kind: 'second', value: (sample) => sample.writes },
  { name: 'Errors', kind: 'errors', value: (sample) => sample.errors },
];
const LATENCIES = [
  { name: 'Median', kind: 'first', value: (sample) => sample.p50 },
  { name: 'p99', kind: 'second', value: (sample) => sample.p99 },
];
const MIB = 2 ** 20;
const STORE = [{ name: 'Largest', kind: 'first', value: (sample) => sample.store / MIB }];
const MEMORY = [{ name: 'Largest', kind: 'first', value: (sample) => sample.memory / MIB }];
const SPANS = [
  ['5 minutes', 5 * 60_000],
  ['1 hour', 60 * 60_000],
];
const EVENTS_SHOWN = 5;
/** A warning that repeats within this time continues an incident, which has one line on the charts. */
const REPEAT_MS = 5 * 60_000;
// Enough for any IPv4 address.
const URL_CHARS = 29;
// Columns of the members that the status in etcd's API fills.
const BASIC_COLUMNS = 5;

let spanMax = SPANS[1][1];

export const overviewPage = {
  open: rights.reload,
  close: rights.close,
  // The notice above the page has all that is still true.
  view: () => (cluster.isFromRemoved() ? h('h1', {}, 'Overview') : loaded(cluster.overview, overview)),
};

function overview(data) {
  const members = (data.members ?? []).toSorted((a, b) =>
    (a.name ?? '').localeCompare(b.name ?? '', 'en', { numeric: true }),
  );
  const leader = members.find((member) => member.id === data.leader);
  const voters = members.filter((member) => !member.is_learner);
  const running = voters.filter((member) => member.status);
  const samples = cluster.samples(spanMax);
  const marks = warningTimes(cluster.events());
  const lines = (title, series, format) => chart(title, samples, series, format, { spanMax, marks });
  const mebibytes = (value) => bytes(value * MIB);
  const versions = [...new Set(members.flatMap(({ status }) => status?.quorate_version ?? []))];
  const api = `API ${data.cluster_version || 'undecided'}`;
  const hasService = !cluster.hasNoService();
  const known = (number) => (Number(number) < 0 ? 'unknown' : count(number));
  return [
    h('div', { class: 'page-head' }, h('h1', {}, 'Overview'), hasService && spanChoice()),
    verdict(data.problems ?? [], members),
    h(
      'dl',
      { class: 'figures card' },
      figure('Leader', leader?.name ?? 'none'),
      figure('Voters responding', `${running.length} of ${voters.length}`, voters.some((member) => member.runs_etcd) && 'etcd not counted'),
      figure('Keys', known(data.keys)),
      figure('Revision', count(data.header?.revision)),
      figure('Leases', known(data.leases)),
      versions.length > 0 ? figure('Version', versions.join(', '), api) : figure('Version', api),
    ),
    hasService
      ? h(
          'div',
          { class: 'charts' },
          lines('Requests per second', RATES, measured),
          lines('Latency of successful requests (ms)', LATENCIES, (value) => `${measured(value)} ms`),
        )
      : h('p', { class: 'muted' }, 'Load, events, disks and backups are not checked: they need the console service.'),
    h(
      'section',
      { class: 'card' },
      h('h2', {}, 'Members'),
      table('Members', columns(data).slice(0, hasService ? undefined : BASIC_COLUMNS), members, (member) => member.id),
    ),
    session.state.isEditing && membersCard(members),
    hasService && [
      linksCard(members, data.health ?? []),
      h('div', { class: 'columns' }, stateCard(members, Number(data.time_ms)), clientsCard(members, data.auth_enabled)),
      h(
        'section',
        { class: 'card' },
        h('div', { class: 'page-head' }, h('h2', {}, 'Latest events'), h('a', { href: '#/events' }, 'All events')),
        eventTable(cluster.events().filter(({ kind }) => kind !== 'COMPACTION').slice(-EVENTS_SHOWN), data),
      ),
      memberCharts(members, { spanMax, marks }),
      h('div', { class: 'charts' }, lines('Store size (MiB)', STORE, mebibytes), lines('Memory (MiB)', MEMORY, mebibytes)),
      h('p', {}, h('a', { href: '#/keys/', onclick: beginWithSpace }, 'Which prefixes use the most space?')),
    ],
  ];
}

/**
 * Returns the times at which warnings began.
 * @param {import('./events.js').ClusterEvent[]} events
 */
function warningTimes(events) {
  /** @type {Map<string, number>} */
  const latest = new Map();
  return events.flatMap(({ time_ms: ms, member, description, is_warning: isWarning }) => {
    if (!isWarning) return [];
    const warning = `${member} ${description}`;
    const isNew = Number(ms) - (latest.get(warning) ?? 0) > REPEAT_MS;
    latest.set(warning, Number(ms));
    return isNew ? [Number(ms)] : [];
  });
}

function verdict(problems, members) {
  const isOld = Boolean(cluster.obstacle());
  if (problems.length > 0) {
    return h(
      'section',
      { 'aria-label': 'Problems', class: 'problems' },
      isOld && h('p', { class: 'muted' }, 'The last known problems:'),
      problems.map((item) => problem(item, members)),
    );
  }
  const subject = members.length === 1 ? 'The member is' : `All ${members.length} members are`;
  return !isOld && h('p', { class: 'notice good' }, `${subject} healthy, and there are no alarms.`);
}

function spanChoice() {
  const choice = ([label, span]) => {
    const choose = () => {
      spanMax = span;
      redraw();
    };
    return button(label, choose, { 'aria-pressed': span === spanMax });
  };
  return h('div', { class: 'choice', role: 'group', 'aria-label': 'Time range' }, SPANS.map(choice));
}

function figure(name, value, note) {
  return h('div', {}, h('dt', {}, name), h('dd', {}, value, note && h('span', { class: 'note' }, ` ${note}`)));
}

function problem({ severity, member, description, advice }, members) {
  const isCritical = severity === 'CRITICAL';
  const name = members.find(({ id }) => id === member)?.name;
  const isNamed = !name || description.includes(name);
  return h(
    'div',
    { class: `notice ${isCritical ? 'critical' : 'warning'}` },
    h('p', { class: 'notice-title' }, !isNamed && badge(name), !isNamed && ' ', description),
    advice?.split('\n').map((line) => h('p', { class: 'advice' }, withCode(line))),
  );
}

/** Returns the text with the parts in backticks as code. */
function withCode(text) {
  return text.split('`').map((part, i) => (i % 2 ? h('code', {}, part) : withLinks(part)));
}

/** Returns the text with links to the pages of the manual that it names. */
function withLinks(text) {
  const parts = text.split(/\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/);
  return parts.map((part, i) => (i % 2 ? manualLink(part) : part));
}

/**
 * Returns a URL on a line of its own. Only a long host name is wrapped.
 * @param {string} url
 */
function urlView(url) {
  const end = url.length > URL_CHARS ? url.lastIndexOf(':') : 0;
  return h('div', {}, url.slice(0, end), h('span', { class: 'nowrap' }, url.slice(end).slice(0, URL_CHARS)), url.slice(end + URL_CHARS));
}

function columns(data) {
  const known =
    (view) =>
    ({ status }) =>
      status ? view(status) : '–';
  const lacksLeader = ({ id }) =>
    data.health?.find(({ member }) => member === id)?.findings?.some(({ kind }) => kind === 'NO_LEADER');
  const share = (part, whole, label) => [bytes(part), Number(whole) > 0 && meter(Number(part), Number(whole), label)];
  return [
    {
      title: 'Member',
      cell: (member) => [
        h('strong', {}, member.name || 'not started'),
        ' ',
        member.id === data.leader && badge('Leader', 'accent'),
        member.is_learner && badge(cluster.replicaOf(member, data) ? 'Replica' : 'Learner'),
        lacksLeader(member) && badge('No leader', 'critical'),
        member.status && member.error && badge('Fault', 'critical'),
        !member.status && (member.runs_etcd ? badge('Runs etcd') : badge('No response', 'critical')),
      ],
    },
    {
      title: 'Addresses',
      cell: (member) => [
        h('div', { class: 'mono' }, (member.client_urls ?? []).map(urlView)),
        h('div', { class: 'mono muted', title: 'Peer URLs' }, (member.peer_urls ?? []).map(urlView)),
      ],
    },
    { title: 'Version', cell: known((status) => status.quorate_version || `API ${status.version}`) },
    {
      title: 'Lag',
      isNumber: true,
      cell: (member) => {
        const replica = cluster.replicaOf(member, data);
        const time = replica && h('div', { class: 'muted' }, `${count(Math.ceil((replica.lag_us ?? 0) / 1000))} ms`);
        return [known((status) => count(status.lag))(member), time];
      },
    },
    {
      title: 'Store',
      isNumber: true,
      cell: known((status) => share(status.db_bytes, status.db_quota_bytes, 'Quota used')),
    },
    {
      title: 'Disk',
      isNumber: true,
      cell: known(({ disk_free_bytes: free, disk_total_bytes: total }) =>
        Number(total) > 0
          ? [
              `${percent(total - (free ?? 0), total)} used`,
              meter(total - (free ?? 0), Number(total), 'Disk used'),
              h('div', { class: 'muted' }, `${bytes(free)} free`),
            ]
          : '–',
      ),
    },
    {
      title: 'Memory',
      isNumber: true,
      cell: known((status) => share(status.memory_bytes, status.memory_limit_bytes, 'Memory limit used')),
    },
    { title: 'Connections', isNumber: true, cell: known((status) => count(status.connections)) },
    { title: 'Uptime', isNumber: true, cell: known((status) => duration(Number(status.uptime_us) / 1e6)) },
  ];
}
