// Reads the file of an import, and rejects what would write other data than the user means.

import { decode, encode, fromBase64, toBase64 } from './bytes.js';
import { count } from './format.js';
import { jsonError, objectMembers, place } from './jsoncheck.js';

const KEYS_MAX = 100_000;
/** The fields of the files of `quoratectl export`, and what precedes base64 in them. */
const EXPORT_FIELDS = ['quorate-prefix', 'quorate-keys', 'quorate-end'];
const BINARY = '!!binary';
const FORMAT =
  'The file must be an object such as {"name": "value"}, an export, or the output of "quoratectl get --prefix -w json".';

/** @typedef {{ key: string, value: string }} Entry Both are in base64. */

/**
 * Returns the text of a file without its byte order mark. PowerShell writes redirected output as UTF-16.
 * @param {Uint8Array} bytes
 * @returns {string}
 */
export function fileText(bytes) {
  const mark = (bytes[0] << 8) | bytes[1];
  const encoding = { 0xfffe: 'utf-16le', 0xfeff: 'utf-16be' }[mark] ?? 'utf-8';
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new Error(`The file is not valid ${encoding.toUpperCase()}. Save it as UTF-8.`);
  }
}

/**
 * Returns the keys and values of a file. Throws an error that names the position of the first fault.
 * @param {string} text
 * @param {string} prefix In base64. It precedes the names in plain JSON, while an export has whole keys.
 * @returns {Entry[]}
 */
export function parseImport(text, prefix = '') {
  const syntax = jsonError(text);
  if (syntax) throw new Error(`This is not JSON: ${syntax}. ${FORMAT}`);
  const file = JSON.parse(text);
  if (typeof file !== 'object' || file === null || Array.isArray(file)) {
    throw new Error(`This JSON is not an object. ${FORMAT}`);
  }
  if (EXPORT_FIELDS.some((name) => name in file)) return parseExport(text, file['quorate-prefix']);
  const { kvs } = file;
  if (!Array.isArray(kvs)) {
    // The tools leave out an empty list.
    if (file.header?.revision !== undefined) throw new Error(`The list "kvs" is missing. ${FORMAT}`);
    return parsePlain(text, prefix);
  }
  if (kvs.length > KEYS_MAX) throw new Error(`The file has more than ${count(KEYS_MAX)} keys.`);
  /** @type {Map<string, number>} */
  const numbers = new Map();
  const entries = kvs.map((kv, i) => {
    const earlier = numbers.get(kv?.key);
    const fault = faultOf(kv) ?? (earlier && `it has the same key as entry ${earlier}`);
    if (fault) {
      const quoted = typeof kv?.key === 'string' ? JSON.stringify(kv.key) : '';
      const offset = quoted ? (earlier ? text.lastIndexOf(quoted) : text.indexOf(quoted)) : -1;
      throw new Error(`Entry ${i + 1}${offset < 0 ? '' : ` (${place(text, offset)})`} is wrong: ${fault}. ${FORMAT}`);
    }
    numbers.set(kv.key, i + 1);
    return { key: kv.key, value: kv.value ?? '' };
  });
  // The tools leave out empty values, so only the whole file tells a missing value from an empty one.
  if (kvs.length > 0 && kvs.every((kv) => typeof kv.value !== 'string')) {
    throw new Error(
      'No entry has a value, as after "get --keys-only". An import would empty all these keys. If you want that, ' +
        'add "value": "" to an entry.',
    );
  }
  return entries;
}

/**
 * Returns the keys of a file from `quoratectl export`.
 * @param {string} text
 * @param {unknown} prefix
 * @returns {Entry[]}
 */
function parseExport(text, prefix) {
  const members = objectMembers(text);
  const stray = members.find(
    ({ name }, i) => !EXPORT_FIELDS.includes(name) || members.findIndex((other) => other.name === name) < i,
  );
  if (stray) throw new Error(`The field at ${place(text, stray.offset)} is repeated, or is outside "quorate-keys".`);
  const keys = members.find(({ name }) => name === 'quorate-keys');
  if (typeof prefix !== 'string' || !keys?.source.startsWith('{')) {
    throw new Error('The export is incomplete: it needs "quorate-prefix" and "quorate-keys".');
  }
  // Blanks keep the positions in errors right.
  const blanks = text.slice(0, text.indexOf('{', keys.offset)).replace(/[^\n]/g, ' ');
  return parsePlain(blanks + keys.source, encodeExported(prefix), encodeExported);
}

/**
 * @param {string} text
 * @returns {string}
 */
function encodeExported(text) {
  if (!text.startsWith(BINARY)) return encode(text);
  const encoded = text.slice(BINARY.length).trim();
  if (!isBase64(encoded)) throw new Error(`${JSON.stringify(text.slice(0, 60))} is not base64.`);
  return encoded;
}

/**
 * Returns a key for each member of an object. A string is stored without its quotes, and other values as they are written.
 * @param {string} text
 * @param {string} prefix
 * @param {(text: string) => string} toBytes Converts a name or value to base64.
 * @returns {Entry[]}
 */
function parsePlain(text, prefix, toBytes = encode) {
  const members = objectMembers(text);
  if (members.length > KEYS_MAX) throw new Error(`The file has more than ${count(KEYS_MAX)} keys.`);
  const names = new Set();
  return members.map(({ name, offset, source }) => {
    const value = source.startsWith('"') ? JSON.parse(source) : source.replaceAll('\r\n', '\n');
    const fault =
      (names.has(toBytes(name)) && 'occurs twice') ||
      (name === '' && prefix === '' && 'is empty') ||
      // An encoder would replace it.
      (/\p{Cs}/u.test(`${name} ${value}`) && 'or its value has half of a surrogate pair');
    if (fault) throw new Error(`The name ${JSON.stringify(name.slice(0, 60))} (${place(text, offset)}) ${fault}.`);
    names.add(toBytes(name));
    return { key: btoa(atob(prefix) + atob(toBytes(name))), value: toBytes(value) };
  });
}

/**
 * @param {{ key?: unknown, value?: unknown, mod_revision?: unknown } | null} kv
 * @returns {string | null}
 */
function faultOf(kv) {
  if (typeof kv?.key !== 'string' || kv.key === '') return 'it has no "key"';
  const shown = JSON.stringify(kv.key.slice(0, 60));
  if (!isBase64(kv.key)) return `its key ${shown} is not base64`;
  // A word such as "test" is valid base64 too. Only the files of the tools have revisions.
  if (!kv.mod_revision && /\p{Cc}/u.test(decode(kv.key) ?? '\0')) {
    return `its key ${shown} looks like plain text, and must be base64 (a binary key needs a "mod_revision")`;
  }
  const value = kv.value ?? '';
  return typeof value === 'string' && isBase64(value) ? null : 'its value is not base64';
}

/**
 * Returns whether the text is exactly what an encoder writes. Browsers also decode words such as "foo".
 * @param {string} text
 * @returns {boolean}
 */
function isBase64(text) {
  try {
    return toBase64(fromBase64(text)) === text;
  } catch {
    return false;
  }
}
