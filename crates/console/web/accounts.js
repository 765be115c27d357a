// Changes of users and roles. Each confirmation says who gains or loses what.

import * as api from './api.js';
import { encode, prefixEnd } from './bytes.js';
import * as cluster from './cluster.js';
import * as session from './session.js';

/** @typedef {import('./confirm.js').Change} Change */
/** @typedef {import('./confirm.js').Values} Values */
/** @typedef {{ name: string, roles: string[], hasNoPassword?: boolean }} User */
/** @typedef {{ permType?: string, key?: string, range_end?: string }} Permission */

/**
 * @param {string} path Follows `auth/`.
 * @param {object} request
 */
async function write(path, request) {
  await api.write(`auth/${path}`, request);
}

/**
 * @param {boolean} isRoot Whether the change takes away the user root, the role root, or that role from that user.
 */
function keepsRoot(isRoot) {
  const isRefused = isRoot && cluster.overview.data?.auth_enabled;
  return isRefused ? 'While authentication is on, the user root must exist and have the role root.' : undefined;
}

/** @param {string} name Of a new user or role. */
function paddedName(name) {
  return name === name.trim() ? undefined : 'The name begins or ends with white space.';
}

/** @param {Values} values */
function mismatch({ password, again }) {
  return password === again ? undefined : 'The passwords do not match.';
}

/**
 * @param {(values: Values) => boolean} [isShown]
 * @returns {import('./confirm.js').Field[]}
 */
function passwordFields(isShown) {
  return [
    { name: 'password', label: 'Password', isSecret: true, isShown },
    { name: 'again', label: 'Confirm password', isSecret: true, isShown },
  ];
}

/** @param {string} name */
function ownAccount(name) {
  return name === session.state.user && 'You are logged in as this user.';
}

/**
 * Returns the sentence that names the users of a role.
 * @param {string} role
 * @param {User[]} users
 */
function holders(role, users) {
  const names = users.filter(({ roles }) => roles.includes(role)).map(({ name }) => name);
  return names.length === 0 ? 'No user has this role.' : `This affects ${names.join(', ')} at once.`;
}

/**
 * @param {User[]} users
 * @returns {Change}
 */
export function enableAuth(users) {
  const root = users.find(({ name }) => name === 'root');
  const hasRole = root?.roles.includes('root');
  return {
    title: 'Turn on authentication',
    action: 'Turn on',
    done: 'turned on',
    isDangerous: true,
    effect: () => ({
      lines: [
        'From then on, every client without a user fails, and loses its leases. Add the users of your applications first.',
        root && !hasRole && 'The user root gets the role root.',
        root?.hasNoPassword && 'root has no password, so you will need its client certificate to manage the cluster.',
      ],
      refusal: root ? undefined : 'Add a user named root first.',
    }),
    async run() {
      if (!hasRole) await write('user/grant', { user: 'root', role: 'root' });
      await write('enable', {});
      if (session.isFixed) cluster.refresh();
      else session.requireLogin();
    },
  };
}

/** @returns {Change} */
export function addUser() {
  const hasPassword = (/** @type {Values} */ { login }) => login === 'password';
  return {
    title: 'Add a user',
    action: 'Add',
    done: 'added',
    fields: [
      { name: 'name', label: 'Name' },
      {
        name: 'login',
        label: 'Logs in with',
        options: [
          ['password', 'a password'],
          ['certificate', 'a client certificate only'],
        ],
      },
      ...passwordFields(hasPassword),
    ],
    effect: (values) => ({
      lines: ['The user cannot access any keys until you grant a role.'],
      refusal: paddedName(values.name) ?? (hasPassword(values) ? mismatch(values) : undefined),
    }),
    run: (values) => {
      const login = hasPassword(values) ? { password: values.password } : { options: { no_password: true } };
      return write('user/add', { name: values.name, ...login });
    },
  };
}

/**
 * @param {string} name
 * @returns {Change}
 */
export function changePassword(name) {
  return {
    title: `Change the password of ${name}`,
    action: 'Change',
    done: 'changed',
    fields: passwordFields(),
    effect: (values) => ({
      lines: ['This ends the logins and watches that were opened with the old password. Clients that still use it will fail, and lose their leases.', ownAccount(name)],
      refusal: mismatch(values),
    }),
    run: ({ password }) => write('user/changepw', { name, password }),
  };
}

/**
 * @param {string} name
 * @returns {Change}
 */
