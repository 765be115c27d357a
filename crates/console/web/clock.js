// Redraws for texts that change with time, such as countdowns.

import { redraw } from './dom.js';

let timer = null;

/** Draws the page again in a second. A view calls it each time it shows a countdown. */
export function redrawInASecond() {
  timer ??= setTimeout(() => {
    timer = null;
    redraw();
  }, 1000);
}
