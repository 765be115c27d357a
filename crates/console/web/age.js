// The age of loaded data.

import { redrawInASecond } from './clock.js';
import { h } from './dom.js';
import { duration, time } from './format.js';

/**
 * Returns `12:00:03 (25 s ago)`, and keeps it up to date.
 * @param {number} milliseconds
 * @returns {string}
 */
export function timeWithAge(milliseconds) {
  redrawInASecond();
  return `${time(milliseconds)} (${duration((Date.now() - milliseconds) / 1000)} ago)`;
}

/**
 * Returns the line that tells when data was loaded.
 * @param {number} loadedAt 0 if it never was.
 * @param {Error | null} obstacle Why it cannot be refreshed at present.
 */
export function ageView(loadedAt, obstacle = null) {
  if (!loadedAt) return null;
  if (!obstacle) return h('p', { class: 'age muted small' }, `As of ${time(loadedAt)}`);
  return h('p', { class: 'age outdated small' }, `Stale data from ${timeWithAge(loadedAt)}: ${obstacle.message}.`);
}
