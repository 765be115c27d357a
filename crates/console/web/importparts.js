// Splits a JSON file that is too large for one request into files of the same kind, and joins their previews.

import { objectMembers } from './jsoncheck.js';

/** Characters of a part. Even at three bytes each, it fits into a request of the default size. */
const PART_LENGTH = 400_000;

/**
 * @typedef {{ changes?: { key: string, value?: string, mod_revision?: string, before?: string }[], unchanged?: string,
 *   leased?: string, atomic?: boolean, undo_prefixes?: string[], notes?: string[] }} Plan
 * @typedef {{ name: string, source: string }} Entry
 */

/**
 * Returns the parts of a file, or nothing unless it is a JSON object in UTF-8.
 * @param {File} file
 * @returns {Promise<string[]>}
 */
export async function split(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  let text, object;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    object = JSON.parse(text);
  } catch {
    return [];
  }
  if (!text.trimStart().startsWith('{')) return [];
  if (Array.isArray(object.kvs)) return splitResponse(object);
  const members = objectMembers(text);
  const keys = members.find(({ name, source }) => name === 'quorate-keys' && source.startsWith('{'));
  if (!keys) return groups(members.map(named)).map((group) => `{${group}}`);
  const others = members.filter((member) => member !== keys).map((member) => `${named(member).source},`);
  return groups(objectMembers(keys.source).map(named)).map((group) => `{${others.join('')}"quorate-keys":{${group}}}`);
}

/**
 * Splits the output of `get -w json`. The server still has to see whether keys or all values are missing.
 * @param {{ kvs: { key?: string, value?: string }[], more?: boolean, count?: number, exported_prefix?: string }} response
 */
function splitResponse({ kvs, more = false, count = 0, exported_prefix: prefix }) {
  const empty = kvs.some((kv) => typeof kv?.value === 'string') ? '' : undefined;
  const entries = kvs.map((kv) => ({ name: String(kv?.key), source: JSON.stringify({ ...kv, value: kv?.value ?? empty }) }));
  const rest = JSON.stringify({ more: more || count > kvs.length, exported_prefix: prefix }).slice(1);
  return groups(entries).map((group) => `{"kvs":[${group}],${rest}`);
}

/** @param {Entry} member */
function named({ name, source }) {
  return { name, source: `${JSON.stringify(name)}:${source}` };
}

/**
 * Returns the entries in groups, separated by commas.
 * @param {Entry[]} entries
 */
function groups(entries) {
  /** @type {string[]} */
  const texts = [];
  const names = new Set();
  for (const { name, source } of entries) {
    // The server would not notice this across two parts.
    if (names.has(name)) throw new Error(`The name ${JSON.stringify(name.slice(0, 60))} occurs twice.`);
    names.add(name);
    const last = texts.length - 1;
    if (last >= 0 && texts[last].length + source.length < PART_LENGTH) texts[last] += `,${source}`;
    else texts.push(source);
  }
  return texts;
}

/**
 * @param {Plan[]} plans
 * @returns {Plan}
 */
export function join(plans) {
  const sum = (/** @type {'unchanged' | 'leased'} */ field) =>
    String(plans.reduce((total, plan) => total + Number(plan[field] ?? 0), 0));
  const changing = plans.filter((plan) => plan.changes?.length);
  const changes = changing.flatMap((plan) => plan.changes ?? []);
  if (new Set(changes.map(({ key }) => key)).size < changes.length) throw new Error('Two names result in the same key.');
  // A rollback must not meet a key twice.
  const prefixes = [...new Set(changing.flatMap((plan) => plan.undo_prefixes ?? []))].map(atob);
  const widest = prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
  return {
    changes,
    unchanged: sum('unchanged'),
    leased: sum('leased'),
    atomic: changing.length === 1 && changing[0].atomic,
    undo_prefixes: widest.map(btoa),
    notes: [...new Set(plans.flatMap((plan) => plan.notes ?? []))],
  };
}
