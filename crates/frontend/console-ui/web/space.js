// Which children of a prefix take the space.

import * as api from './api.js';
import { toAddress } from './bytes.js';
import { h } from './dom.js';
import { bytes, count, plural } from './format.js';
import { resource } from './resource.js';
import { separator } from './settings.js';
import { bytesText, empty, loaded, table } from './ui.js';

const NODES_MAX = 20_000;
const SHOWN = 50;

/** @typedef {{ name: string, is_prefix?: boolean, keys: string, bytes?: string, estimated?: boolean }} TreeNode */
/** @typedef {{ nodes: TreeNode[], isCut: boolean, isRestricted: boolean }} Level */

/**
 * Returns the list of the largest children.
 * @param {string} prefix In base64.
 * @returns {{ close: () => void, view: () => unknown }}
 */
export function spaceList(prefix) {
  const level = resource((/** @type {AbortSignal} */ signal) => load(prefix, signal));
  level.reload();
  return { close: level.close, view: () => loaded(level, view) };
}

/**
 * Loads a level. One with only one prefix is skipped, as `/` above `/registry/`.
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<Level>}
 */
async function load(prefix, signal) {
  /** @type {TreeNode[]} */
  const nodes = [];
  let response;
  do {
    const request = { prefix, separator: separator(), with_bytes: true, limit: 5000, cursor: response?.cursor };
    response = await api.read('console/tree', request, signal);
    nodes.push(...(response.nodes ?? []));
  } while (response.cursor && nodes.length < NODES_MAX);
  if (nodes.length === 1 && nodes[0].is_prefix) return load(nodes[0].name, signal);
  nodes.sort((a, b) => size(b) - size(a));
  return { nodes, isCut: Boolean(response.cursor), isRestricted: Boolean(response.restricted) };
}

/** @param {TreeNode} node */
function size(node) {
  return Number(node.bytes ?? 0);
}

/** @param {Level} level */
function view({ nodes, isCut, isRestricted }) {
  if (nodes.length === 0) return empty('No keys', 'Nothing here takes space.');
  const total = nodes.reduce((sum, node) => sum + size(node), 0);
  const isEstimated = nodes.some((node) => node.estimated);
  /** @type {{ title: string, isNumber?: boolean, cell: (node: TreeNode) => unknown }[]} */
  const columns = [
    {
      title: 'Name',
      cell: (node) => {
        const href = `#/keys/${toAddress(node.name)}${node.is_prefix ? '*' : ''}`;
        const fill = h('span', { class: 'meter-fill', style: { width: `${((100 * size(node)) / total).toFixed(1)}%` } });
        return [h('a', { class: 'mono key', href }, bytesText(node.name, 300)), h('span', { class: 'meter' }, fill)];
      },
    },
    { title: 'Keys', isNumber: true, cell: (node) => count(node.keys) },
    { title: 'Size', isNumber: true, cell: (node) => `${node.estimated ? 'about ' : ''}${bytes(size(node))}` },
  ];
  return [
    table('Space', columns, nodes.slice(0, SHOWN), undefined),
    h(
      'p',
      { class: 'muted small' },
      `${isEstimated ? 'About ' : ''}${bytes(total)} in ${plural(nodes.length, 'entry', 'entries')}, without history. `,
      nodes.length > SHOWN && `The largest ${SHOWN} are shown. `,
      isCut && 'There are more entries, which are not counted. ',
      isRestricted && 'Keys that you may not read are left out.',
    ),
  ];
}
