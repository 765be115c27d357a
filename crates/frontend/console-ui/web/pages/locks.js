// Locks and elections, with their holders and waiters.

import * as api from '../api.js';
import { plain } from '../bytes.js';
import { h, redraw } from '../dom.js';
import * as edit from '../edit.js';
import { count } from '../format.js';
import { reportFailure } from '../outcome.js';
import { resource } from '../resource.js';
import * as session from '../session.js';
import { countdown, leaseLink } from '../ttl.js';
import { announce, badge, button, bytesText, dialog, empty, keyLink, loaded } from '../ui.js';

const INTERVAL_MS = 3000;

let timer = null;
let releasing = null;

const locks = resource((signal) => api.read('console/locks', {}, signal));

async function refresh() {
  clearTimeout(timer);
  timer = null;
  await locks.reload();
  // Closed or refreshed meanwhile, or failed: then the user decides.
  if (timer === null && !locks.failure) timer = setTimeout(refresh, INTERVAL_MS);
}

export const locksPage = {
  open: refresh,
  close() {
    locks.close();
    clearTimeout(timer);
    timer = 0;
  },
  view: () => [
    h('h1', {}, 'Locks and elections'),
    loaded(locks, ({ locks: found = [], cursor, restricted }) => [
      found.length === 0 &&
        empty(
          'No locks or elections',
          'Locks of the services Lock and Election appear here, and those of etcd’s client libraries.',
        ),
      h('div', { class: 'locks' }, found.map(lock)),
      cursor && h('p', { class: 'muted' }, `Only the first ${count(found.length)} are shown.`),
      restricted && h('p', { class: 'muted small' }, 'Locks that you may not read are left out.'),
    ]),
    releasing && releaseDialog(),
  ],
};

function lock({ name, claims = [], count: total }) {
  const [holder, ...waiters] = claims;
  const isElection = claims.some((claim) => claim.value);
  const more = Number(total) - claims.length;
  return h(
    'section',
    { class: 'card lock', key: name },
    h('h2', { class: 'mono key' }, bytesText(name, 300)),
    h(
      'p',
      { class: 'muted' },
      isElection ? 'Election' : 'Lock',
      waiters.length > 0 && `, ${count(Number(total) - 1)} waiting`,
    ),
    h(
      'ol',
      { class: 'claims' },
      holder && claim(holder, h('span', { class: 'place' }, badge(isElection ? 'Leader' : 'Holder', 'accent')), true),
      waiters.map((waiter, i) => claim(waiter, h('span', { class: 'place' }, i + 2), false)),
    ),
    more > 0 && h('p', { class: 'muted small' }, `and ${count(more)} more`),
  );
}

function claim(item, place, isHolder) {
  return h(
    'li',
    { key: item.key },
    place,
    h(
      'span',
      { class: 'claim' },
      item.value
        ? h('span', { class: 'mono' }, bytesText(item.value, 200))
        : h('span', {}, 'Lease ', leaseLink(item.lease)),
      h(
        'span',
        { class: 'muted small' },
        'since revision ',
        h('a', { href: keyLink(item.key).props.href }, count(item.create_revision)),
      ),
    ),
    countdown(item.lease),
    session.state.isEditing &&
      button(
        isHolder ? 'Release' : 'Remove',
        () => {
          releasing = { item, isHolder };
          redraw();
        },
        { class: 'danger' },
      ),
  );
}

function releaseDialog() {
  const { item, isHolder } = releasing;
  const close = () => {
    releasing = null;
    redraw();
  };
  const release = async () => {
    close();
    try {
      const isDone = await edit.removeClaim(item.key, item.create_revision);
      announce(isDone ? 'Done' : 'Nothing was changed: this claim had already ended.', !isDone);
    } catch (failure) {
      reportFailure(failure, isHolder ? 'released' : 'removed', plain(item.key));
    }
    refresh();
  };
  const consequence = isHolder
    ? 'The next in the queue gets it at once. The program that has it now may not notice, and continue its work.'
    : 'The program that waits gets an error.';
  return dialog(
    isHolder ? 'Release it?' : 'Remove it from the queue?',
    close,
    h('p', { class: 'mono key' }, bytesText(item.key, 500)),
    h('p', {}, consequence),
    h('div', { class: 'actions' }, button(isHolder ? 'Release' : 'Remove', release, { class: 'danger primary' })),
  );
}
