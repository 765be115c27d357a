// The user of this page. The token is only in memory: it ends with the page, and no other page can read it.

import { once } from './api.js';
import { decode } from './bytes.js';
import { redraw } from './dom.js';
import { Code, Failure } from './failure.js';

/**
 * `request` is the reason while the login form is open. `isEditing` is whether changes are switched on.
 */
export const state = { user: null, token: null, isEditing: false, request: null, error: null, isBusy: false };

/** Whether `quoratectl console` serves the page. It has logged in, and the page cannot. */
export const isFixed = 'login' in document.body.dataset;
if (isFixed) state.user = decode(document.body.dataset.login) || null;

let waiting = [];

/** Returns whether a member without a quorum has issued the token, which then serves only for the overview. */
export function hasStatusToken() {
  return Boolean(state.token?.startsWith('status-'));
}

/**
 * Opens the login form, and resolves after the login. `token` is the one that was rejected: if there is a newer one,
 * resolves at once.
 */
export function login(failure, token) {
  if (isFixed) return Promise.reject(failure);
  if (token !== state.token) return Promise.resolve();
  if (!state.request) {
    state.request = failure;
    state.error = null;
    redraw();
  }
  return new Promise((resolve, reject) => waiting.push({ resolve, reject }));
}

/** Opens the login form on request of the user. */
export function open() {
  state.request = new Failure(Code.unauthenticated, 'requested');
  state.error = null;
  redraw();
}

export async function submit(name, password) {
  state.isBusy = true;
  state.error = null;
  redraw();
  try {
    const { token } = await once('auth/authenticate', { name, password });
    Object.assign(state, { user: name, token, request: null });
    settle(({ resolve }) => resolve());
  } catch (failure) {
    const isWrong = /authentication failed|user name not found/.test(failure.message);
    if (/authentication is not enabled/.test(failure.message)) {
      // It was switched off meanwhile: all requests work without a token.
      Object.assign(state, { user: null, token: null, request: null });
      settle(({ resolve }) => resolve());
    } else {
      state.error = isWrong ? 'Incorrect username or password.' : `The login failed: ${failure.message}.`;
    }
  } finally {
    state.isBusy = false;
    redraw();
  }
}

/** Closes the login form. The requests that need a login fail. */
export function cancel() {
  const failure = state.request;
  state.request = null;
  settle(({ reject }) => reject(failure));
  redraw();
}

export function logout() {
  Object.assign(state, { user: null, token: null, isEditing: false });
}

function settle(action) {
  const requests = waiting;
  waiting = [];
  requests.forEach(action);
}
