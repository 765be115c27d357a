// Cards of the overview: backup, certificates, migration, and the busiest clients.

import { h } from './dom.js';
import { count, duration, measured, time } from './format.js';
import { badge, table } from './ui.js';

/**
 * @typedef {{ uploading?: boolean, restorable_revision?: string, restorable_ms?: string, pending_seconds?: string,
 *   problem?: string }} Backup
 * @typedef {{ file: string, subject?: string, not_after_ms: string }} Certificate
 * @typedef {{ address?: string, calls_per_second?: number, connections?: string }} Client
 * @typedef {{ quorate_version?: string, backup?: Backup, certificates?: Certificate[], clients?: Client[] }} Status
 * @typedef {{ name?: string, runs_etcd?: boolean, status?: Status }} Member
 */

const CLIENTS_SHOWN = 5;

/**
 * Returns the card with the state of what protects the data.
 * @param {Member[]} members
 * @param {number} now Time of the member, in milliseconds.
 */
export function stateCard(members, now) {
  const etcd = members.filter((member) => member.runs_etcd).length;
  const rows = [
    ['Backup', backup(members)],
    ['Certificates', certificates(members, now)],
    etcd > 0 && ['Migration', `${members.length - etcd} of ${members.length} members run Quorate, the others etcd.`],
  ];
  return h(
    'section',
    { class: 'card' },
    h('h2', {}, 'State'),
    h(
      'dl',
      { class: 'state' },
      rows.map((row) => row && h('div', {}, h('dt', {}, row[0]), h('dd', {}, row[1]))),
    ),
  );
}

/** @param {Member[]} members */
function backup(members) {
  const backups = members.flatMap(({ name, status }) => (status?.backup ? [{ name, ...status.backup }] : []));
  if (backups.length === 0) {
    const isKnown = members.every(({ status, runs_etcd: runsEtcd }) => runsEtcd || !status || status.quorate_version);
    return isKnown ? 'Continuous backup is not enabled on any reachable member.' : 'Unknown: older members do not report it.';
  }
  const [newest] = backups.toSorted(
    (a, b) =>
      Number(b.restorable_revision ?? 0) - Number(a.restorable_revision ?? 0) ||
      Number(b.restorable_ms ?? 0) - Number(a.restorable_ms ?? 0),
  );
  const uploader = backups.find(({ uploading }) => uploading);
  const pending = Number(newest.pending_seconds ?? 0);
  return [
    backups.some(({ problem }) => problem) && [badge('Behind', 'warning'), ' '],
    newest.restorable_ms
      ? h('strong', {}, `Restorable up to ${time(newest.restorable_ms)}, revision ${count(newest.restorable_revision)}.`)
      : h('strong', {}, 'No member has confirmed a restorable backup.'),
    pending > 0 && ` The oldest missing write is ${duration(pending)} old.`,
    uploader ? ` ${uploader.name} is uploading.` : ' No reachable member is uploading.',
  ];
}

/**
 * @param {Member[]} members
 * @param {number} now
 */
function certificates(members, now) {
  const all = members.flatMap(({ name, status }) => (status?.certificates ?? []).map((one) => ({ name, ...one })));
  if (all.length === 0) return 'No member reports any.';
  const [first] = all.toSorted((a, b) => Number(a.not_after_ms) - Number(b.not_after_ms));
  const seconds = (Number(first.not_after_ms) - now) / 1000;
  return [
    h('strong', {}, seconds > 0 ? `The next one expires in ${duration(seconds)}` : 'One has expired'),
    `: ${first.subject ?? ''} in `,
    h('span', { class: 'mono key' }, first.file),
    ` on ${first.name}.`,
  ];
}

/**
 * Returns the card with the addresses that make the most calls.
 * @param {Member[]} members
 * @param {boolean} hasUsers Whether authentication is enabled.
 */
export function clientsCard(members, hasUsers) {
  /** @type {Map<string, { address: string, calls: number, connections: number }>} */
  const sums = new Map();
  for (const client of members.flatMap(({ status }) => status?.clients ?? [])) {
    const address = client.address || 'Unix socket';
    const sum = sums.get(address) ?? { address, calls: 0, connections: 0 };
    sum.calls += client.calls_per_second ?? 0;
    sum.connections += Number(client.connections ?? 0);
    sums.set(address, sum);
  }
  const rows = [...sums.values()].sort((a, b) => b.calls - a.calls).slice(0, CLIENTS_SHOWN);
  /** @type {{ title: string, isNumber?: boolean, cell: (row: (typeof rows)[number]) => unknown }[]} */
  const columns = [
    { title: 'Address', cell: ({ address }) => h('span', { class: 'mono' }, address) },
    { title: 'Requests per second', isNumber: true, cell: ({ calls }) => measured(calls) },
    { title: 'Connections', isNumber: true, cell: ({ connections }) => count(connections) },
  ];
  return h(
    'section',
    { class: 'card' },
    h('div', { class: 'page-head' }, h('h2', {}, 'Busiest clients'), h('a', { href: '#/load' }, 'By user and prefix')),
    rows.length > 0
      ? table('Busiest clients', columns, rows, undefined)
      : h('p', { class: 'muted' }, hasUsers ? 'Clients active in the last ten seconds are listed here for root only.' : 'None in the last ten seconds.'),
  );
}
