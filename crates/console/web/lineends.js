// Line endings of edited values. A text field turns CRLF and CR into LF.

import { diffLines } from './linediff.js';

const ENDINGS = /\r\n|\r|\n/g;

/**
 * Returns a text as a text field holds it.
 * @param {string} text
 * @returns {string}
 */
export function withLineFeeds(text) {
  return text.replace(ENDINGS, '\n');
}

/**
 * Returns the edited text with the line endings of the original. Each line keeps its own, and a new line gets that of
 * the line before it.
 * @param {string} original
 * @param {string} edited
 * @returns {string}
 */
export function withOriginalEndings(original, edited) {
  if (!original.includes('\r')) return edited;
  const endings = original.match(ENDINGS) ?? [];
  /** @type {string[]} */
  const parts = [];
  /** @type {(string | undefined)[]} Endings of removed lines, for the lines that replace them. */
  let removed = [];
  let position = 0;
  let ending = endings[0] ?? '\n';
  for (const [kind, line] of diffLines(withLineFeeds(original), edited)) {
    if (kind === '-') {
      removed.push(endings[position++]);
      continue;
    }
    if (kind === ' ') removed = [endings[position++]];
    ending = removed.shift() ?? ending;
    parts.push(line, ending);
  }
  return parts.slice(0, -1).join('');
}
