// The name and URLs of a new member, and the flags that start it.

import { h } from './dom.js';
import { hex } from './format.js';
import { button, copy } from './ui.js';

/** @typedef {{ id: string, name?: string, peer_urls?: string[] }} Member */

/** @param {string} text */
export function splitUrls(text) {
  return text.split(/[\s,]+/).filter(Boolean);
}

/**
 * Returns why a new member cannot have a name. An empty field is left to the browser.
 * @param {string} name
 * @param {Member[]} members
 */
export function nameRefusal(name, members) {
  // Commas and equals signs separate the parts of `--initial-cluster`.
  if (/[\s,=]/.test(name.trim()) || /^\s+$/.test(name)) return 'Choose a name without spaces, commas and equals signs.';
  if (name && members.some((member) => member.name === name.trim())) return `Choose another name: ${name.trim()} is a member already.`;
  return undefined;
}

/**
 * Returns why a new member cannot have these peer URLs.
 * @param {string[]} urls
 * @param {Member[]} members
 */
export function urlsRefusal(urls, members) {
  const invalid = urls.find((url) => !/^(https?:\/\/[^/]+:\d+|unixs?:\/\/.+)$/i.test(url));
  if (invalid) return `Write each peer URL with its scheme and port, and without a path, like ${members[0].peer_urls?.[0]}.`;
  const owner = members.find((member) => member.peer_urls?.some((url) => urls.includes(url)));
  return owner && `Choose another peer URL: member ${owner.name || hex(owner.id)} has this one.`;
}

/**
 * Returns the flags that start a member for the first time, with a button that copies them.
 * @param {string} name
 * @param {string} id
 * @param {Member[]} members Including this one.
 */
export function startFlags(name, id, members) {
  // A member that has not started has no name. Any will do, because members are matched by their URLs.
  /** @type {(member: Member) => string} */
  const nameOf = (member) => (member.id === id ? name : member.name || hex(member.id));
  const flags = {
    name,
    'initial-advertise-peer-urls': members.find((member) => member.id === id)?.peer_urls ?? [],
    'initial-cluster': members.flatMap((member) => (member.peer_urls ?? []).map((url) => `${nameOf(member)}=${url}`)),
    'initial-cluster-state': 'existing',
  };
  const text = Object.entries(flags).map(([flag, value]) => `--${flag}=${shellWord(String(value))}`).join(' ');
  return [
    'Start it with an empty data directory, its listen and client URLs, and:',
    h('code', {}, text),
    button('Copy flags', () => copy(text, 'Flags'), undefined),
  ];
}

/** @param {string} text */
export function shellWord(text) {
  return /^[\w.,:/=@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
