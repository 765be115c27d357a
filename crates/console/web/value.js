// Shows values: text, JSON with colours, and other bytes as a hex dump.

import { decode, fromBase64, size } from './bytes.js';
import { h } from './dom.js';
import { bytes } from './format.js';
import { button, copy, download, fileName } from './ui.js';

// Longer texts would make the browser slow. Their rest is shown on request.
const TEXT_MAX = 100_000;
const DUMP_MAX = 4096;
const JSON_TOKENS = /("(?:[^"\\]|\\.)*")(\s*:)?|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?|\b(?:true|false|null)\b/g;

const YAML_TOKENS = /^([ -]*)([^\s#:-][^\n#:]*)(:)(?=\s|$)|(?<=^|\s)#.*/gm;

const NAMES = { TEXT: 'Text', JSON: 'JSON', YAML: 'YAML', PROTOBUF: 'Protobuf', KUBERNETES: 'Kubernetes' };

export function formatName(decoded, value) {
  if (size(value) === 0) return 'Empty';
  const name = NAMES[decoded?.format] ?? 'Binary';
  const object = [decoded?.api_version, decoded?.kind].filter(Boolean).join(' ');
  return object ? `${name} · ${object}` : name;
}

/** Returns whether the value is shown as bytes. */
export function isBinary(decoded) {
  return !(decoded?.format in NAMES);
}

/**
 * Returns the view of a value. `showAll` is whether to show long texts completely, and `onShowAll` the action for it.
 */
export function valueView(value, decoded, showAll, onShowAll) {
  if (size(value) === 0) return h('p', { class: 'muted' }, 'The value is empty.');
  if (isBinary(decoded)) return dump(value);
  const { text = '', format, truncated } = decoded;
  const isLong = text.length > TEXT_MAX && !showAll;
  const shown = isLong ? text.slice(0, TEXT_MAX) : text;
  const hasColours = format !== 'TEXT' && shown.length <= TEXT_MAX;
  const code = h(
    'pre',
    { class: 'value mono', tabindex: 0, 'aria-label': 'Value' },
    hasColours ? coloured(shown, format) : shown,
  );
  const managed = decoded.managed_fields && folded(decoded.managed_fields);
  if (!isLong && !truncated) return [code, managed];
  return [
    code,
    managed,
    h(
      'p',
      { class: 'muted small' },
      `Only the beginning of ${bytes(size(value))} is shown. `,
      isLong && onShowAll
        ? h('button', { type: 'button', onclick: onShowAll }, 'Show more')
        : 'Download the value to see the rest.',
    ),
  ];
}

/** Returns whether the value itself is text, and not only its decoded form. */
export function isPlainText(kv, decoded) {
  return !['PROTOBUF', 'KUBERNETES'].includes(decoded?.format) && decode(kv.value) !== null;
}

/** Returns the buttons that copy and download a value. */
export function valueButtons(kv, decoded) {
  const isText = () => isPlainText(kv, decoded);
  const save = () => download(fileName(kv.key, isText() ? 'txt' : 'bin'), [fromBase64(kv.value)], 'application/octet-stream');
  return [
    !isBinary(decoded) && button('Copy', () => copy(isText() ? decode(kv.value) : decoded.text, 'Value')),
    button('Download', save),
  ];
}

/** Returns a version of a key, folded. `response` is that of `console/value`. */
export function versionView({ kv, decoded }) {
  const actions = h('div', { class: 'actions' }, valueButtons(kv, decoded));
  return h('details', { class: 'folded' }, h('summary', {}, 'Whole value'), actions, valueView(kv.value, decoded, true, null));
}

function folded(managedFields) {
  return h(
    'details',
    { class: 'folded' },
    h('summary', {}, 'metadata.managedFields'),
    h('pre', { class: 'value mono', tabindex: 0 }, managedFields.length <= TEXT_MAX ? coloured(managedFields) : managedFields),
  );
}

/** Returns JSON or YAML as parts with colours. */
export function coloured(text, format = 'JSON') {
  return format === 'YAML' ? colouredYaml(text) : colouredJson(text);
}

function colouredYaml(text) {
  const parts = [];
  let end = 0;
  for (const match of text.matchAll(YAML_TOKENS)) {
    const [token, indent, name, colon] = match;
    parts.push(text.slice(end, match.index));
    if (name) parts.push(indent, h('span', { class: 'json-name' }, name), colon);
    else parts.push(h('span', { class: 'muted' }, token));
    end = match.index + token.length;
  }
  return [...parts, text.slice(end)];
}

function colouredJson(text) {
  const parts = [];
  let end = 0;
  for (const match of text.matchAll(JSON_TOKENS)) {
    const [token, string, colon] = match;
    parts.push(text.slice(end, match.index));
    if (colon) parts.push(h('span', { class: 'json-name' }, string), colon);
    else parts.push(h('span', { class: string ? 'json-string' : 'json-literal' }, token));
    end = match.index + token.length;
  }
  parts.push(text.slice(end));
  return parts;
}

/** Returns offset, hexadecimal bytes, and ASCII characters, 16 bytes per line. */
function dump(value) {
  const isCut = size(value) > DUMP_MAX;
  const data = fromBase64(isCut ? value.slice(0, Math.ceil(DUMP_MAX / 3) * 4) : value).subarray(0, DUMP_MAX);
  const lines = [];
  for (let offset = 0; offset < data.length; offset += 16) {
    const line = data.subarray(offset, offset + 16);
    const digits = Array.from(line, (byte) => byte.toString(16).padStart(2, '0'));
    const hex = `${digits.slice(0, 8).join(' ')}  ${digits.slice(8).join(' ')}`.padEnd(49);
    const text = Array.from(line, (byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '·')).join('');
    lines.push(`${offset.toString(16).padStart(6, '0')}  ${hex} ${text}`);
  }
  return [
    h('pre', { class: 'value mono', tabindex: 0, 'aria-label': 'Value in hexadecimal digits' }, lines.join('\n')),
    isCut &&
      h(
        'p',
        { class: 'muted small' },
        `Only the first ${bytes(DUMP_MAX)} of ${bytes(size(value))} are shown. Download the value to see the rest.`,
      ),
  ];
}
