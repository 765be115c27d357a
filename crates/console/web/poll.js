// Data that reloads itself while its page is open and visible.

import { resource } from './resource.js';

/** The pause is a multiple of the last request's duration, so that a large response does not keep the member busy. */
const PAUSE_FACTOR = 4;
const PAUSE_MAX_MS = 5000;

/**
 * Returns a resource that keeps reloading from `reload` until `close`. After a failure, the user decides.
 * @param {(signal: AbortSignal) => Promise<unknown>} load
 * @param {number} interval The shortest pause, in milliseconds.
 */
export function polled(load, interval) {
  const source = resource(load);
  const { reload, close } = source;
  let round = 0;
  source.reload = async () => {
    const own = ++round;
    const started = performance.now();
    await reload();
    if (source.failure) return;
    const pause = Math.min(PAUSE_MAX_MS, Math.max(interval, PAUSE_FACTOR * (performance.now() - started)));
    // A hidden tab gets no frames.
    setTimeout(() => requestAnimationFrame(() => own === round && source.reload()), pause);
  };
  source.close = () => {
    round++;
    close();
  };
  return source;
}
