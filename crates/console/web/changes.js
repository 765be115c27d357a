// Lists of changes: the history of keys, and the differences between two revisions. The values of a change are loaded
// when it is opened, because they can be large.

import { ageView } from './age.js';
import * as api from './api.js';
import { approximateTime, authorView, loadAuthors, messageText } from './attribution.js';
import { decode } from './bytes.js';
import { h, redraw } from './dom.js';
import { count } from './format.js';
import { diffView } from './linediff.js';
import { leaseLink } from './ttl.js';
import { badge, button, bytesText, empty, failureView, keyLink } from './ui.js';
import { isBinary, valueView, versionView } from './value.js';

const PART = 50;

/**
 * Returns a list that is loaded from the stream at `path`. `showsKeys` is whether it has changes of several keys.
 * `compared` has the two revisions of a comparison, and `actions(change, value)` returns the buttons of an opened
 * change. A deletion has no value.
 */
export function changeList(path, request, { showsKeys, compared, actions, nothing }) {
  const changes = [];
  /** Approximate times, by revision. */
  const times = new Map();
  /** By change. */
  const authors = new Map();
  let cursor;
  let loadedAt = 0;
  let failure = null;
  let isLoading = false;
  let compacted = '0';
  let isRestricted = false;
  /** The values of opened changes: `{ before, after, failure, view }`. */
  const opened = new Map();
  const controller = new AbortController();
  // Between two revisions, a key can be deleted and created again, so its version number tells nothing.
  const isCreation = ({ event }) => event.type !== 'DELETE' && (compared ? !event.prev_kv : event.kv.version === '1');

  async function more() {
    isLoading = true;
    failure = null;
    redraw();
    try {
      let next = '';
      const body = { ...request, limit: PART, keys_only: true, cursor };
      await api.stream(path, body, controller.signal, (response) => {
        loadedAt ||= Date.now();
        changes.push(...(response.changes ?? []));
        if (response.changes) attribute(response.changes);
        for (const known of response.times ?? []) times.set(known.revision, known);
        next = response.cursor ?? '';
        compacted = response.compact_revision ?? compacted;
        isRestricted ||= response.restricted;
        redraw();
      });
      cursor = next;
    } catch (error) {
      if (controller.signal.aborted) return;
      failure = error;
      if (error.isCompacted) cursor = undefined;
    }
    isLoading = false;
    redraw();
  }

  async function attribute(part) {
    // In a comparison, a deleted key has no revision.
    const dated = part.filter(({ event }) => event.kv.mod_revision);
    const found = await loadAuthors(dated.map(({ event }) => event.kv), controller.signal);
    dated.forEach((change, i) => authors.set(change, found[i] ?? {}));
    redraw();
  }

  async function toggle(change) {
    if (opened.delete(change)) {
      redraw();
      return;
    }
    const values = { before: null, after: null, failure: null, view: null };
    opened.set(change, values);
    redraw();
    const { key } = change.event.kv;
    const [from, to] = compared ?? ofHistory(change);
    const load = (revision) => api.read('console/value', { key, revision }, controller.signal);
    try {
      const isDeletion = change.event.type === 'DELETE';
      values.after = isDeletion ? {} : await load(to).catch((error) => loadSurvivor(change.event.kv, error));
      values.before = isCreation(change)
        ? {}
        : await load(from).catch((error) => {
            if (error.isCompacted) return { isCompacted: true };
            throw error;
          });
      values.view = [comparison(values), values.after.kv?.value && versionView(values.after)];
    } catch (error) {
      values.failure = error;
    }
    redraw();
  }

  /** A compaction keeps the version that was current at its revision, but only later revisions can still read it. */
  async function loadSurvivor({ key, mod_revision: written }, error) {
    if (!error.isCompacted) throw error;
    // The compaction can be newer than the list.
    let revision;
    const body = { key, max_revision: written, limit: 1, keys_only: true };
    await api.stream('console/history', body, controller.signal, (response) => (revision = response.compact_revision));
    const response = await api.read('console/value', { key, revision }, controller.signal);
    if (response.kv?.mod_revision !== written) throw error;
    return response;
  }

  function row(change, i) {
    const { kv, type } = change.event;
    const values = opened.get(change);
    const author = authors.get(change);
    const when = author?.time_ms ? author : times.get(kv.mod_revision);
    const kind = type === 'DELETE' ? 'deleted' : isCreation(change) ? 'created' : 'changed';
    const previous = authors.get(changes[i - 1]);
    const isContinued = previous?.message === author?.message && previous?.change === author?.change;
    return h(
      'li',
      { key: `${kv.mod_revision}/${kv.key}/${i}`, class: 'change' },
      h(
        'button',
        { type: 'button', class: 'change-head', 'aria-expanded': Boolean(values), onclick: () => toggle(change) },
        h('span', { class: 'revision' }, kv.mod_revision && count(kv.mod_revision)),
        badge(kind, { deleted: 'critical', created: 'good', changed: '' }[kind]),
        showsKeys
          ? h('span', { class: 'change-key' }, bytesText(kv.key, 300))
          : kv.version && h('span', { class: 'muted' }, `version ${count(kv.version)}`),
        author && authorView({ ...author, message: '' }),
        when && h('span', { class: 'muted change-time' }, approximateTime(when)),
      ),
      author?.message && (values || !isContinued) && h('p', { class: 'change-message muted' }, messageText(author.message)),
      values &&
        h(
          'div',
          { class: 'change-body' },
          values.failure ? failureView(values.failure) : (values.view ?? h('p', { class: 'loading' }, 'Loading…')),
          showsKeys && h('p', {}, 'Open ', keyLink(kv.key)),
          kv.lease && h('p', {}, 'Lease ', leaseLink(kv.lease)),
          values.after && actions?.(change, values.after.kv && (values.after.kv.value ?? '')),
        ),
    );
  }

  more();
  return {
    close: () => controller.abort(),
    hasOpened: () => opened.size > 0,
    view() {
      if (changes.length === 0 && isLoading) return h('p', { class: 'loading' }, 'Loading…');
      return [
        changes.length === 0 && !failure && empty(...nothing),
        h('ol', { class: 'changes' }, changes.map(row)),
        failure && failureView(failure, more),
        cursor && !failure && button(isLoading ? 'Loading…' : 'Show more', more, { disabled: isLoading }),
        !cursor &&
          Number(compacted) > 0 &&
          changes.length > 0 &&
          h(
            'p',
            { class: 'muted small' },
            `Older changes may be missing: revisions before ${count(compacted)} were compacted.`,
          ),
        isRestricted && h('p', { class: 'muted small' }, 'Only keys that you can read are shown.'),
        // The panel of a single key shows its own age.
        showsKeys && ageView(loadedAt),
      ];
    },
  };
}

