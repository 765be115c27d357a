// Parts that several pages use.

import { ageView } from './age.js';
import { h, redraw } from './dom.js';
import { visibleParts, plain, toAddress } from './bytes.js';
import { explain } from './failure.js';

// 16 × 16 outlines, drawn with strokes.
const ICONS = {
  overview: 'M2 12.5V9.5M6 12.5V4.5M10 12.5V7M14 12.5V2.5',
  keys: 'M2.5 3.5h4M2.5 3.5v9h4M2.5 8h4M9 3.5h4.5M9 8h4.5M9 12.5h4.5',
  services: 'M2.5 2.5h11v4.5h-11zM2.5 9h11v4.5h-11zM5 4.75h.1M5 11.25h.1',
  load: 'M3 12.5a6 6 0 1 1 10 0M8 9.5l2.5-3',
  leases: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12M8 4.8V8l2.2 1.6',
  locks: 'M3.5 7.5h9v6h-9zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5',
  access: 'M8 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5M3 13.5c.6-2.5 2.5-3.8 5-3.800s4.4 1.3 5 3.8',
  requests: 'M2 4h7M2 8h12M2 12h4M11.5 4h1M8.5 12h1',
  events: 'M1.5 8h3l2-5 3 10 2-5h3',
  manual: 'M8 4v9.5M8 4Q5.5 2 2 3v9.5q3.5-1 6 1q2.5-2 6-1V3q-3.5-1-6 1',
  chevron: 'M6 4l4 4-4 4',
  copy: 'M5.5 5.5h8v8h-8zM3.5 10.5h-1v-8h8v1',
  back: 'M9.5 3.5L5 8l4.5 4.5',
  close: 'M4 4l8 8M12 4l-8 8',
  theme: 'M8 2a6 6 0 1 0 0 12zM8 2a6 6 0 0 1 0 12',
  help: 'M6 6a2 2 0 1 1 2.8 1.800c-.5.3-.8.7-.8 1.400M8 11.600v.1',
  search: 'M7 11.5A4.5 4.5 0 1 0 7 2.5a4.5 4.5 0 0 0 0 9M10.3 10.300l3.2 3.2',
};

export function icon(name) {
  const path = h('path', { d: ICONS[name] });
  return h('svg', { class: 'icon', viewBox: '0 0 16 16', 'aria-hidden': 'true', focusable: 'false' }, path);
}

/** Returns bytes as text. Invisible characters are escaped and dimmed. */
export function bytesText(base64, lengthMax) {
  const parts = visibleParts(base64, lengthMax);
  if (parts.length === 0) return h('span', { class: 'muted' }, '(empty)');
  return partsText(parts);
}

/** @param {[string, boolean][]} parts Texts, and whether they are escaped. */
export function partsText(parts) {
  return parts.map(([text, isEscaped]) => (isEscaped ? h('span', { class: 'escaped' }, text) : text));
}

/** Returns a link to a key. */
export function keyLink(base64) {
  return h('a', { class: 'mono key', href: `#/keys/${toAddress(base64)}` }, bytesText(base64, 300));
}

// ---- Messages ----

let message = { text: '', isError: false };
let messageTimer = null;

/** Shows a short message, which screen readers announce. */
export function announce(text, isError = false) {
  message = { text, isError };
  clearTimeout(messageTimer);
  messageTimer = setTimeout(
    () => {
      message = { text: '', isError: false };
      redraw();
    },
    isError ? 10_000 : 4000,
  );
  redraw();
}

export function messageView() {
  const kind = message.isError ? 'toast error' : 'toast';
  return h('div', { class: message.text ? kind : 'toast hidden', role: 'status' }, message.text);
}

export async function copy(text, what) {
  try {
    if (navigator.clipboard) await navigator.clipboard.writeText(text);
    else copyWithoutPermission(text);
    announce(`${what} copied`);
  } catch {
    announce(`The browser did not allow copying. Select the text, and press Ctrl+C.`, true);
  }
}

// Browsers offer the clipboard only to pages with TLS and of the local host.
function copyWithoutPermission(text) {
  const area = document.createElement('textarea');
  area.value = text;
  (document.querySelector('dialog[open]') ?? document.body).append(area);
  area.select();
  const isCopied = document.execCommand('copy');
  area.remove();
  if (!isCopied) throw new Error('not allowed');
}

export function download(name, parts, type) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** Returns a file name without characters that file systems reject. */
export function fileName(base64, extension) {
  return `${
    plain(base64, 80)
      .replace(/[^A-Za-z0-9._-]+/g, '-')
      .replace(/^-+|-+$/g, '') || 'keys'
  }.${extension}`;
}

// ---- States of a page ----

export function empty(title, ...text) {
  return h('div', { class: 'empty' }, h('p', { class: 'empty-title' }, title), h('p', {}, text));
}

export function failureView(failure, retry) {
  const { title, text, detail } = explain(failure);
  return h(
    'div',
    { class: 'notice critical', role: 'alert' },
    h('p', { class: 'notice-title' }, title),
    h('p', {}, text),
    detail && h('p', { class: 'mono small' }, detail),
    retry && h('button', { type: 'button', onclick: retry }, 'Try again'),
  );
}

