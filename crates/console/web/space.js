// Which children of a prefix use the most space.

import * as api from './api.js';
import { toAddress } from './bytes.js';
import { h } from './dom.js';
import { unlessUnsupported } from './failure.js';
import { bytes, count, plural } from './format.js';
import { resource } from './resource.js';
import { separator } from './settings.js';
import { bytesText, empty, loaded, shareBar, table } from './ui.js';

const NODES_MAX = 20_000;
const SHOWN = 50;

/**
 * @typedef {{ name?: string, is_prefix?: boolean, keys?: string, bytes?: string | number, history_bytes?: string,
 *   estimated?: boolean }} SizeNode
 * @typedef {{ nodes?: SizeNode[], total?: SizeNode, restricted?: boolean, partial?: boolean, lacksHistory?: boolean }} Level
 */

/**
 * Returns the list of the largest children.
 * @param {string} prefix In base64.
 * @param {() => void} [onOpen] Called when the user opens a child.
 * @returns {{ close: () => void, reload: () => void, view: () => unknown }}
 */
export function spaceList(prefix, onOpen) {
  const level = resource((/** @type {AbortSignal} */ signal) => load(prefix, signal));
  level.reload();
  return { close: level.close, reload: level.reload, view: () => loaded(level, (/** @type {Level} */ data) => view(data, onOpen)) };
}

/**
 * Loads a level. One with only one prefix is skipped, as `/` above `/registry/`.
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<Level>}
 */
async function load(prefix, signal) {
  const request = { prefix, separator: separator(), limit: SHOWN + 1 };
  const level = (await api.read('console/sizes', request, signal).catch(unlessUnsupported)) ?? (await loadTree(prefix, signal));
  if (level.nodes?.length !== 1 || !level.nodes[0].is_prefix) return level;
  return { ...(await load(level.nodes[0].name, signal)), restricted: level.restricted };
}

/**
 * Loads the sizes of the current values, which is all that version 0.3 knows.
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<Level>}
 */
async function loadTree(prefix, signal) {
  /** @type {SizeNode[]} */
  const nodes = [];
  let response;
  do {
    const request = { prefix, separator: separator(), with_bytes: true, limit: 5000, cursor: response?.cursor };
    response = await api.read('console/tree', request, signal);
    nodes.push(...(response.nodes ?? []));
  } while (response.cursor && nodes.length < NODES_MAX);
  nodes.sort((a, b) => size(b) - size(a));
  const total = { bytes: nodes.reduce((sum, node) => sum + size(node), 0), estimated: nodes.some((node) => node.estimated) };
  return { nodes, total, partial: Boolean(response.cursor), restricted: response.restricted, lacksHistory: true };
}

/** @param {SizeNode} node */
function size(node) {
  return Number(node.bytes ?? 0) + Number(node.history_bytes ?? 0);
}

/**
 * @param {Level} level
 * @param {() => void} [onclick]
 */
function view({ nodes = [], total = {}, partial, restricted, lacksHistory }, onclick) {
  if (nodes.length === 0 && restricted) return empty('No keys that you can read', 'Other keys are not counted.');
  if (nodes.length === 0) return empty('No keys', 'Nothing here uses any space.');
  /** @type {{ title: string, isNumber?: boolean, cell: (node: SizeNode) => unknown }[]} */
  const columns = [
    {
      title: 'Name',
      cell: (node) => {
        const href = `#/keys/${toAddress(node.name)}${node.is_prefix ? '*' : ''}`;
        return [h('a', { class: 'mono key', href, onclick }, bytesText(node.name, 300)), shareBar(size(node), size(total))];
      },
    },
    { title: 'Keys', isNumber: true, cell: (node) => count(node.keys) },
    !lacksHistory && { title: 'Current', isNumber: true, cell: (node) => bytes(node.bytes) },
    !lacksHistory && { title: 'History', isNumber: true, cell: (node) => bytes(node.history_bytes) },
    { title: 'Total', isNumber: true, cell: (node) => `${node.estimated ? 'about ' : ''}${bytes(size(node))}` },
  ];
  const entries = nodes.length > SHOWN ? 'total' : plural(nodes.length, 'entry', 'entries');
  return [
    table('Space', columns.filter(Boolean), nodes.slice(0, SHOWN), undefined),
    h(
      'p',
      { class: 'muted small' },
      `${total.estimated ? 'About ' : ''}${bytes(size(total))} in ${entries}, `,
      lacksHistory ? 'without history. ' : `including ${bytes(total.history_bytes)} of history that a compaction would free. `,
      nodes.length > SHOWN && `The largest ${SHOWN} entries are shown. `,
      partial && 'There are too many entries to compare them all. ',
      restricted && 'Only keys that you can read are counted.',
    ),
  ];
}
