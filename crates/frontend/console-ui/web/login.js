// The login form. Opens by itself when a request needs a login.

import { h } from './dom.js';
import * as session from './session.js';
import { dialog, field } from './ui.js';

export function loginDialog() {
  const { request, error, isBusy, user } = session.state;
  const isExpired = /invalid auth token|old/.test(request.message) && user;
  const again = session.hasStatusToken()
    ? 'No quorum has confirmed your login. Log in again to continue.'
    : 'Your login has expired, or users and roles have changed. After the login, the page continues where it was.';
  const reason = isExpired
    ? again
    : 'Use the name and password of a user of this cluster. You will see what this user may read.';
  const submit = (event) => {
    event.preventDefault();
    const form = event.currentTarget;
    session.submit(form.elements.user.value, form.elements.password.value);
  };
  return dialog(
    'Log in',
    session.cancel,
    h(
      'form',
      { class: 'login', onsubmit: submit },
      h('p', {}, reason),
      field(
        'User',
        h('input', {
          name: 'user',
          autocomplete: 'username',
          required: true,
          autocapitalize: 'off',
          spellcheck: 'false',
          autofocus: !user,
          created: (node) => (node.value = user ?? ''),
        }),
      ),
      field(
        'Password',
        h('input', {
          name: 'password',
          type: 'password',
          autocomplete: 'current-password',
          required: true,
          autofocus: Boolean(user),
        }),
      ),
      error && h('p', { class: 'notice critical', role: 'alert' }, error),
      h('button', { type: 'submit', class: 'primary', disabled: isBusy }, isBusy ? 'Logging in…' : 'Log in'),
    ),
  );
}
