// The login form. Opens by itself when a request needs a login.

import { h } from './dom.js';
import * as session from './session.js';
import { dialog, field } from './ui.js';

export function loginDialog() {
  const { rejection, error, isBusy, user } = session.state;
  const isExpired = rejection.isStaleToken && user;
  const again = session.hasStatusToken()
    ? 'No quorum has confirmed your login. Log in again to continue.'
    : 'Your login has expired, or users and roles have changed. Log in as the same user to keep what you have typed.';
  const reason = isExpired
    ? again
    : 'Enter your username and password for this cluster. You will only see the keys that you can read.';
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
      { class: 'dialog-form', onsubmit: submit },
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
