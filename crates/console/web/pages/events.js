// What happened in the cluster, newest first.

import * as cluster from '../cluster.js';
import { h, redraw } from '../dom.js';
import { hex, time } from '../format.js';
import { badge, empty, loaded, table } from '../ui.js';

/**
 * @typedef {{ time_ms: string, kind?: string, member?: string, member_name?: string, description: string,
 *   is_warning?: boolean }} ClusterEvent
 * @typedef {{ members?: { id: string, name?: string }[] }} Overview
 */

const NO_SERVICE = 'Events are only recorded by Quorate members with the console service enabled.';

let isWarningsOnly = false;

export const eventsPage = {
  open() {},
  close() {},
  view: () => loaded(cluster.overview, view),
};

/** @param {Overview} overview */
function view(overview) {
  /** @type {ClusterEvent[]} */
  const all = cluster.events();
  const events = all.filter((event) => event.is_warning || !isWarningsOnly);
  const toggle = () => {
    isWarningsOnly = !isWarningsOnly;
    redraw();
  };
  const checkbox = h('input', { type: 'checkbox', checked: isWarningsOnly, onchange: toggle });
  return [
    h('div', { class: 'page-head' }, h('h1', {}, 'Events'), h('label', { class: 'check' }, checkbox, 'Warnings only')),
    h(
      'section',
      { class: 'card', 'aria-label': 'Events' },
      events.length > 0
        ? eventTable(events, overview)
        : empty('No events', cluster.hasNoService() ? NO_SERVICE : 'A member keeps the latest events that it has seen.'),
    ),
  ];
}

/**
 * Returns a table of events, which are given oldest first.
 * @param {ClusterEvent[]} events
 * @param {Overview} overview
 */
export function eventTable(events, { members = [] }) {
  /** @type {{ title: string, cell: (event: ClusterEvent) => unknown }[]} */
  const columns = [
    { title: 'Time', cell: (event) => h('span', { class: 'nowrap' }, time(event.time_ms)) },
    {
      title: 'Kind',
      // The first value of an enumeration is omitted in JSON.
      cell: ({ kind = 'AVAILABILITY', is_warning: isWarning }) => [
        badge(String(kind).toLowerCase(), isWarning ? 'warning' : ''),
        isWarning && h('span', { class: 'visually-hidden' }, ' warning'),
      ],
    },
    {
      title: 'Member',
      cell: ({ member, member_name: name }) =>
        h('span', { class: 'nowrap' }, member ? members.find(({ id }) => id === member)?.name || name || hex(member) : 'all'),
    },
    { title: 'Event', cell: (event) => event.description },
  ];
  return table('Events', columns, events.toReversed(), undefined);
}