export function deleteUser(name) {
  return {
    title: `Delete the user ${name}`,
    action: 'Delete',
    done: 'deleted',
    isDangerous: true,
    effect: () => ({
      lines: ['This logs the user out and cancels their watches. No keys are deleted.', ownAccount(name)],
      refusal: keepsRoot(name === 'root'),
    }),
    run: () => write('user/delete', { name }),
  };
}

/**
 * @param {User} user
 * @param {string[]} roles All roles.
 * @returns {Change}
 */
export function grantRole({ name, roles: own }, roles) {
  // The role root can be granted without having been added.
  const missing = [...roles.filter((role) => role !== 'root'), 'root'].filter((role) => !own.includes(role));
  return {
    title: `Grant a role to ${name}`,
    action: 'Grant',
    done: 'granted',
    fields: [{ name: 'role', label: 'Role', options: missing.map((role) => [role, role]) }],
    effect: ({ role }) => {
      if (!role) return { lines: [], refusal: `${name} already has every role.` };
      const gain = role === 'root' ? 'can then access all keys, and manage users and members' : 'gets its permissions';
      return { lines: [`${name} ${gain}.`] };
    },
    run: ({ role }) => write('user/grant', { user: name, role }),
  };
}

/**
 * @param {string} name
 * @param {string} role
 * @returns {Change}
 */
export function revokeRole(name, role) {
  return {
    title: `Revoke the role ${role} from ${name}`,
    action: 'Revoke',
    done: 'revoked',
    isDangerous: true,
    effect: () => ({
      lines: [`${name} loses the permissions that no other role grants.`, ownAccount(name)],
      refusal: keepsRoot(name === 'root' && role === 'root'),
    }),
    run: () => write('user/revoke', { name, role }),
  };
}

/** @returns {Change} */
export function addRole() {
  return {
    title: 'Add a role',
    action: 'Add',
    done: 'added',
    fields: [{ name: 'name', label: 'Name' }],
    effect: ({ name }) => ({
      lines: [name === 'root' ? 'This role permits everything.' : 'The role permits nothing until you add a permission.'],
      refusal: paddedName(name),
    }),
    run: ({ name }) => write('role/add', { name }),
  };
}

/**
 * @param {string} role
 * @param {User[]} users
 * @returns {Change}
 */
export function deleteRole(role, users) {
  return {
    title: `Delete the role ${role}`,
    action: 'Delete',
    done: 'deleted',
    isDangerous: true,
    effect: () => ({
      lines: ['Its users lose the permissions that no other role grants.', holders(role, users)],
      refusal: keepsRoot(role === 'root'),
    }),
    run: () => write('role/delete', { role }),
  };
}

/**
 * @param {string} role
 * @param {User[]} users
 * @returns {Change}
 */
export function grantPermission(role, users) {
  return {
    title: `Add a permission to ${role}`,
    action: 'Add',
    done: 'added',
    fields: [
      {
        name: 'type',
        label: 'May',
        options: [
          ['READ', 'read'],
          ['READWRITE', 'read and write'],
          ['WRITE', 'write, but not read'],
        ],
      },
      {
        name: 'range',
        label: 'Keys',
        options: [
          ['prefix', 'all keys that begin with'],
          ['key', 'one key'],
          ['all', 'all keys'],
        ],
      },
      { name: 'key', label: 'Key or prefix', isShown: ({ range }) => range !== 'all' },
    ],
    effect: ({ type }) => ({
      lines: [
        type === 'WRITE' && 'The console, locks and conditional writes also need to read the keys. For those, choose “read and write”.',
        'It replaces a permission of this role for exactly the same keys.',
        holders(role, users),
      ],
    }),
    run: ({ type, range, key: text }) => {
      const key = encode(range === 'all' ? '\0' : text);
      const end = { key: '', prefix: prefixEnd(key), all: key }[range];
      return write('role/grant', { name: role, perm: { permType: type, key, range_end: end } });
    },
  };
}

/**
 * @param {string} role
 * @param {Permission} permission
 * @param {() => unknown} describe Returns the permission in words.
 * @param {User[]} users
 * @returns {Change}
 */
export function revokePermission(role, { key, range_end: end }, describe, users) {
  return {
    title: `Revoke a permission from ${role}`,
    action: 'Revoke',
    done: 'revoked',
    isDangerous: true,
    effect: () => ({ lines: [describe(), holders(role, users)] }),
    run: () => write('role/revoke', { role, key, range_end: end }),
  };
}
