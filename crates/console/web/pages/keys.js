// The tree of keys with the selected key or prefix beside it, and the search.

import { ageView } from '../age.js';
import { fromAddress, toAddress } from '../bytes.js';
import * as cluster from '../cluster.js';
import { h, redraw } from '../dom.js';
import { plural } from '../format.js';
import { search } from '../search.js';
import * as session from '../session.js';
import { change, SEPARATORS, settings } from '../settings.js';
import { button, bytesText, empty, failureView, icon, iconButton } from '../ui.js';
import { keyTree } from '../tree.js';
import { keyPanel } from './key.js';
import { prefixPanel } from './prefix.js';

const TARGETS = [
  ['KEYS_AND_VALUES', 'Names and values'],
  ['KEYS', 'Names'],
  ['VALUES', 'Values'],
];

// An address that ends with this is a prefix. In keys it is escaped.
const PREFIX_MARK = '*';
const DELETED = '*deleted';

let tree = newTree();
let controller = null;
let address = null;
let panel = null;
let selected = '';
let results = null;
const query = { text: '', target: 'KEYS_AND_VALUES', regex: false, caseSensitive: false, prefix: '' };

session.whenEnded(() => {
  tree = newTree();
  Object.assign(query, { text: '', prefix: '' });
});

function newTree() {
  return keyTree((node) => {
    location.hash = `#/keys/${toAddress(node.name)}${node.is_prefix ? PREFIX_MARK : ''}`;
  });
}

export const keysPage = {
  open(next) {
    if (!controller) {
      controller = new AbortController();
      tree.reload(controller.signal).then(() => tree.selected && tree.reveal(tree.selected));
    }
    if (next === address) return;
    panel?.close();
    address = next;
    const isAll = ['', PREFIX_MARK, DELETED].includes(address);
    const isPrefix = isAll || address.endsWith(PREFIX_MARK);
    selected = isAll ? '' : fromAddress(isPrefix ? address.slice(0, -1) : address);
    tree.selected = isAll ? null : selected;
    tree.isPrefixSelected = isPrefix;
    panel = isPrefix
      ? prefixPanel(selected, { revision: () => cluster.overview.data?.header?.revision, onChanged: refresh })
      : keyPanel(selected, refresh);
    if (address === DELETED) panel.select('deleted');
    if (tree.top.isLoaded && tree.selected) tree.reveal(selected);
  },
  close() {
    controller?.abort();
    controller = null;
    panel?.close();
    panel = null;
    address = null;
    results?.close();
    results = null;
  },
  view: () => [
    h('h1', { class: 'visually-hidden' }, 'Keys'),
    h(
      'div',
      { class: `split${address ? ' has-selection' : ''}` },
      h('section', { class: 'side', 'aria-label': 'All keys' }, searchForm(), results ? results.view() : [treeView(), links()]),
      h(
        'section',
        { class: 'panel card', 'aria-label': 'Selection' },
        address && h('a', { class: 'back', href: '#/keys/' }, icon('back'), 'All keys'),
        panel?.view(),
      ),
    ),
  ],
};

function refresh() {
  // A change can end after its page was closed.
  if (!panel) return;
  tree.reload();
  panel.reload();
}

function treeView() {
  const { top } = tree;
  if (top.failure) return failureView(top.failure, () => tree.reload());
  if (!top.isLoaded) return h('p', { class: 'loading', role: 'status' }, 'Loading…');
  if (top.children.length === 0 && !top.cursor) {
    return top.isRestricted
      ? empty('No keys that you can read', 'The console needs read permission, even to write a key. The Access page shows yours.')
      : empty(
          'No keys yet',
          'Create one with ',
          h('code', {}, 'quoratectl put greeting hello'),
          session.state.isEditing ? ', or with New key.' : ', or turn on editing.',
        );
  }
  return [
    tree.view(),
    h(
      'div',
      { class: 'side-foot' },
      h('span', {}, plural(top.total, 'key')),
      top.isRestricted && h('span', { class: 'muted' }, 'Only those that you can read'),
      ageView(top.loadedAt),
      separatorChoice(),
      button('Refresh', refresh, { class: 'quiet' }),
    ),
  ];
}

function links() {
  const onclick = () => address === DELETED && panel.select('deleted');
  return h(
    'div',
    { class: 'side-foot' },
    h('a', { href: `#/keys/${DELETED}`, onclick }, 'Recently deleted'),
    // A phone shows the panel of all keys only on request.
    h('a', { class: 'phone', href: `#/keys/${PREFIX_MARK}` }, session.state.isEditing ? 'New key, import and export' : 'Changes and export'),
  );
}

function separatorChoice() {
  const choose = (event) => {
    change('separator', event.target.value);
    tree.reload();
  };
  const options = SEPARATORS.map((value) => h('option', { value }, value));
  const select = h('select', { class: 'mono', value: settings.separator, onchange: choose }, options);
  return h('label', { class: 'check' }, 'Separator', select);
}

function searchForm() {
  const start = (event) => {
    event?.preventDefault();
    if (query.text === '') query.prefix = '';
    results?.close();
    results =
      query.text === ''
        ? null
        : search({
            query: query.text,
            target: query.target,
            regex: query.regex,
            case_sensitive: query.caseSensitive,
            prefix: query.prefix,
          });
    redraw();
  };
  const clear = () => {
    query.text = '';
    start();
    document.getElementById('search').focus();
  };
  // The chosen prefix stays while the user opens results.
  const prefix = query.prefix || (tree.isPrefixSelected && selected);
  const check = (label, name, on = true, off = false) =>
    h(
      'label',
      { class: 'check' },
      h('input', {
        type: 'checkbox',
        checked: Boolean(query[name]),
        onchange: (event) => {
          query[name] = event.target.checked ? on : off;
          redraw();
          if (results) start();
        },
      }),
      label,
    );
  return h(
    'form',
    { class: 'search', role: 'search', onsubmit: start },
    h(
      'div',
      { class: 'search-field' },
      icon('search'),
      h('input', {
        id: 'search',
        type: 'text',
        placeholder: 'Search',
        'aria-label': 'Search in keys and values',
        value: query.text,
        autocomplete: 'off',
        autocapitalize: 'off',
        spellcheck: 'false',
        enterkeyhint: 'search',
        oninput: (event) => {
          query.text = event.target.value;
          if (query.text === '') start();
          redraw();
        },
        onkeydown: (event) => event.key === 'Escape' && clear(),
      }),
      query.text && iconButton('close', 'Clear the search', clear),
    ),
    query.text &&
      h(
        'div',
        { class: 'search-options' },
        h(
          'select',
          {
            'aria-label': 'Search in',
            value: query.target,
            onchange: (event) => {
              query.target = event.target.value;
              if (results) start();
            },
          },
          TARGETS.map(([value, label]) => h('option', { value }, label)),
        ),
        check('Regex', 'regex'),
        check('Match case', 'caseSensitive'),
        prefix && check(['Only in ', h('span', { class: 'mono key' }, bytesText(prefix, 60))], 'prefix', prefix, ''),
        !results && h('button', { type: 'submit', class: 'primary' }, 'Search'),
      ),
  );
}