function ofHistory({ event }) {
  const revision = BigInt(event.kv.mod_revision);
  return [String(revision - 1n), String(revision)];
}

function comparison({ before, after }) {
  if (before.isCompacted) {
    return [
      h('p', { class: 'muted' }, 'The previous value has been compacted. The value after the change:'),
      after.kv && valueView(after.kv.value, after.decoded, false, null),
    ];
  }
  const hasBytes = ({ kv, decoded }) => kv?.value && isBinary(decoded);
  if (hasBytes(before) || hasBytes(after)) {
    const isSame = (before.kv?.value ?? '') === (after.kv?.value ?? '');
    return h('p', { class: 'muted' }, isSame ? 'The value is the same.' : 'The values are binary, and differ.');
  }
  if (before.decoded?.text === after.decoded?.text && before.decoded?.managed_fields !== after.decoded?.managed_fields) {
    return [
      h('p', { class: 'muted' }, 'Only metadata.managedFields differs:'),
      diffView(before.decoded.managed_fields ?? '', after.decoded.managed_fields ?? ''),
    ];
  }
  if (!before.kv?.value && !after.kv?.value) return h('p', { class: 'muted' }, 'The value is empty.');
  if (before.decoded?.text === after.decoded?.text && before.kv?.value !== after.kv?.value) {
    // The decoded text is formatted, and can be cut.
    const texts = [before, after].map(({ kv }) => decode(kv?.value));
    return texts.includes(null) ? h('p', { class: 'muted' }, 'The values differ in bytes that are not shown.') : diffView(...texts);
  }
  return [
    diffView(before.decoded?.text ?? '', after.decoded?.text ?? ''),
    (before.decoded?.truncated || after.decoded?.truncated) &&
      h('p', { class: 'muted small' }, 'Only the beginning of the values is compared, because they are long.'),
  ];
}