/** Shows the data of a resource with `view`, and its age. While it is reloaded, the old data stays. */
export function loaded(source, view) {
  if (source.failure) return failureView(source.failure, source.reload);
  if (source.data === undefined) {
    const text = source.obstacle ? `Waiting: ${source.obstacle.message}.` : 'Loading…';
    return h('div', { class: 'loading', role: 'status' }, text);
  }
  const age = ageView(source.loadedAt, source.obstacle);
  return [source.obstacle && age, view(source.data), !source.obstacle && age];
}

// ---- Form and layout ----

export function button(label, onclick, props) {
  return h('button', { type: 'button', onclick, ...props }, label);
}

export function iconButton(name, label, onclick, props) {
  return h(
    'button',
    { type: 'button', class: 'icon-button', 'aria-label': label, title: label, onclick, ...props },
    icon(name),
  );
}

export function field(label, input, props) {
  return h('label', { class: 'field', ...props }, h('span', { class: 'label' }, label), input);
}

export function filterInput(label, value, set) {
  const oninput = (event) => set(event.target.value);
  return h('input', { type: 'search', size: 28, placeholder: label, 'aria-label': label, value, oninput });
}

/** Returns a badge; `kind` is `good`, `warning`, `critical` or nothing. */
export function badge(text, kind = '') {
  return h('span', { class: `badge ${kind}` }, text);
}

/** Returns a bar that shows a part of a whole. It is red from 90 %, and orange from 75 % on. */
export function meter(part, whole, label) {
  const share = whole > 0 ? Math.min(1, part / whole) : 0;
  const kind = share >= 0.9 ? 'critical' : share >= 0.75 ? 'warning' : '';
  const fill = h('span', { class: `meter-fill ${kind}`, style: { width: `${(100 * share).toFixed(1)}%` } });
  return h('span', { class: 'meter', role: 'img', 'aria-label': `${label}: ${Math.round(100 * share)} %` }, fill);
}

/** Returns a bar that compares the rows of a table. */
export function shareBar(part, whole) {
  const width = `${(whole > 0 ? (100 * part) / whole : 0).toFixed(1)}%`;
  return h('span', { class: 'meter' }, h('span', { class: 'meter-fill', style: { width } }));
}

/**
 * Returns a table. `columns` are `{ title, isNumber, cell(row) }`. On small screens, each row becomes a card with the
 * titles as labels.
 */
export function table(caption, columns, rows, rowKey) {
  const kind = (column) => (column.isNumber ? 'number' : undefined);
  const head = columns.map((column) => h('th', { scope: 'col', class: kind(column) }, column.title));
  const cell = (row) => (column) => h('td', { class: kind(column), 'data-label': column.title }, column.cell(row));
  return h(
    'table',
    {},
    h('caption', { class: 'visually-hidden' }, caption),
    h('thead', {}, h('tr', {}, head)),
    h(
      'tbody',
      {},
      rows.map((row) => h('tr', { key: rowKey?.(row) }, columns.map(cell(row)))),
    ),
  );
}

/** Returns tabs. `items` are `[id, label]`. The arrow keys select a neighbour, as in native tabs. */
export function tabs(label, items, selected, select, panel) {
  const move = (event) => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const at = items.findIndex(([id]) => id === selected);
    const next = (at + step + items.length) % items.length;
    event.currentTarget.children[next].focus();
    select(items[next][0]);
  };
  const tab = ([id, text]) =>
    h(
      'button',
      {
        type: 'button',
        role: 'tab',
        id: `tab-${id}`,
        'aria-selected': id === selected,
        'aria-controls': 'tab-panel',
        tabindex: id === selected ? 0 : -1,
        onclick: () => select(id),
      },
      text,
    );
  return [
    h('div', { class: 'tabs', role: 'tablist', 'aria-label': label, onkeydown: move }, items.map(tab)),
    h(
      'div',
      { class: 'tab-panel', role: 'tabpanel', id: 'tab-panel', 'aria-labelledby': `tab-${selected}`, tabindex: 0 },
      panel,
    ),
  ];
}

/** The elements that had the focus before their dialogs opened. */
const openers = new WeakMap();

/**
 * Returns a modal dialog, which stays until the page no longer draws it. `close` is the user's request for that, and
 * `null` while the dialog cannot be dismissed.
 */
export function dialog(title, close, ...content) {
  return h(
    'dialog',
    {
      key: `dialog-${title}`,
      'aria-label': title,
      created: (node) => {
        openers.set(node, document.activeElement);
        node.showModal();
        // The second half of a double click would hit whatever the first has put under the pointer.
        node.addEventListener('click', ignoreRepeated, { capture: true });
      },
      removed: (node) => openers.get(node)?.focus({ preventScroll: true }),
      oncancel: (event) => {
        event.preventDefault();
        close?.();
      },
      // Browsers let a page refuse Esc only once.
      onclose: ({ currentTarget: node }) => node.isConnected && node.showModal(),
    },
    h('div', { class: 'dialog-head' }, h('h2', {}, title), iconButton('close', 'Close', close, { disabled: !close })),
    content,
  );
}

function ignoreRepeated(event) {
  if (event.detail < 2 || !event.target.closest('button')) return;
  event.preventDefault();
  event.stopPropagation();
}
