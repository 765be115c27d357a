// The tree of keys: parts are loaded when they are shown, and only visible rows have elements.

import * as api from './api.js';
import { h, redraw } from './dom.js';
import { compare, plain, size, toBase64, fromBase64 } from './bytes.js';
import { count } from './format.js';
import { separator } from './settings.js';
import { bytesText, icon } from './ui.js';

const ROW_HEIGHT = 28;
const PAGE = 500;
/** The server's limit. */
const PAGE_MAX = 10_000;
/** Rows of one branch that are loaded to reveal a key. */
const REVEALED_MAX = 100_000;
const EXTRA_ROWS = 8;

/** A tree with the keys below a prefix. `select(node)` is called for the node that the user opens. */
export function keyTree(select) {
  const top = branch({ name: '', is_prefix: true, keys: '0' }, null);
  let rows = [];
  let focused = null;
  let scroller = null;
  let typed = '';
  let typedAt = 0;
  let signal = null;

  function flatten() {
    rows = [];
    const add = (node) => {
      for (const child of node.children) {
        rows.push(child);
        if (child.isOpen) add(child);
      }
      if (node.cursor || node.failure) rows.push(node.rest);
    };
    add(top);
    rows.forEach((row, index) => (row.index = index));
  }

  /** Loads the next part of a branch, or with `isRefresh` all that it has again, after its earlier requests. */
  async function load(node, isRefresh = false, limit = PAGE) {
    node.pending++;
    node.loading = Promise.resolve(node.loading).then(() => request(node, isRefresh, limit));
    await node.loading;
    node.pending--;
    flatten();
    redraw();
  }

  async function request(node, isRefresh, limit) {
    if (!isRefresh && node.isLoaded && !node.cursor) return;
    const isFromStart = isRefresh || !node.isLoaded;
    // With fewer rows than before, the tree would jump.
    const wanted = isRefresh ? Math.max(limit, node.children.length) : limit;
    const body = { prefix: node.name, separator: separator(), cursor: isFromStart ? undefined : node.cursor };
    node.failure = null;
    try {
      const nodes = [];
      let response;
      do {
        response = await api.read('console/tree', { ...body, limit: Math.min(PAGE_MAX, wanted - nodes.length) }, signal);
        nodes.push(...(response.nodes ?? []));
        body.cursor = response.cursor;
      } while (isRefresh && body.cursor && nodes.length < wanted);
      node.children = isFromStart ? merge(node, nodes) : [...node.children, ...nodes.map((child) => branch(child, node))];
      node.cursor = response.cursor ?? '';
      node.total = response.keys ?? '0';
      node.isRestricted = response.restricted;
      node.isLoaded = true;
      if (isFromStart) node.loadedAt = Date.now();
    } catch (failure) {
      if (signal?.aborted) return;
      // The revision of the cursor was compacted: the branch is loaded again from its start.
      if (failure.isCompacted && body.cursor) await request(node, true, limit);
      else node.failure = failure;
    }
  }

  async function toggle(node, isOpen = !node.isOpen) {
    if (!node.is_prefix) return;
    node.isOpen = isOpen;
    flatten();
    redraw();
    if (isOpen && !node.isLoaded) await load(node);
  }

  function focus(node) {
    focused = node;
    const [start, end] = [node.index * ROW_HEIGHT, (node.index + 1) * ROW_HEIGHT];
    if (scroller && start < scroller.scrollTop) scroller.scrollTop = start;
    else if (scroller && end > scroller.scrollTop + scroller.clientHeight)
      scroller.scrollTop = end - scroller.clientHeight;
    redraw();
  }

  function activate(node) {
    focus(node);
    if (node.isRest) {
      load(node.parent);
      return;
    }
    const isSelected = self.selected === node.name && self.isPrefixSelected;
    // On small screens, the selection replaces the tree. The number of keys leads to it.
    if (!node.is_prefix || !isNarrow()) select(node);
    if (node.is_prefix && (!node.isOpen || isSelected || isNarrow())) toggle(node);
  }

  function keydown(event) {
    if (event.ctrlKey || event.metaKey || event.altKey || rows.length === 0) return;
    const at = focused?.index ?? -1;
    const page = Math.max(1, Math.floor((scroller?.clientHeight ?? 0) / ROW_HEIGHT) - 1);
    const go = (index) => focus(rows[Math.max(0, Math.min(rows.length - 1, index))]);
    const actions = {
      ArrowDown: () => go(at + 1),
      ArrowUp: () => go(at - 1),
      PageDown: () => go(at + page),
      PageUp: () => go(at - page),
      Home: () => go(0),
      End: () => go(rows.length - 1),
      ArrowRight: () => focused?.is_prefix && (focused.isOpen ? go(at + 1) : toggle(focused, true)),
      ArrowLeft: () => {
        if (focused?.isOpen) toggle(focused, false);
        else if (focused?.parent && focused.parent !== top) focus(focused.parent);
      },
      Enter: () => focused && activate(focused),
      ' ': () => focused && (focused.is_prefix ? toggle(focused) : activate(focused)),
    };
    if (actions[event.key]) {
      event.preventDefault();
      event.stopPropagation();
      actions[event.key]();
    } else if (event.key.length === 1 && !'/?'.includes(event.key)) {
      event.stopPropagation();
      jump(event.key, at);
    }
  }

  /** Goes to the next row that begins with the typed letters. */
  function jump(letter, at) {
    const now = Date.now();
    typed = now - typedAt < 700 ? typed + letter : letter;
    typedAt = now;
    const start = typed.length === 1 ? at + 1 : Math.max(at, 0);
    const order = [...rows.slice(start), ...rows.slice(0, start)];
    const found = order.find((row) => !row.isRest && plain(row.label).toLowerCase().startsWith(typed.toLowerCase()));
    if (found) focus(found);
  }

  function row(node) {
    const style = { transform: `translateY(${node.index * ROW_HEIGHT}px)`, '--depth': node.depth - 1 };
    const id = `row-${node.index}`;
    if (node.isRest) {
      const { parent } = node;
      // Loads the next part as soon as the row is visible.
      if (parent.pending === 0 && !parent.failure) queueMicrotask(() => load(parent));
      const text = parent.failure ? 'Loading failed. Select to try again.' : 'Loading more…';
      return h(
        'div',
        {
          key: 'rest' + parent.name,
          id,
          class: 'row rest',
          role: 'treeitem',
          'aria-level': node.depth,
          style,
          'aria-selected': false,
          onclick: () => activate(node),
        },
        text,
      );
    }
    const isSelected = self.selected === node.name && self.isPrefixSelected === Boolean(node.is_prefix);
    return h(
      'div',
      {
        key: (node.is_prefix ? 'p' : 'k') + node.name,
        id,
        style,
        role: 'treeitem',
        class: `row${node === focused ? ' focused' : ''}${isSelected ? ' selected' : ''}`,
        'aria-level': node.depth,
        'aria-selected': isSelected,
        'aria-expanded': node.is_prefix ? Boolean(node.isOpen) : undefined,
        onclick: () => activate(node),
      },
      node.is_prefix
        ? h(
            'span',
            {
              class: `twist${node.isOpen ? ' open' : ''}`,
              onclick: (event) => {
                event.stopPropagation();
                focus(node);
                toggle(node);
              },
            },
            icon('chevron'),
          )
        : h('span', { class: 'twist' }),
      h('span', { class: 'row-name mono' }, bytesText(node.label, 200)),
      node.lease && h('span', { class: 'row-lease', title: 'Has a lease' }, icon('leases')),
      node.is_prefix &&
        h(
          'span',
          {
            class: 'row-count',
            onclick: (event) => {
              event.stopPropagation();
              select(node);
            },
          },
          count(node.keys),
        ),
    );
  }

  const self = {
    top,
    /** The selected key or prefix. */
    selected: null,
    isPrefixSelected: false,
    /** Loads the tree again. The same branches stay open, and the others are loaded when they are opened. */
    async reload(newSignal = signal) {
      signal = newSignal;
      const refresh = async (node) => {
        await load(node, true);
        for (const child of node.children) {
          if (child.isOpen) await refresh(child);
          else Object.assign(child, { children: [], cursor: '', isLoaded: false });
        }
      };
      await refresh(top);
    },
    /** Opens all branches that contain the key, and loads them up to it. */
    async reveal(name) {
      const key = fromBase64(name);
      const contains = (node) => {
        const prefix = fromBase64(node.name);
        return node.is_prefix && prefix.length < key.length && prefix.every((byte, i) => byte === key[i]);
      };
      for (let node = top; node;) {
        const lacksKey = ({ cursor, children }) => cursor && !(children.length > 0 && compare(children.at(-1).name, name) >= 0);
        while (lacksKey(node) && !node.children.some(contains) && node.children.length < REVEALED_MAX) {
          await load(node, false, Math.min(PAGE_MAX, Math.max(PAGE, node.children.length)));
          if (node.failure || signal?.aborted || self.selected !== name) return;
        }
        const next = node.children.find(contains);
        if (next) await toggle(next, true);
        node = next;
      }
      const found = rows.find((row) => row.name === name);
      // The rows must be drawn before the tree can scroll to them.
      if (found) requestAnimationFrame(() => focus(found));
    },
    view() {
      const height = scroller?.clientHeight || 800;
      const first = Math.max(0, Math.floor((scroller?.scrollTop ?? 0) / ROW_HEIGHT) - EXTRA_ROWS);
      const visible = rows.slice(first, first + Math.ceil(height / ROW_HEIGHT) + 2 * EXTRA_ROWS);
      const isFocusVisible = focused && visible.includes(focused);
      return h(
        'div',
        {
          class: 'tree',
          role: 'tree',
          tabindex: 0,
          'aria-label': 'Keys',
          'aria-activedescendant': isFocusVisible ? `row-${focused.index}` : undefined,
          created: (node) => {
            scroller = node;
            new ResizeObserver(redraw).observe(node);
          },
          onscroll: redraw,
          onkeydown: keydown,
          onfocus: () => !focused && rows[0] && focus(rows[0]),
        },
        h(
          'div',
          { class: 'tree-rows', role: 'presentation', style: { height: `${rows.length * ROW_HEIGHT}px` } },
          visible.map(row),
        ),
      );
    },
  };
  return self;
}

function isNarrow() {
  return innerWidth <= 760;
}

/** Returns the children of a branch after a new response. Those that exist already stay open. */
function merge(node, nodes) {
  const identity = (child) => `${child.is_prefix ? 'p' : 'k'}${child.name}`;
  const known = new Map(node.children.map((child) => [identity(child), child]));
  return nodes.map((child) => {
    const old = known.get(identity(child));
    // Fields with default values are missing in the response.
    return old ? Object.assign(old, { lease: undefined, keys: '0' }, child) : branch(child, node);
  });
}

/** Adds to a node of the response what the tree needs. */
function branch(node, parent) {
  const depth = parent ? parent.depth + 1 : 0;
  const self = { ...node, depth, parent, children: [], cursor: '', isOpen: false, isLoaded: false, pending: 0 };
  self.label = parent ? toBase64(fromBase64(node.name).subarray(size(parent.name))) : '';
  self.rest = { isRest: true, depth: depth + 1, parent: self, name: null };
  return self;
}
