// Search for text in keys and values. The server searches, and sends matches while it does.

import { ageView } from './age.js';
import * as api from './api.js';
import { h, redraw } from './dom.js';
import { count, plural } from './format.js';
import { encode, fromBase64, plain, toAddress, toBase64, visibleParts } from './bytes.js';
import { button, bytesText, empty, failureView, partsText } from './ui.js';

const LIMIT = 100;
const KEY_BYTES_MAX = 300;

/** Returns a running search. `request` has the fields of `SearchRequest`. */
export function search(request) {
  const controller = new AbortController();
  const matches = [];
  let cursor;
  let loadedAt = 0;
  let isRunning = false;
  let failure = null;
  let isRestricted = false;
  // Of all streams of this search, and of the present one.
  let searchedBefore = 0;
  let searched = 0;
  let total = 0;

  async function more() {
    isRunning = true;
    failure = null;
    redraw();
    try {
      let next = '';
      await api.stream('console/search', { ...request, ...withEscapes(request), limit: LIMIT, cursor }, controller.signal, (response) => {
        loadedAt ||= Date.now();
        matches.push(...(response.matches ?? []));
        next = response.cursor ?? '';
        // An interrupted stream continues here.
        cursor = next || cursor;
        searched = Number(response.searched ?? 0);
        total = Number(response.keys ?? 0);
        isRestricted ||= response.restricted;
        redraw();
      });
      cursor = next;
    } catch (error) {
      if (controller.signal.aborted) return;
      failure = error;
      if (failure.isCompacted) cursor = undefined;
    }
    searchedBefore += searched;
    searched = 0;
    isRunning = false;
    redraw();
  }

  function progress() {
    const keys = searchedBefore + searched;
    if (isRunning)
      return `Searching: ${count(keys)}${total > searched ? ` of ${count(searchedBefore + total)}` : ''} keys…`;
    const found = plural(matches.length, 'match', 'matches');
    return cursor ? `${found} in the first ${count(keys)} keys` : `${found} in ${plural(keys, 'key')}`;
  }

  function match({ kv, in_key: inKey, in_value: inValue }) {
    return h(
      'li',
      { key: kv.key },
      h(
        'a',
        { class: 'match', href: `#/keys/${toAddress(kv.key)}` },
        h('span', { class: 'mono key' }, marked(kv.key, inKey)),
        inValue && h('span', { class: 'mono excerpt' }, excerpt(inValue)),
      ),
    );
  }

  more();
  return {
    close: () => controller.abort(),
    view: () =>
      h(
        'div',
        { class: 'results' },
        h('p', { class: 'muted small', role: 'status' }, progress()),
        failure && failureView(failure, more),
        !isRunning &&
          !failure &&
          !cursor &&
          matches.length === 0 &&
          empty(
            'Nothing found',
            'By default, the search covers names and values and is case-insensitive.',
          ),
        h('ul', {}, matches.map(match)),
        !isRunning && cursor && button('Continue the search', more),
        isRestricted && h('p', { class: 'muted small' }, 'Only keys that you can read were searched.'),
        ageView(loadedAt),
      ),
  };
}

/** Returns the fields that make a search also find the bytes that the page shows as escapes, such as `\xff`. */
function withEscapes({ query, regex }) {
  const bytes = (escape) => (escape === '␣' ? ' ' : escape.startsWith('\\x') ? `(?-u:${escape})` : escape);
  if (regex) {
    // There, `\xff` means ÿ. Classes and other escapes stay as they are.
    const tokens = /(\\x[89a-f][0-9a-f])|\\.|\[\^?\]?(?:\\.|\[:\w+:\]|[^\]\\])*\]/gi;
    return { query: query.replace(tokens, (token, byte) => (byte ? `(?:${byte}|${bytes(byte)})` : token)) };
  }
  const parts = query.split(/(\\x[0-9a-f]{2}|\\u\{[0-9a-f]{2,4}\}|\\[nt]|␣)/);
  const quote = (text) => text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&');
  const pattern = parts.map((part, i) => (i % 2 ? `(?:${quote(part)}|${bytes(part)})` : quote(part))).join('');
  return parts.length > 1 ? { query: pattern, regex: true } : {};
}

/** Returns a key, with the occurrence marked. */
function marked(key, occurrence) {
  const bytes = fromBase64(key);
  if (!occurrence || bytes.length > KEY_BYTES_MAX)
    return occurrence ? excerpt(occurrence) : bytesText(key, KEY_BYTES_MAX);
  // The length of bytes that are no text is not known.
  if (occurrence.found?.includes('\ufffd')) return bytesText(key);
  const start = Number(occurrence.offset ?? 0);
  const end = start + fromBase64(encode(occurrence.found)).length;
  // Whether a space is escaped depends on its neighbours, so the key is escaped as a whole. Its length is the same either way.
  const [from, to] = [start, end].map((offset) => plain(toBase64(bytes.subarray(0, offset)), KEY_BYTES_MAX).length);
  const parts = visibleParts(key);
  return [slice(parts, 0, from), h('mark', {}, slice(parts, from, to)), slice(parts, to, Infinity)];
}

/**
 * Returns the characters of an escaped text between two positions.
 * @param {[string, boolean][]} parts
 * @param {number} from
 * @param {number} to
 */
function slice(parts, from, to) {
  let end = 0;
  const cut = parts.map(([text, isEscaped]) => {
    const start = end;
    end += text.length;
    return [text.substring(from - start, to - start), isEscaped];
  });
  return partsText(cut.filter(([text]) => text));
}

function excerpt({ before = '', found = '', after = '' }) {
  return [visible(before), h('mark', {}, visible(found)), visible(after)];
}

/** Returns the text in one line, without characters that are invisible or change the order of others. */
function visible(text) {
  return text.replace(/\s+/g, ' ').replace(/[\p{C}]/gu, '·');
}
