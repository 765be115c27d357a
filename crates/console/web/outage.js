// The notice above every page while the cluster, or the way to it, does not work.

import { timeWithAge } from './age.js';
import { redrawInASecond } from './clock.js';
import * as cluster from './cluster.js';
import * as connection from './connection.js';
import { h } from './dom.js';
import * as session from './session.js';
import { button } from './ui.js';

/** @typedef {{ name?: string, client_urls?: string[], status?: object }} Member */
/** @typedef {Error & { needsLogin?: boolean }} Cause */

/**
 * Returns what is wrong, or `null`.
 * @param {boolean} showsProblems Whether the page lists the problems of the cluster itself.
 */
export function outageNotice(showsProblems) {
  /** @type {{ failure: Cause | null, unavailable: Cause | null, unavailableUntil: number }} */
  const { failure, unavailable, unavailableUntil } = connection.state;
  if (cluster.isFromRemoved() && !(session.isFixed && failure)) return removedNotice();
  const cause = failure ?? cluster.obstacle();
  // The login form explains that.
  if (cause && !cause.needsLogin && !cluster.overview.failure) return noResponse(cause, Boolean(failure));
  if (cluster.hasNoLeader()) {
    // Failed requests have the same cause, so they get no banner of their own.
    if (showsProblems) return null;
    return h(
      'div',
      { class: 'connection', role: 'status' },
      h('strong', {}, 'The cluster has no leader'),
      `, as far as ${cluster.ownMember()?.name} knows. You see its state, which may be outdated. Changes are not possible. `,
      h('a', { href: '#/overview' }, 'What to do'),
    );
  }
  if (Date.now() >= unavailableUntil) return null;
  redrawInASecond();
  return h(
    'div',
    { class: 'connection', role: 'status' },
    h('strong', {}, 'The cluster cannot serve requests right now'),
    `: ${unavailable?.message}. Retrying…`,
  );
}

function removedNotice() {
  const next = session.isFixed ? 'Waiting for another endpoint of quoratectl…' : ['It no longer knows the state of the cluster.', otherMembers()];
  return h(
    'div',
    { class: 'notice warning', role: 'alert' },
    h('p', { class: 'notice-title' }, 'This member was removed from the cluster.'),
    h('p', { class: 'advice' }, next),
  );
}

/**
 * Returns a link to a page of the manual.
 * @param {string} page Such as `docs/recover/outage.md#no-quorum`.
 * @param {string} [base] The address of another member's console.
 */
export function manualLink(page, base = '') {
  return h('a', { href: base + page, target: '_blank' }, page);
}

/**
 * Returns the address of a member's console, if this page can link to it.
 * @param {Member} member
 */
export function consoleOf(member) {
  const url = !session.isFixed && member.client_urls?.find((url) => /^https?:/.test(url));
  return url ? `${url}/console/` : undefined;
}

/**
 * @param {Cause} cause
 * @param {boolean} isServerLost Whether the server of this page is the one that does not respond.
 */
function noResponse(cause, isServerLost) {
  const isToolLost = session.isFixed && isServerLost;
  const member = `${cluster.ownMember()?.name ?? 'The member'} is not responding`;
  const title = isToolLost ? 'quoratectl is not responding' : session.isFixed ? 'No endpoint is responding' : member;
  const { loadedAt } = cluster.overview;
  return h(
    'div',
    { class: 'notice critical', role: 'alert' },
    h('p', { class: 'notice-title' }, `${title}: ${cause.message}.`),
    h(
      'p',
      {},
      'The state of the cluster is unknown. ',
      // Screen readers would announce the notice again each second.
      loadedAt > 0 && h('span', { 'aria-hidden': 'true' }, `It was last read at ${timeWithAge(loadedAt)}. `),
      'The data below is out of date. Retrying…',
    ),
    isToolLost
      ? h('p', {}, 'If ', h('code', {}, 'quoratectl console'), ' has exited, restart it and open its new address.')
      : [
          h('p', {}, 'Members that this page cannot reach may still be working.', otherMembers()),
          h('p', {}, 'Safe: check the processes and their logs, and start members that have stopped.'),
          h('p', {}, 'Not safe yet: forcing a new cluster, a restore, or deleting data.'),
          h('p', { class: 'advice' }, 'See ', manualLink('docs/recover/outage.md#no-member-responds', otherConsoles()[0]?.address)),
        ],
    isServerLost && button('Retry now', connection.retry, undefined),
  );
}

/** Returns the consoles of the other members, beginning with those that have responded last time. */
function otherConsoles() {
  /** @type {Member[]} */
  const others = cluster.members().filter((/** @type {Member} */ member) => member !== cluster.ownMember() && consoleOf(member));
  others.sort((a, b) => Number(!a.status) - Number(!b.status));
  return others.map((member) => ({ name: member.name, address: consoleOf(member) }));
}

function otherMembers() {
  const links = otherConsoles().flatMap(({ name, address }) => [' ', h('a', { href: address + location.hash }, name)]);
  return links.length > 0 && [' Other members:', links];
}
