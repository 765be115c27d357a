// Where the API is.
//
// The address that `quoratectl console` prints has a secret that carries the user's permissions. The page moves it to
// the browser's storage, which only pages of the same port can read, so that links and screenshots don't have it.

import { decode } from './bytes.js';

const NAME = 'quoratectl-console';

/** @type {{ secret?: string, user?: string } | null} The login of `quoratectl console`, if that serves the page. */
export const fixedLogin = 'login' in document.body.dataset ? takeSecret() : null;

/** Relative to this file, so that the console also works behind a proxy that serves the member under another path. */
export const BASE = new URL(fixedLogin ? `/${fixedLogin.secret}/v3/` : '../../v3/', import.meta.url);

function takeSecret() {
  const secret = /^\/(\w+)\/console\/$/.exec(location.pathname)?.[1];
  const login = { secret, user: decode(document.body.dataset.login) };
  try {
    if (!secret) return JSON.parse(localStorage.getItem(NAME) ?? '{}');
    localStorage.setItem(NAME, JSON.stringify(login));
    history.replaceState(history.state, '', `/console/${location.hash}`);
  } catch {
    // The browser stores nothing for this page, so a reload needs the secret in the address.
  }
  return login;
}
