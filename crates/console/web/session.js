// The login of this page, to which all of its data belongs. The token is only in memory: it ends with the page, and no
// other page can read it.

import { fixedLogin } from './address.js';
import { once } from './api.js';
import { redraw } from './dom.js';
import { Code, Failure } from './failure.js';

/**
 * `rejection` is the reason why the login has ended. Until the next one, the page has no data and sends no requests, and
 * `user` is the previous user. `isEditing` is whether changes are switched on.
 */
export const state = {
  user: fixedLogin?.user || null,
  token: null,
  isEditing: false,
  rejection: null,
  isFormOpen: false,
  error: null,
  isBusy: false,
};

/** Whether `quoratectl console` serves the page. It has logged in, and the page cannot. */
export const isFixed = Boolean(fixedLogin);

const listeners = { end: [], begin: [] };

/** Calls `discard` whenever a login ends. Every module that keeps data beyond the closing of its page must use this. */
export function whenEnded(discard) {
  listeners.end.push(discard);
}

/** Calls `resume(isSameUser)` after each login. */
export function whenBegun(resume) {
  listeners.begin.push(resume);
}

/** Returns whether a member without a quorum has issued the token, which then serves only for the overview. */
export function hasStatusToken() {
  return Boolean(state.token?.startsWith('status-'));
}

/** Ends the login, because the cluster no longer accepts it or now needs one. */
export function end(rejection) {
  if (state.rejection) return;
  Object.assign(state, { rejection, isEditing: false });
  for (const discard of listeners.end) discard();
  if (!isFixed) open();
  redraw();
}

/** Opens the login form, because authentication is on. */
export function requireLogin() {
  end(new Failure(Code.unauthenticated, 'you have not logged in'));
}

export function logout() {
  Object.assign(state, { user: null, token: null });
  end(new Failure(Code.unauthenticated, 'you have logged out'));
}

/** Opens the login form. */
export function open() {
  Object.assign(state, { isFormOpen: true, error: null });
  redraw();
}

export function cancel() {
  state.isFormOpen = false;
  redraw();
}

export async function submit(name, password) {
  if (state.isBusy) return;
  state.isBusy = true;
  state.error = null;
  redraw();
  try {
    const { token } = await once('auth/authenticate', { name, password });
    begin(name, token);
  } catch (failure) {
    const isWrong = /authentication failed|user name not found/.test(failure.message);
    // It was switched off meanwhile: all requests work without a token.
    if (/authentication is not enabled/.test(failure.message)) begin(null, null);
    else state.error = isWrong ? 'Incorrect username or password.' : `The login failed: ${failure.message}.`;
  } finally {
    state.isBusy = false;
    redraw();
  }
}

function begin(user, token) {
  const isSameUser = user === state.user;
  Object.assign(state, { user, token, rejection: null, isFormOpen: false, isEditing: false });
  for (const resume of listeners.begin) resume(isSameUser);
}
