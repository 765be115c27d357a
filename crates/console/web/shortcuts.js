// Keys that work on all pages, and the list of all keys.

import { h } from './dom.js';
import { change, settings } from './settings.js';
import { dialog } from './ui.js';

/** The pages of the keys 1 to 9. New pages come last, so that the others keep their numbers. */
const PAGES = ['overview', 'keys', 'leases', 'locks', 'access', 'requests', 'events', 'services', 'load'];

const LIST = [
  [
    'Everywhere',
    [
      ['1 2 3', 'Open Overview, Keys or Leases'],
      ['4 5 6', 'Open Locks, Access or Slow requests'],
      ['7 8 9', 'Open Events, Services or Load'],
      ['/', 'Search keys and values'],
      ['e', 'Turn editing on or off'],
      ['?', 'Show this list'],
      ['Esc', 'Close a dialog'],
    ],
  ],
  [
    'In the key tree',
    [
      ['↑ ↓', 'Go to the next row'],
      ['→ ←', 'Open or close a prefix'],
      ['Enter', 'Show the key or prefix'],
      ['a – z', 'Go to the row that begins with the typed letters'],
      ['Home End', 'Go to the first or last row'],
    ],
  ],
  ['In a text field', [['Ctrl Enter', 'Save the value']]],
];

export function shortcuts({ toggleHelp, toggleEditing }) {
  addEventListener('keydown', (event) => {
    const isTyping = event.target.closest?.('input:not([type=checkbox]), textarea, select');
    const isModified = event.ctrlKey || event.metaKey || event.altKey;
    if (isTyping || isModified || !settings.hasShortcuts || document.querySelector('dialog[open]')) return;
    const page = PAGES[Number(event.key) - 1];
    if (page) location.hash = `#/${page}`;
    else if (event.key === '?') toggleHelp();
    else if (event.key === 'e') toggleEditing();
    else if (event.key === '/') focusSearch();
    else return;
    event.preventDefault();
  });
}

function focusSearch() {
  if (!location.hash.startsWith('#/keys')) location.hash = '#/keys/';
  // The page exists after the next frame.
  setTimeout(() => document.getElementById('search')?.focus(), 60);
}

export function shortcutsDialog(close) {
  return dialog(
    'Keyboard shortcuts',
    close,
    LIST.map(([title, keys]) => [
      h('h3', {}, title),
      h(
        'dl',
        { class: 'shortcuts' },
        keys.map(([key, text]) =>
          h(
            'div',
            {},
            h(
              'dt',
              {},
              key.split(' ').map((part) => (part === '–' ? ' – ' : h('kbd', {}, part))),
            ),
            h('dd', {}, text),
          ),
        ),
      ),
    ]),
    h(
      'label',
      { class: 'check' },
      h('input', {
        type: 'checkbox',
        checked: settings.hasShortcuts,
        onchange: (event) => change('hasShortcuts', event.target.checked),
      }),
      'Enable single-key shortcuts',
    ),
  );
}
