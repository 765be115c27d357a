// Runs every change, and shows what is known about one that has failed: it was not made, or was made, or either is possible.

import { h, redraw } from './dom.js';
import * as session from './session.js';

/** @typedef {Error & { outcome?: string }} WriteFailure `outcome` is missing if the failure preceded the write. */

let running = 0;

/** Returns whether a change is running. The page then stays, because nothing else would show the outcome. */
export function isChanging() {
  return running > 0;
}

/**
 * Returns the runner for the attempts at one change.
 * @param {string} done The participle of the change, such as `saved`.
 */
export function changeRunner(done) {
  /** @type {(() => unknown) | null} */
  let outcome = null;
  let shown = 0;
  let wasUnknown = false;

  /** @param {WriteFailure} failure */
  function fail(failure) {
    // A rejected attempt tells nothing about an earlier one.
    const earlier = wasUnknown && failure.outcome !== 'unknown' ? ` An earlier attempt may have been ${done}.` : '';
    wasUnknown ||= failure.outcome === 'unknown';
    runner.show(() => h('p', { class: 'notice critical', role: 'alert' }, outcomeText(failure, done), earlier));
  }

  const runner = {
    isRunning: false,
    /**
     * Makes an attempt, unless one is running. If it throws, the error is its outcome.
     * @param {() => Promise<void>} attempt
     */
    async run(attempt) {
      if (runner.isRunning) return;
      runner.isRunning = true;
      running++;
      outcome = null;
      redraw();
      try {
        if (!session.state.isEditing) throw new Error('editing is off');
        await attempt();
      } catch (failure) {
        fail(/** @type {WriteFailure} */ (failure));
      }
      runner.isRunning = false;
      running--;
      redraw();
    },
    /**
     * Shows an outcome until the next attempt. It is scrolled into the window, and gets the focus.
     * @param {() => unknown} view
     */
    show(view) {
      outcome = view;
      shown++;
      redraw();
    },
    view: () => h('div', { class: 'outcome' }, outcome && h('div', { key: shown, tabindex: -1, created: reveal }, outcome())),
  };
  return runner;
}

/** @param {HTMLElement} node */
function reveal(node) {
  node.focus({ preventScroll: true });
  node.scrollIntoView({ block: 'nearest' });
}

/**
 * @param {WriteFailure} failure
 * @param {string} done
 */
function outcomeText({ outcome, message }, done) {
  if (outcome === 'applied') return `It was ${done}, but the response is missing: ${message}.`;
  if (outcome !== 'unknown') return `Not ${done}: ${message}.`;
  return `The outcome is unknown: ${message}. It may have been ${done}, or may still be. Check before you repeat it.`;
}
