// Data that a page loads, with its states: loading, loaded, or failed.

import { redraw } from './dom.js';

/**
 * Returns a resource. `load(signal)` returns a promise. `reload` keeps the old data until the new arrives, and cancels
 * a running request.
 */
export function resource(load) {
  let controller = null;
  const self = {
    data: undefined,
    failure: null,
    isLoading: false,
    async reload() {
      controller?.abort();
      const own = new AbortController();
      controller = own;
      self.isLoading = true;
      redraw();
      try {
        const data = await load(own.signal);
        if (controller !== own) return;
        self.data = data;
        self.failure = null;
      } catch (failure) {
        if (controller !== own || own.signal.aborted) return;
        self.failure = failure;
      }
      self.isLoading = false;
      redraw();
    },
    close() {
      controller?.abort();
      controller = null;
    },
  };
  return self;
}
