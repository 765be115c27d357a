// Differences between two texts, line by line.

import { h } from './dom.js';
import { count } from './format.js';

const CONTEXT = 3;
/** Unchanged characters that are shown on each side of a difference in a long line. */
const CHARACTERS_AROUND = 80;
const LONG_LINE = 500;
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

/** Returns by index the line that replaces, or is replaced by, each line of a run of changes. */
function pair(lines) {
  const counterparts = new Map();
  for (let i = 0; i < lines.length; i++) {
    const run = { '-': [], '+': [] };
    for (; i < lines.length && lines[i][0] !== ' '; i++) run[lines[i][0]].push(i);
    run['-'].slice(0, run['+'].length).forEach((removed, n) => {
      const added = run['+'][n];
      counterparts.set(removed, lines[added][1]).set(added, lines[removed][1]);
    });
  }
  return counterparts;
}

/** Shortens a long line by what it has in common with its counterpart. A difference is never left out. */
function lineView(line, counterpart) {
  if (line.length <= LONG_LINE || counterpart === undefined) return line;
  const shorter = Math.min(line.length, counterpart.length);
  let start = 0;
  while (start < shorter && line[start] === counterpart[start]) start++;
  let end = 0;
  while (end < shorter - start && line.at(-1 - end) === counterpart.at(-1 - end)) end++;
  // Not between the halves of a surrogate pair.
  const whole = (at) => (line.codePointAt(at - 1) > 0xffff ? at - 1 : at);
  const [from, to] = [whole(start), whole(line.length - end)];
  const changed = line.slice(from, to);
  return [shortened(line.slice(0, from)), changed && h('mark', {}, changed), shortened(line.slice(to))];
}

function shortened(text) {
  const hidden = text.length - 2 * CHARACTERS_AROUND;
  if (hidden < CHARACTERS_AROUND) return text;
  const gap = h('span', { class: 'gap' }, `${count(hidden)} unchanged characters`);
  return [text.slice(0, CHARACTERS_AROUND), gap, text.slice(-CHARACTERS_AROUND)];
}

/** Shows the differences with some lines around each. */
export function diffView(before, after) {
  if (before === after) return h('p', { class: 'muted' }, 'The value is the same.');
  const lines = diffLines(before, after);
  const isNear = new Uint8Array(lines.length);
  lines.forEach(([kind], i) => {
    if (kind !== ' ') isNear.fill(1, Math.max(0, i - CONTEXT), i + CONTEXT + 1);
  });
  const counterparts = pair(lines);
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
      h('div', { class: `line ${name}` }, h('span', { class: 'sign' }, kind), h(element, {}, lineView(line, kind === ' ' ? line : counterparts.get(i)))),
    );
  });
  gap();
  return h('div', { class: 'diff mono', tabindex: 0, role: 'group', 'aria-label': 'Differences' }, rows);
}
