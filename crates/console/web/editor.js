// The text field for a value, with colours and a check of JSON.

import { h, redraw, visible } from './dom.js';
import { jsonError } from './jsoncheck.js';
import { withLineFeeds, withOriginalEndings } from './lineends.js';
import { coloured } from './value.js';

// With colours, longer texts would make typing slow.
const COLOURED_MAX = 50_000;

/**
 * @typedef {object} TextEditor
 * @property {() => string} text The value to save.
 * @property {() => boolean} isChanged
 * @property {(saved: string) => void} markSaved Makes `isChanged` compare with this value.
 * @property {() => string | null} error Why the text is no longer JSON, if the original was.
 * @property {(save: () => void) => unknown} view
 */

/**
 * Returns an editor for a value.
 * @param {string} original
 * @param {string | undefined} format Format of the original, such as `JSON`.
 * @returns {TextEditor}
 */
export function textEditor(original, format) {
  let start = withLineFeeds(original);
  let text = start;
  /** @type {string | null} */
  let error = null;
  /** @type {unknown} The same text with colours, behind the field, whose own text is transparent. */
  let colours = null;

  /** @param {string} next */
  function change(next) {
    text = next;
    error = format === 'JSON' ? jsonError(text) : null;
    // Escapes would shift the colours against the text of the field.
    const hasColours = (format === 'JSON' || format === 'YAML') && text.length <= COLOURED_MAX && visible(text) === text;
    colours = hasColours && h('pre', { class: 'mono', 'aria-hidden': 'true' }, coloured(text, format), '\n');
    redraw();
  }

  change(start);
  return {
    text: () => withOriginalEndings(original, text),
    isChanged: () => text !== start,
    markSaved: (saved) => void (start = withLineFeeds(saved)),
    error: () => error,
    view: (save) => [
      h(
        'div',
        { class: colours ? 'code coloured' : 'code' },
        colours,
        h('textarea', {
          class: 'mono',
          'aria-label': 'Value',
          'aria-invalid': Boolean(error),
          spellcheck: 'false',
          value: text,
          rows: 14,
          created: (/** @type {HTMLElement} */ node) => node.focus(),
          oninput: (/** @type {{ target: HTMLTextAreaElement }} */ event) => change(event.target.value),
          onkeydown: (/** @type {KeyboardEvent} */ event) => {
            if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) save();
          },
        }),
      ),
      h('p', { class: error ? 'notice warning' : '', role: 'status' }, error && `This is not JSON: ${error}.`),
    ],
  };
}
