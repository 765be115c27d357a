// Shows a long list one page at a time, so that the cost of drawing it does not depend on its length.

import { h, redraw } from './dom.js';
import { count } from './format.js';
import { button } from './ui.js';

/**
 * @param {number} size Items per page.
 * @param {string} noun What the items are, in the plural.
 * @param {() => void} onTurn
 */
export function pager(size, noun, onTurn = redraw) {
  let page = 0;
  /** @type {(total: number) => number} The list can shrink at any time. */
  const first = (total) => size * Math.max(0, Math.min(page, Math.ceil(total / size) - 1));
  return {
    reset() {
      page = 0;
    },
    /** @type {<T>(items: T[]) => T[]} */
    slice: (items) => items.slice(first(items.length), first(items.length) + size),
    /** @param {number} total */
    view(total) {
      if (total <= size) return null;
      const start = first(total);
      const end = Math.min(total, start + size);
      /** @type {(step: number) => () => void} */
      const turn = (step) => () => {
        page = start / size + step;
        onTurn();
      };
      return h(
        'div',
        { class: 'actions' },
        h('span', { class: 'muted space' }, `${count(start + 1)}–${count(end)} of ${count(total)} ${noun}`),
        button('Previous', turn(-1), { disabled: start === 0 }),
        button('Next', turn(1), { disabled: end === total }),
      );
    },
  };
}
