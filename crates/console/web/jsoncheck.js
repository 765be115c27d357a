// Finds the position of an error in JSON. The messages of browsers differ, and some have no position.

const TOKEN = /[ \t\r\n]*("[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^ \t\r\n{}[\],:"]+|"|$)/y;

/** What can follow, with the words for an error. */
const EXPECTED = { value: 'a value', name: 'a name in double quotes', colon: 'a colon', more: '' };

/**
 * Returns `line 3, column 7` for a position in a text.
 * @param {string} text
 * @param {number} offset
 * @returns {string}
 */
function place(text, offset) {
  const lines = text.slice(0, offset).split('\n');
  return `line ${lines.length}, column ${lines[lines.length - 1].length + 1}`;
}

/**
 * Returns the first error with its position, or `null` for valid JSON.
 * @param {string} text
 * @returns {string | null}
 */
export function jsonError(text) {
  if (isValid(text)) return null;
  /** @type {string[]} Closing brackets of the open objects and arrays. */
  const open = [];
  /** @type {keyof typeof EXPECTED} */
  let next = 'value';
  let before = '';
  TOKEN.lastIndex = 0;
  for (;;) {
    const token = TOKEN.exec(text)?.[1] ?? '';
    const closing = open.at(-1);
    if (token === closing && (next === 'more' || before === '{' || before === '[')) {
      open.pop();
      next = 'more';
    } else if (next === 'more' && token === ',' && closing) next = closing === '}' ? 'name' : 'value';
    else if (next === 'colon' && token === ':') next = 'value';
    else if (next === 'name' && token.startsWith('"') && isValid(token)) next = 'colon';
    else if (next === 'value' && (token === '{' || token === '[')) {
      open.push(token === '{' ? '}' : ']');
      next = token === '{' ? 'name' : 'value';
    } else if (next === 'value' && isValid(token)) next = 'more';
    else {
      const expected = EXPECTED[next] || (closing ? `a comma or ${closing}` : 'the end');
      const found = token ? token.slice(0, 20) : 'the end';
      return `${place(text, TOKEN.lastIndex - token.length)}: expected ${expected}, but found ${found}`;
    }
    before = token;
  }
}

/**
 * Returns the members of a valid JSON object with their text as it was written. `JSON.parse` would round large numbers,
 * and drop a member whose name is repeated.
 * @param {string} text
 * @returns {{ name: string, source: string }[]}
 */
export function objectMembers(text) {
  const next = () => TOKEN.exec(text)?.[1] ?? '';
  const members = [];
  TOKEN.lastIndex = 0;
  next();
  for (let name = next(); name.startsWith('"'); name = next()) {
    next();
    const start = TOKEN.lastIndex;
    let depth = 0;
    do {
      const token = next();
      if (token === '{' || token === '[') depth++;
      else if (token === '}' || token === ']') depth--;
    } while (depth > 0);
    members.push({ name: JSON.parse(name), source: text.slice(start, TOKEN.lastIndex).trim() });
    next();
  }
  return members;
}

/**
 * @param {string} text
 * @returns {boolean}
 */
function isValid(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
