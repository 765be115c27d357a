// Differences between two texts, line by line.

import { h } from './dom.js';

const CONTEXT = 3;
// Above it, the differing middle is shown as replaced as a whole. The search takes time in proportion to its square.
const EDITS_MAX = 800;

/** Returns `[kind, line]` for all lines, where `kind` is ` `, `-` or `+`. */
export function diffLines(before, after) {
  if (latest.before !== before || latest.after !== after) {
    latest = { before, after, lines: compareLines(before, after) };
  }
  return latest.lines;
}

/** The latest result: a page that shows it is drawn many times. */
let latest = {};

function compareLines(before, after) {
  const [a, b] = [before, after].map((text) => (text === '' ? [] : text.split('\n')));
  let start = 0;
  while (start < a.length && start < b.length && a[start] === b[start]) start++;
  let end = 0;
  while (end < a.length - start && end < b.length - start && a.at(-1 - end) === b.at(-1 - end)) end++;
  const same = (line) => [' ', line];
  return [
    ...a.slice(0, start).map(same),
    ...shortest(a.slice(start, a.length - end), b.slice(start, b.length - end)),
    ...a.slice(a.length - end).map(same),
  ];
}

/** Finds a shortest edit script with the greedy algorithm of Myers. */
function shortest(a, b) {
  const replaced = () => [...a.map((line) => ['-', line]), ...b.map((line) => ['+', line])];
  if (a.length === 0 || b.length === 0) return replaced();
  // `reached[k]` is the largest position in `a` on diagonal k (position in `a` minus position in `b`).
  const reached = new Map([[1, 0]]);
  const history = [];
  for (let edits = 0; edits <= EDITS_MAX; edits++) {
    history.push(new Map(reached));
    for (let k = -edits; k <= edits; k += 2) {
      let x = isDown(reached, k, edits) ? reached.get(k + 1) : reached.get(k - 1) + 1;
      while (x < a.length && x - k < b.length && a[x] === b[x - k]) x++;
      reached.set(k, x);
      if (x >= a.length && x - k >= b.length) return backtrack(a, b, history);
    }
  }
  return replaced();
}

function isDown(reached, k, edits) {
  return k === -edits || (k !== edits && reached.get(k - 1) < reached.get(k + 1));
}

function backtrack(a, b, history) {
  const lines = [];
  let [x, y] = [a.length, b.length];
  for (let edits = history.length - 1; edits >= 0; edits--) {
    const reached = history[edits];
    const k = x - y;
    const previousK = isDown(reached, k, edits) ? k + 1 : k - 1;
    const previousX = reached.get(previousK);
    const previousY = previousX - previousK;
    while (x > previousX && y > previousY && x > 0 && y > 0) {
      lines.push([' ', a[--x]]);
      y--;
    }
    if (edits === 0) break;
    if (x === previousX) lines.push(['+', b[--y]]);
    else lines.push(['-', a[--x]]);
  }
  return lines.reverse();
}

/** Shows the differences with some lines around each. */
export function diffView(before, after) {
  if (before === after) return h('p', { class: 'muted' }, 'The value is the same.');
  const lines = diffLines(before, after);
  const isNear = new Uint8Array(lines.length);
  lines.forEach(([kind], i) => {
    if (kind !== ' ') isNear.fill(1, Math.max(0, i - CONTEXT), i + CONTEXT + 1);
  });
  const rows = [];
  let hidden = 0;
  const gap = () => {
    if (hidden > 0) rows.push(h('div', { class: 'gap' }, `${hidden} unchanged ${hidden === 1 ? 'line' : 'lines'}`));
    hidden = 0;
  };
  lines.forEach(([kind, line], i) => {
    if (!isNear[i]) {
      hidden++;
      return;
    }
    gap();
    const [name, element] = { '+': ['added', 'ins'], '-': ['removed', 'del'], ' ': ['', 'span'] }[kind];
    rows.push(
      h('div', { class: `line ${name}` }, h('span', { class: 'sign' }, kind), h(element, {}, line.slice(0, 5000))),
    );
  });
  gap();
  return h('div', { class: 'diff mono', tabindex: 0, role: 'group', 'aria-label': 'Differences' }, rows);
}
