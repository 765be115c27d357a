// Users, roles, and the question "may this user do this, and why?".

import * as accounts from '../accounts.js';
import * as api from '../api.js';
import { encode, fromBase64, plain, prefixEnd } from '../bytes.js';
import * as cluster from '../cluster.js';
import { confirmChange } from '../confirm.js';
import { h, redraw } from '../dom.js';
import { ACTIONS, decide } from '../permissions.js';
import { resource } from '../resource.js';
import * as session from '../session.js';
import { badge, bytesText, button, empty, field, iconButton, loaded, table } from '../ui.js';

const TYPES = { READ: 'read', WRITE: 'write', READWRITE: 'read and write' };

const question = { user: '', action: 'READ', key: '', isPrefix: false };
session.whenEnded(() => Object.assign(question, { user: '', key: '' }));

const access = resource(async (signal) => {
  const { user } = session.state;
  let isRoot = true;
  const names = async (path, own) => {
    try {
      return await api.read(path, {}, signal);
    } catch (failure) {
      // Only root may see all. Others see themselves.
      if (!failure.isDenied || !user) throw failure;
      isRoot = false;
      return own;
    }
  };
  const { users = [] } = await names('auth/user/list', { users: [user] });
  const withRoles = await all(users, async (name) => {
    const { roles = [], no_password: hasNoPassword } = await api.read('auth/user/get', { name }, signal);
    return { name, roles, hasNoPassword };
  });
  const own = [...new Set(withRoles.flatMap(({ roles }) => roles))];
  const { roles = [] } = await names('auth/role/list', { roles: own });
  const withPermissions = await all(roles, async (name) => ({
    name,
    permissions: (await api.read('auth/role/get', { role: name }, signal)).perm ?? [],
  }));
  return { users: withRoles, roles: withPermissions, isRoot };
});

/** Maps a list with a few requests at a time: browsers open only six connections. */
async function all(items, load) {
  const results = [];
  for (let start = 0; start < items.length; start += 5) {
    results.push(...(await Promise.all(items.slice(start, start + 5).map(load))));
  }
  return results;
}

export const accessPage = {
  open: () => access.reload(),
  close: () => access.close(),
  view: () => [
    h('div', { class: 'page-head' }, h('h1', {}, 'Users and roles'), button('Refresh', access.reload)),
    cluster.overview.data &&
      !cluster.overview.data.auth_enabled &&
      h(
        'div',
        { class: 'notice warning' },
        h('p', { class: 'notice-title' }, 'Authentication is off'),
        h(
          'p',
          {},
          'Every client that reaches a member may read and write all keys. Users and roles take effect after ',
          h('code', {}, 'quoratectl auth enable'),
          '.',
        ),
        changeButton('Turn on authentication…', null, () => accounts.enableAuth(access.data.users)),
      ),
    loaded(access, view),
  ],
};

function mayChange() {
  return session.state.isEditing && Boolean(access.data?.isRoot);
}

/** Escapes what would make two names look alike. */
function nameText(name) {
  return bytesText(encode(name));
}

/** Returns a button that opens the dialog of a change, if the user may make it. `name` is for screen readers. */
function changeButton(label, name, change, kind) {
  const open = () => confirmChange(change(), access.reload);
  if (!mayChange()) return null;
  return label ? button(label, open, { class: kind, 'aria-label': name }) : iconButton('close', name, open);
}

function changeColumn(buttons) {
  return mayChange() ? [{ title: 'Change', cell: (row) => h('div', { class: 'row-actions' }, buttons(row)) }] : [];
}

function view({ users, roles, isRoot }) {
  if (users.length === 0 && roles.length === 0 && !session.state.isEditing) {
    return empty('No users or roles', 'Turn on editing, or run ', h('code', {}, 'quoratectl user add root'), '.');
  }
  const names = roles.map(({ name }) => name);
  const userButtons = (user) => [
    changeButton('Grant…', `Grant a role to ${user.name}`, () => accounts.grantRole(user, names)),
    !user.hasNoPassword && changeButton('Password…', `Password of ${user.name}`, () => accounts.changePassword(user.name)),
    changeButton('Delete…', `Delete the user ${user.name}`, () => accounts.deleteUser(user.name), 'danger'),
  ];
  const roleButtons = ({ name }) => [
    name !== 'root' && changeButton('Add a permission…', `Add a permission to ${name}`, () => accounts.grantPermission(name, users)),
    changeButton('Delete…', `Delete the role ${name}`, () => accounts.deleteRole(name, users), 'danger'),
  ];
  const granted = (user, role) => [
    h(
      'span',
      { class: 'granted' },
      badge(nameText(role)),
      changeButton(null, `Revoke ${role} from ${user}`, () => accounts.revokeRole(user, role)),
    ),
    ' ',
  ];
  return [
    users.length > 0 && asking(users, roles),
    h(
      'div',
      { class: mayChange() ? 'columns single' : 'columns' },
      h(
        'section',
        { class: 'card' },
        h('div', { class: 'page-head' }, h('h2', {}, 'Users'), changeButton('Add a user…', null, accounts.addUser)),
        table(
          'Users',
          [
            { title: 'User', cell: ({ name, hasNoPassword }) => [h('strong', {}, nameText(name)), hasNoPassword && [' ', badge('certificate only')]] },
            {
              title: 'Roles',
              cell: ({ name, roles: own }) => (own.length > 0 ? own.map((role) => granted(name, role)) : '–'),
            },
            ...changeColumn(userButtons),
          ],
          users,
        ),
      ),
      h(
        'section',
        { class: 'card' },
        h('div', { class: 'page-head' }, h('h2', {}, 'Roles'), changeButton('Add a role…', null, accounts.addRole)),
        table(
          'Roles',
          [
            { title: 'Role', cell: ({ name }) => h('strong', {}, nameText(name)) },
            { title: 'Permissions', cell: (role) => permissions(role, users) },
            ...changeColumn(roleButtons),
          ],
          roles,
        ),
      ),
    ),
    !isRoot && h('p', { class: 'age muted small' }, 'You only see your own roles. Managing users and roles needs the root role.'),
  ];
}

