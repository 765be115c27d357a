// Leased keys, and the services that they form. The rules are those of `quoratectl services`.

import * as api from './api.js';
import { fromBase64 } from './bytes.js';
import { hex } from './format.js';

const KEYS_MAX = 20_000;
const URL_SCHEME_END = /:\/\//;
const ADDRESS_FIELD = /^(addr|address|endpoints?|url|host|ip)$/i;
const decoder = new TextDecoder();

/**
 * @typedef {import('./attribution.js').LeasedKey & { origin?: string }} LeasedKey
 * @typedef {{ kind?: string, key: string, value?: string, lease?: string, revision: string, time_ms?: string,
 *   user?: string }} LeasedKeyEvent
 * @typedef {{ keys: LeasedKey[], events?: LeasedKeyEvent[], cursor?: string, restricted?: boolean,
 *   missing_members?: string[], time_ms?: string }} LeasedKeys
 * @typedef {{ prefix: string, instances: LeasedKey[] }} Service
 */

/**
 * Loads the leased keys under a prefix. The result has a cursor if there are too many.
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<LeasedKeys>}
 */
export async function loadLeasedKeys(prefix, signal) {
  const request = { prefix, limit: 10_000 };
  const all = await api.read('console/leased-keys', request, signal);
  all.keys ??= [];
  while (all.cursor && all.keys.length < KEYS_MAX) {
    try {
      const { keys = [], cursor } = await api.read('console/leased-keys', { ...request, cursor: all.cursor }, signal);
      all.keys.push(...keys);
      all.cursor = cursor;
    } catch (failure) {
      if (!failure.isCompacted) throw failure;
      return loadLeasedKeys(prefix, signal);
    }
  }
  return all;
}

/**
 * Returns whether a key claims a lock, or is known to be a candidate in an election.
 * @param {LeasedKey} item
 */
export function isClaim(item) {
  return item.origin === 'CAMPAIGN' || (!item.value && mayBeClaim(item));
}

/**
 * Returns whether a key is named after its lease, and no member remembers how it was created.
 * @param {LeasedKey} item
 */
export function mayBeClaim({ key, lease, origin }) {
  return !origin && atob(key).endsWith(`/${hex(lease.id)}`);
}

/**
 * Returns whether the key, the value or one of the names contains a text, which is given in lowercase.
 * @param {string} text
 * @param {{ key: string, value?: string }} item
 * @param {import('./attribution.js').Owner} [owner]
 */
export function matches(text, { key, value }, { user, certificate, address, library } = {}) {
  if (!text) return true;
  // Decoding UTF-8 for every key on each keystroke is slow, and ASCII text is found without it.
  const isAscii = /^[ -~]*$/.test(text);
  const decoded = [key, value ?? ''].map((base64) => (isAscii ? atob(base64) : decoder.decode(fromBase64(base64))));
  return [...decoded, user, certificate, address, library].some((part) => part?.toLowerCase().includes(text));
}

/**
 * Splits a JSON object into addresses and tags such as `zone=a`. Other values have neither.
 * @param {string} value
 * @returns {{ addresses: string[], tags: string[] }}
 */
export function registration(value) {
  const text = decoder.decode(fromBase64(value));
  /** @type {(name: string, item: unknown, context?: { source?: string }) => unknown} */
  const asWritten = (_, item, context) => (typeof item === 'number' ? (context?.source ?? item) : item);
  let record;
  try {
    record = /^\s*\{/.test(text) ? JSON.parse(text, asWritten) : {};
  } catch {
    // The member cuts long values.
    return { addresses: /"Addr":\s*"([^"\\]+)"/.exec(text)?.slice(1) ?? [], tags: [] };
  }
  // etcd's naming package stores an operation, which is always "add".
  if (record.Addr) delete record.Op;
  const fields = leaves(record, '');
  const hosts = fields.filter(([name]) => ADDRESS_FIELD.test(name));
  const port = hosts.length === 1 && !hosts[0][1].includes(':') && fields.find(([name]) => /^port$/i.test(name));
  const others = fields.filter((field) => field !== port && !hosts.includes(field));
  return {
    addresses: hosts.map(([, host]) => (port ? `${host}:${port[1]}` : host)),
    tags: others.map((field) => field.join('=').replace(/^(meta|metadata|tags)[.=]/i, '')),
  };
}

/**
 * @param {unknown} item
 * @param {string} path
 * @returns {[string, string][]}
 */
function leaves(item, path) {
  if (item === null || item === '') return [];
  if (typeof item !== 'object') return [[path, String(item)]];
  if (Array.isArray(item)) return item.flatMap((element) => leaves(element, path));
  return Object.entries(item).flatMap(([name, child]) => leaves(child, path ? `${path}.${name}` : name));
}

/**
 * Groups keys by their parent prefix. A URL at the end of a key counts as one level.
 * @param {LeasedKey[]} keys
 * @param {string} separator Only for keys without a slash.
 * @returns {Service[]}
 */
export function groupByService(keys, separator) {
  /** @type {Map<string, LeasedKey[]>} */
  const groups = new Map();
  for (const item of keys) {
    const [path] = atob(item.key).split(URL_SCHEME_END, 1);
    const parent = path.slice(0, path.lastIndexOf(path.includes('/') ? '/' : separator) + 1);
    if (!groups.has(parent)) groups.set(parent, []);
    groups.get(parent).push(item);
  }
  return [...groups.keys()].sort().map((parent) => ({ prefix: btoa(parent), instances: groups.get(parent) }));
}
