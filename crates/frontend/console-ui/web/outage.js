// The notice above every page while the cluster, or the way to it, does not work.

import { timeWithAge } from './age.js';
import { redrawInASecond } from './clock.js';
import * as cluster from './cluster.js';
import * as connection from './connection.js';
import { h } from './dom.js';
import * as session from './session.js';
import { button } from './ui.js';

/** @typedef {{ name?: string, client_urls?: string[] }} Member */
/** @typedef {Error & { needsLogin?: boolean }} Cause */

/**
 * Returns what is wrong, or `null`.
 * @param {boolean} showsProblems Whether the page lists the problems of the cluster itself.
 */
export function outageNotice(showsProblems) {
  /** @type {{ failure: Cause | null, unavailable: Cause | null, unavailableUntil: number }} */
  const { failure, unavailable, unavailableUntil } = connection.state;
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
          h('p', {}, 'See docs/emergency.md#no-member-responds'),
        ],
    isServerLost && button('Retry now', connection.retry, undefined),
  );
}

/** Returns links to the consoles of the other members. */
function otherMembers() {
  /** @type {Member[]} */
  const members = session.isFixed ? [] : cluster.members();
  const links = members.flatMap((member) => {
    const url = member !== cluster.ownMember() && member.client_urls?.find((url) => /^https?:/.test(url));
    return url ? [' ', h('a', { href: `${url}/console/${location.hash}` }, member.name)] : [];
  });
  return links.length > 0 && [' Other members:', links];
}