function permissions({ name, permissions: list }, users) {
  if (name === 'root') return 'everything';
  if (list.length === 0) return '–';
  return h(
    'ul',
    { class: 'plain' },
    list.map((permission) => {
      const revoke = () => accounts.revokePermission(name, permission, () => permissionText(permission), users);
      const revokeButton = changeButton(null, `Revoke this permission from ${name}`, revoke);
      return h('li', {}, h('span', { class: 'granted' }, h('span', {}, permissionText(permission)), revokeButton));
    }),
  );
}

function permissionText({ permType = 'READ', key = '', range_end: end }) {
  return [h('span', { class: 'muted' }, TYPES[permType]), ' ', rangeText(key, end)];
}

function rangeText(key, end) {
  const text = (bytes) => h('span', { class: 'mono key' }, bytesText(bytes, 200));
  if (!end) return text(key);
  const isRest = fromBase64(end).length === 1 && fromBase64(end)[0] === 0;
  if (isRest) return fromBase64(key).every((byte) => byte === 0) ? 'all keys' : [text(key), ' and all later keys'];
  return end === prefixEnd(key) ? [text(key), '…'] : [text(key), ' up to ', text(end)];
}

function asking(users, roles) {
  const set =
    (name, property = 'value') =>
    (event) => {
      question[name] = event.target[property];
      redraw();
    };
  const user = users.find(({ name }) => name === question.user) ?? users[0];
  const option = (value, label) => h('option', { value }, label);
  return h(
    'section',
    { class: 'card question' },
    h('h2', {}, 'Check a permission'),
    h(
      'div',
      { class: 'inline-form' },
      field(
        'User',
        h(
          'select',
          { value: user.name, onchange: set('user') },
          users.map(({ name }) => option(name, plain(encode(name)))),
        ),
      ),
      field(
        'Action',
        h(
          'select',
          { value: question.action, onchange: set('action') },
          Object.entries(ACTIONS).map(([value, label]) => option(value, label)),
        ),
      ),
      field(
        'Key',
        h('input', {
          class: 'mono',
          value: question.key,
          oninput: set('key'),
          placeholder: 'config/limits',
          spellcheck: 'false',
          autocapitalize: 'off',
        }),
      ),
      h(
        'label',
        { class: 'check' },
        h('input', {
          type: 'checkbox',
          checked: question.isPrefix,
          onchange: set('isPrefix', 'checked'),
        }),
        'and all keys that begin with it',
      ),
    ),
    question.key === '' && !question.isPrefix
      ? h('p', { class: 'muted' }, 'Enter a key to see the answer and its reason.')
      : answer(user, roles),
  );
}

function answer(user, roles) {
  const own = roles.filter(({ name }) => user.roles.includes(name));
  // A user can have the role root although the role was never added.
  if (user.roles.includes('root') && !own.some(({ name }) => name === 'root'))
    own.push({ name: 'root', permissions: [] });
  const { isAllowed, reasons } = decide({ ...question, roles: own, key: encode(question.key) });
  const because = reasons.map(({ role, permission }) =>
    h('li', {}, 'Role ', badge(role), ' permits: ', permission ? permissionText(permission) : 'everything'),
  );
  const isOff = cluster.overview.data && !cluster.overview.data.auth_enabled;
  let no = null;
  if (!isAllowed && own.length === 0) no = `${user.name} has no roles.`;
  else if (!isAllowed && reasons.length === 0) no = `No role of ${user.name} permits it for any of these keys.`;
  else if (!isAllowed) no = 'Access is limited to some of these keys:';
  return h(
    'div',
    { class: `notice ${isAllowed ? 'good' : 'critical'}`, role: 'status' },
    h('p', { class: 'notice-title' }, isAllowed ? 'Yes' : 'No'),
    no && h('p', {}, no),
    h('ul', { class: 'plain' }, because),
    isOff &&
      h('p', { class: 'muted small' }, 'This applies once authentication is enabled. Until then, everything is allowed.'),
  );
}
