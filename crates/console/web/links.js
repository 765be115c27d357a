// The connections between the members, as each of them sees its own.

import { h } from './dom.js';
import { measured } from './format.js';
import { badge, table } from './ui.js';

/**
 * @typedef {{ to: string, is_connected?: boolean, is_broken?: boolean, round_trip_ms?: number }} Link
 * @typedef {{ id: string, name?: string, status?: { uptime_us?: string } }} Member
 */

/** Members check their links only every few seconds. The list of problems allows as much time. */
const STARTING_US = 20e6;

/** @param {Member} member */
function isStarting({ status }) {
  return Boolean(status) && Number(status.uptime_us) <= STARTING_US;
}

/**
 * @param {Member[]} members
 * @param {{ member: string, links?: Link[] }[]} health
 */
export function linksCard(members, health) {
  /** @type {(member: Member) => string} */
  const name = (member) => member.name || 'not started';
  /** @type {(to: Member) => (from: Member) => unknown} */
  const cell = (to) => (from) => {
    if (from === to) return '–';
    const link = health.find(({ member }) => member === from.id)?.links?.find((found) => found.to === to.id);
    if (!link) return h('span', { class: 'muted' }, 'unknown');
    if (!link.is_connected) return link.is_broken && !isStarting(from) && !isStarting(to) ? badge('Broken', 'critical') : 'connecting';
    return link.round_trip_ms ? `${measured(link.round_trip_ms)} ms` : 'connected';
  };
  const columns = [{ title: 'From', cell: name }, ...members.map((to) => ({ title: `To ${name(to)}`, cell: cell(to) }))];
  return (
    members.length > 1 &&
    h('section', { class: 'card' }, h('h2', {}, 'Peer links and round-trip times'), table('Links', columns, members))
  );
}
