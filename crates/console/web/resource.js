// Data that a page loads, with its states: loading, loaded, or failed.

import { redraw } from './dom.js';

/**
 * Returns a resource. `load(signal)` returns a promise. `reload` keeps the old data until the new arrives, and cancels
 * a running request. `loadedAt` is the time of the data, and `obstacle` the failure that a running request waits for.
 * `close` discards the data, which the next user must not see.
 */
export function resource(load) {
  let controller = null;
  const self = {
    data: undefined,
    failure: null,
    isLoading: false,
    loadedAt: 0,
    obstacle: null,
    async reload() {
      controller?.abort();
      const own = new AbortController();
      controller = own;
      own.signal.addEventListener('obstacle', ({ detail }) => {
        self.obstacle = detail;
        redraw();
      });
      self.isLoading = true;
      redraw();
      try {
        const data = await load(own.signal);
        if (controller !== own) return;
        self.data = data;
        self.loadedAt = Date.now();
        self.failure = null;
      } catch (failure) {
        if (controller !== own || own.signal.aborted) return;
        self.failure = failure;
      }
      self.isLoading = false;
      self.obstacle = null;
      redraw();
    },
    close() {
      controller?.abort();
      controller = null;
      Object.assign(self, { data: undefined, failure: null, obstacle: null, isLoading: false, loadedAt: 0 });
    },
  };
  return self;
}
