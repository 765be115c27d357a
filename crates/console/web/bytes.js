// Keys and values are bytes. The JSON API sends them as base64, which also serves as their identity here.

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

// Characters that are invisible or change the order of the text around them. A hostile key could use them to look like
// another one.
/* eslint-disable no-misleading-character-class -- Combining marks are meant to match alone. */
const UNSAFE = new RegExp(
  '[\\u0000-\\u001f\\u007f-\\u00a0\\u00ad\\u034f\\u061c\\u115f\\u1160\\u17b4\\u17b5\\u180b-\\u180f\\u2000-\\u200f' +
    '\\u2028-\\u202f\\u205f-\\u206f\\u3164\\ufe00-\\ufe0f\\ufeff\\uffa0\\ufff0-\\ufffb]',
);
// Also the spaces that a page would not show: those at either end, and several in a row.
const UNSAFE_RUNS = new RegExp(`(${UNSAFE.source}+| {2,}|^ | $)`);
/** A character of UTF-8, in a text that has one character for each byte. */
const SEQUENCE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^]/g;

export function fromBase64(text) {
  const binary = atob(text ?? '');
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

export function toBase64(bytes) {
  let binary = '';
  // The number of arguments of a call is limited.
  for (let i = 0; i < bytes.length; i += 8192) binary += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(binary);
}

/** Returns the base64 form of a text. */
export function encode(text) {
  return toBase64(encoder.encode(text));
}

/** Returns the text, or `null` if the bytes are not UTF-8. */
export function decode(base64) {
  try {
    return strict.decode(fromBase64(base64));
  } catch {
    return null;
  }
}

/** Returns the size in bytes without decoding. */
export function size(base64) {
  if (!base64) return 0;
  return (base64.length / 4) * 3 - (base64.endsWith('==') ? 2 : base64.endsWith('=') ? 1 : 0);
}

/** Returns the end of the range of all keys that begin with the prefix. */
export function prefixEnd(base64) {
  const bytes = fromBase64(base64);
  let length = bytes.length;
  while (length > 0 && bytes[length - 1] === 0xff) length--;
  // A zero byte means "to the last key".
  if (length === 0) return 'AA==';
  const end = bytes.slice(0, length);
  end[length - 1]++;
  return toBase64(end);
}

/** Returns the range fields of a request for all keys with the prefix. */
export function prefixRange(base64) {
  return { key: base64 || 'AA==', range_end: prefixEnd(base64) };
}

/** Compares two keys in the order of the store. */
export function compare(a, b) {
  const left = fromBase64(a);
  const right = fromBase64(b);
  const length = Math.min(left.length, right.length);
  for (let i = 0; i < length; i++) if (left[i] !== right[i]) return left[i] - right[i];
  return left.length - right.length;
}

/** Splits bytes into parts `[text, isEscaped]`, in which invisible characters and invalid UTF-8 are escaped. */
export function visibleParts(base64, lengthMax = 4096) {
  const isCut = size(base64) > lengthMax;
  // A multiple of four characters is whole bytes.
  const shown = isCut ? base64.slice(0, Math.ceil(lengthMax / 3) * 4) : base64;
  const parts = [];
  const add = (text, isEscaped) => {
    const last = parts.at(-1);
    if (last?.[1] === isEscaped) last[0] += text;
    else if (text) parts.push([text, isEscaped]);
  };
  const addText = (text) =>
    text.split(UNSAFE_RUNS).forEach((part, i) => add(i % 2 ? [...part].map(escapeCharacter).join('') : part, i % 2 === 1));
  let text = decode(shown);
  if (text === null) {
    text = '';
    // The cut may have split the last character.
    const binary = isCut ? atob(shown).replace(/[\xc2-\xf4][\x80-\xbf]{0,2}$/, '') : atob(shown);
    for (const [sequence] of binary.matchAll(SEQUENCE)) {
      const character = sequence < '\x80' ? sequence : sequence.length > 1 ? decode(btoa(sequence)) : null;
      if (character !== null) {
        text += character;
        continue;
      }
      addText(text);
      text = '';
      for (const byte of sequence) add(`\\x${byte.charCodeAt(0).toString(16)}`, true);
    }
  }
  addText(text);
  if (isCut) add('…', true);
  return parts;
}

function escapeCharacter(character) {
  const code = character.codePointAt(0);
  if (character === ' ') return '␣';
  if (character === '\n') return '\\n';
  if (character === '\t') return '\\t';
  return code < 0x80 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`;
}

/** Returns a key as plain text, for labels and file names. */
export function plain(base64, lengthMax = 200) {
  return visibleParts(base64, lengthMax)
    .map(([text]) => text)
    .join('');
}

/** Returns a key as part of an address: readable if possible, and the same bytes when read back. */
export function toAddress(base64) {
  let address = '';
  for (const byte of fromBase64(base64)) {
    const character = String.fromCharCode(byte);
    address += /[A-Za-z0-9/_.~:@,-]/.test(character) ? character : `%${byte.toString(16).padStart(2, '0')}`;
  }
  return address;
}

export function fromAddress(address) {
  const text = encoder.encode(address);
  const bytes = [];
  for (let i = 0; i < text.length; i++) {
    const digits = String.fromCharCode(...text.subarray(i + 1, i + 3));
    const isEscaped = text[i] === 0x25 && /^[0-9a-f]{2}$/i.test(digits);
    bytes.push(isEscaped ? parseInt(digits, 16) : text[i]);
    if (isEscaped) i += 2;
  }
  return toBase64(Uint8Array.from(bytes));
}
