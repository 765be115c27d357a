// Rendering: views return virtual nodes, and the differences are applied to the page.
//
// Text always becomes a text node, and attributes come from the code, never from data. A key or value therefore cannot
// contain markup that the browser would interpret.

const SVG = 'http://www.w3.org/2000/svg';
// Set as properties, because their attributes are only initial values.
const PROPERTIES = new Set(['value', 'checked', 'selected', 'indeterminate']);

// Characters that reorder the text around them, or control a terminal into which the text is pasted.
const CONTROLS = /[\u0080-\u009f\u202a-\u202e\u2066-\u2069]/g;

let root;
let view;
let current = [];
let isScheduled = false;
let created = [];

/**
 * Returns a virtual node. `props` are attributes, and event handlers such as `onclick`. Among siblings, nodes with the
 * same `key` keep their element, also if they move. `created` and `removed` are called with the element.
 */
export function h(tag, props, ...children) {
  return { tag, props: props ?? {}, key: props?.key, children: normalize(children), node: null };
}

/**
 * Returns a text as the page shows it.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(CONTROLS, (control) => `\\u{${control.charCodeAt(0).toString(16)}}`);
}

function normalize(children) {
  return children.flat(Infinity).map((child) => {
    if (child?.tag) return child;
    // An empty text keeps the positions of the siblings, so that they keep their elements.
    const text = child === null || child === undefined || typeof child === 'boolean' ? '' : String(child);
    return { tag: '#text', text: visible(text), node: null };
  });
}

/** Shows the result of `build` in `element`, and again after each call of `redraw`. */
export function mount(element, build) {
  root = element;
  view = build;
  draw();
}

/** Draws the page again before the next frame. */
export function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  // Frames stop in hidden tabs, where nothing needs to be drawn.
  requestAnimationFrame(draw);
}

function draw() {
  isScheduled = false;
  const next = normalize([view()]);
  patchChildren(root, current, next, false);
  current = next;
  const callbacks = created;
  created = [];
  for (const [callback, node] of callbacks) callback(node);
}

function patchChildren(parent, before, after, isSvg) {
  const keyed = new Map();
  const unkeyed = [];
  for (const old of before) {
    if (old.key === undefined) unkeyed.push(old);
    else keyed.set(old.key, old);
  }
  const kept = new Set();
  let position = 0;
  for (const vnode of after) {
    const old = vnode.key === undefined ? unkeyed[position++] : keyed.get(vnode.key);
    if (old && old.tag === vnode.tag && !kept.has(old)) {
      kept.add(old);
      patch(old, vnode, isSvg);
    } else {
      create(vnode, isSvg);
    }
  }
  for (const old of before) {
    if (!kept.has(old)) remove(old);
  }
  // From the end, so that elements that keep their order are not moved. Moving one would take its focus.
  let following = null;
  for (let i = after.length - 1; i >= 0; i--) {
    const { node } = after[i];
    if (node.parentNode !== parent || node.nextSibling !== following) parent.insertBefore(node, following);
    following = node;
  }
}

function create(vnode, isSvg) {
  if (vnode.tag === '#text') {
    vnode.node = document.createTextNode(vnode.text);
    return;
  }
  const inSvg = isSvg || vnode.tag === 'svg';
  vnode.node = inSvg ? document.createElementNS(SVG, vnode.tag) : document.createElement(vnode.tag);
  patchChildren(vnode.node, [], vnode.children, inSvg);
  patchProps(vnode.node, {}, vnode.props);
  if (vnode.props.created) created.push([vnode.props.created, vnode.node]);
}

function patch(old, vnode, isSvg) {
  if (old === vnode) return;
  vnode.node = old.node;
  if (vnode.tag === '#text') {
    if (old.text !== vnode.text) vnode.node.data = vnode.text;
    return;
  }
  patchChildren(vnode.node, old.children, vnode.children, isSvg || vnode.tag === 'svg');
  patchProps(vnode.node, old.props, vnode.props);
}

function remove(vnode) {
  vnode.node.remove();
  notifyRemoved(vnode);
}

function notifyRemoved(vnode) {
  vnode.props?.removed?.(vnode.node);
  vnode.children?.forEach(notifyRemoved);
}

function patchProps(node, before, after) {
  for (const name in before) {
    if (!(name in after)) setProp(node, name, undefined, before[name]);
  }
  for (const name in after) {
    if (after[name] !== before[name] || PROPERTIES.has(name)) setProp(node, name, after[name], before[name]);
  }
}

function setProp(node, name, value, old) {
  if (name === 'key' || name === 'created' || name === 'removed') return;
  if (name.startsWith('on')) {
    // A handler that returns false would cancel the event.
    node[name] = value ? (event) => void value(event) : null;
  } else if (name === 'style') {
    // The Content-Security-Policy forbids the attribute, but not single properties.
    for (const property in old) if (!(property in (value ?? {}))) node.style.removeProperty(property);
    for (const property in value) node.style.setProperty(property, value[property]);
  } else if (PROPERTIES.has(name)) {
    const wanted = value ?? (name === 'value' ? '' : false);
    if (node[name] !== wanted) node[name] = wanted;
  } else if (value === undefined || value === null || (value === false && !name.startsWith('aria-'))) {
    node.removeAttribute(name);
  } else {
    node.setAttribute(name, value === true && !name.startsWith('aria-') ? '' : String(value));
  }
}
