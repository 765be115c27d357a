// Whether the member responds, and when to try again.

import { redraw } from './dom.js';

const DELAYS_MS = [500, 1000, 2000, 4000, 5000];

const UNAVAILABLE_MS = 2000;

/**
 * `failure` is the latest error while the member does not respond, otherwise `null`. `unavailable` is the latest error of
 * a member that responds, but cannot execute a request now, for example without a leader; it counts until
 * `unavailableUntil`.
 */
export const state = { failure: null, retryAt: 0, unavailable: null, unavailableUntil: 0 };

let attempts = 0;
let waiting = [];
let timer = null;
let onRestored = () => {};

/** Sets the function that is called when the member responds again. */
export function whenRestored(callback) {
  onRestored = callback;
}

/** Records a failed request. The promise resolves when it is time to repeat it. */
export function lost(failure) {
  state.failure = failure;
  if (timer === null) {
    const delay = DELAYS_MS[Math.min(attempts++, DELAYS_MS.length - 1)];
    state.retryAt = Date.now() + delay;
    timer = setTimeout(retry, delay);
  }
  redraw();
  return new Promise((resolve) => waiting.push(resolve));
}

/** Records that the member could not execute a request. The promise resolves when it is time to repeat it. */
export function unavailable(failure) {
  state.unavailable = failure;
  // Longer than the pause, so that the message stays until the repeated request has a response.
  state.unavailableUntil = Date.now() + 2 * UNAVAILABLE_MS;
  redraw();
  return new Promise((resolve) => setTimeout(resolve, UNAVAILABLE_MS));
}

/** Repeats all waiting requests now. */
export function retry() {
  clearTimeout(timer);
  timer = null;
  const callbacks = waiting;
  waiting = [];
  for (const callback of callbacks) callback();
}

/** Records a response. */
export function restored() {
  attempts = 0;
  if (!state.failure) return;
  state.failure = null;
  retry();
  onRestored();
  redraw();
}

// The network returned, or the computer woke up.
addEventListener('online', retry);
