// What is known about a change that has failed. It was not made, or was made, or either is possible.

import { h, redraw } from './dom.js';
import { time } from './format.js';
import { announce, button } from './ui.js';

/** @typedef {Error & { outcome?: string }} WriteFailure `outcome` is missing if the failure preceded the write. */

/** @type {{ at: number, text: string }[]} Changes with an unknown outcome, which stay until the user dismisses them. */
let unknown = [];

/**
 * Returns the sentences for a failed change.
 * @param {WriteFailure} failure
 * @param {string} done The participle of the change, such as `saved`.
 * @returns {string}
 */
export function outcomeText({ outcome, message }, done) {
  if (outcome === 'applied') return `It was ${done}, but the response is missing: ${message}.`;
  if (outcome !== 'unknown') return `Not ${done}: ${message}.`;
  return `The outcome is unknown: ${message}. It may have been ${done}, or may still be. Check before you repeat it.`;
}

/**
 * Reports a failed change that has no form to show it in.
 * @param {WriteFailure} failure
 * @param {string} done
 * @param {string} subject What was to be changed.
 */
export function reportFailure(failure, done, subject) {
  const text = outcomeText(failure, done);
  if (failure.outcome !== 'unknown') {
    announce(text, true);
    return;
  }
  unknown.push({ at: Date.now(), text: `${subject}: ${text}` });
  redraw();
}

/** Returns the notices about unknown outcomes. */
export function unknownOutcomes() {
  return unknown.map((item) => {
    const dismiss = () => {
      unknown = unknown.filter((other) => other !== item);
      redraw();
    };
    const text = h('p', {}, `${time(item.at)}, ${item.text}`);
    return h('div', { class: 'notice warning', role: 'alert' }, text, button('Dismiss', dismiss, undefined));
  });
}
