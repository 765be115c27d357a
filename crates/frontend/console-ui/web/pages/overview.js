// State of the cluster: problems with advice, rates, and the members.

import { chart } from '../chart.js';
import * as cluster from '../cluster.js';
import { h } from '../dom.js';
import { bytes, count, duration, measured, percent } from '../format.js';
import { badge, loaded, meter, table } from '../ui.js';

const RATES = [
  { name: 'Reads', kind: 'first', value: (sample) => sample.reads },
  { name: 'Writes', kind: 'second', value: (sample) => sample.writes },
];
const LATENCIES = [
  { name: 'Median', kind: 'first', value: (sample) => sample.p50 },
  { name: '99 %', kind: 'second', value: (sample) => sample.p99 },
];

export const overviewPage = {
  open() {},
  close() {},
  view: () => loaded(cluster.overview, overview),
};

function overview(data) {
  const members = (data.members ?? []).toSorted((a, b) =>
    (a.name ?? '').localeCompare(b.name ?? '', 'en', { numeric: true }),
  );
  const leader = members.find((member) => member.id === data.leader);
  const voters = members.filter((member) => !member.is_learner);
  const running = voters.filter((member) => member.status);
  return [
    h('h1', {}, 'Overview'),
    (data.problems ?? []).length > 0
      ? h(
          'section',
          { 'aria-label': 'Problems', class: 'problems' },
          data.problems.map((item) => problem(item, members)),
        )
      : h(
          'p',
          { class: 'notice good' },
          members.length === 1
            ? 'The member is healthy, and there are no alarms.'
            : `All ${members.length} members are healthy, and there are no alarms.`,
        ),
    h(
      'dl',
      { class: 'figures card' },
      figure('Leader', leader?.name ?? 'none'),
      figure('Voters running', `${running.length} of ${voters.length}`),
      figure('Keys', count(data.keys)),
      figure('Revision', count(data.header?.revision)),
      figure('Leases', count(data.leases)),
      figure('Version', data.cluster_version || 'undecided'),
    ),
    h(
      'div',
      { class: 'charts' },
      chart('Requests per second', cluster.samples, RATES, measured),
      chart('Latency in milliseconds', cluster.samples, LATENCIES, (value) => `${measured(value)} ms`),
    ),
    h(
      'section',
      { class: 'card' },
      h('h2', {}, 'Members'),
      table('Members', columns(data), members, (member) => member.id),
    ),
  ];
}

function figure(name, value) {
  return h('div', {}, h('dt', {}, name), h('dd', {}, value));
}

function problem({ severity, member, description, advice }, members) {
  const isCritical = severity === 'CRITICAL';
  const name = members.find(({ id }) => id === member)?.name;
  const isNamed = !name || description.includes(name);
  return h(
    'div',
    { class: `notice ${isCritical ? 'critical' : 'warning'}` },
    h('p', { class: 'notice-title' }, !isNamed && badge(name), !isNamed && ' ', description),
    advice && h('p', { class: 'advice' }, withCode(advice)),
  );
}

/** Returns the text with the parts in backticks as code. */
function withCode(text) {
  return text.split('`').map((part, i) => (i % 2 ? h('code', {}, part) : part));
}

function columns(data) {
  const known =
    (view) =>
    ({ status }) =>
      status ? view(status) : '–';
  const share = (part, whole, label) => [bytes(part), Number(whole) > 0 && meter(Number(part), Number(whole), label)];
  return [
    {
      title: 'Member',
      cell: (member) => [
        h('strong', {}, member.name || 'not started'),
        ' ',
        member.id === data.leader && badge('Leader', 'accent'),
        member.is_learner && badge('Learner'),
        !member.status && badge('No response', 'critical'),
      ],
    },
    { title: 'Version', cell: known((status) => status.version) },
    { title: 'Lag', isNumber: true, cell: known((status) => count(status.lag)) },
    {
      title: 'Store',
      isNumber: true,
      cell: known((status) => share(status.db_bytes, status.db_quota_bytes, 'Part of the quota')),
    },
    {
      title: 'Disk free',
      isNumber: true,
      cell: known(({ disk_free_bytes: free, disk_total_bytes: total }) =>
        Number(total) > 0
          ? [bytes(free), meter(total - (free ?? 0), Number(total), `Disk used, ${percent(free, total)} free`)]
          : '–',
      ),
    },
    {
      title: 'Memory',
      isNumber: true,
      cell: known((status) => share(status.memory_bytes, status.memory_limit_bytes, 'Part of the limit')),
    },
    { title: 'Connections', isNumber: true, cell: known((status) => count(status.connections)) },
    { title: 'Running for', isNumber: true, cell: known((status) => duration(Number(status.uptime_us) / 1e6)) },
  ];
}
