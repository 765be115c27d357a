// Requests to the member that served this page, through its JSON API.

import { BASE } from './address.js';
import { Code, Failure, NeedsQuorum } from './failure.js';
import * as connection from './connection.js';
import * as session from './session.js';

const TIMEOUT_MS = 10_000;
const PREVIEW_TIMEOUT_MS = 60_000;
/** Short, because there is no answer without a quorum, and the overview must appear then too. */
const AUTH_STATUS_TIMEOUT_MS = 1000;

/** `null` until the first overview of a login. */
let isLocal = null;
/** @type {Promise<void> | undefined} */
let authCheck;

/**
 * Selects whether the console's queries return the state of this member without asking the others. It may be outdated,
 * but is available without a leader.
 */
export function setLocal(value) {
  isLocal = value;
}

/** Sends a request that can be repeated. Waits, and repeats it, while the member is unavailable. */
export async function read(path, body, signal) {
  return repeat(() => once(path, body, signal), signal);
}

/**
 * Sends a change, once: it might have been executed although the response was lost. A failure has the `outcome`
 * `not-applied`, `applied` or `unknown`, or none if nothing was sent.
 */
export async function write(path, body, signal) {
  try {
    return await once(path, body, signal);
  } catch (failure) {
    // A request without a valid token was not executed.
    failure.outcome ??= failure.needsLogin || failure.blamesRequest ? 'not-applied' : 'unknown';
    if (failure.isTemporary) dispatchEvent(new Event('outage'));
    throw failure;
  }
}

/**
 * Sends a request with a stream of responses, and calls `receive` for each. Ends with the stream. Waits like `read`,
 * but only until the first response: the caller continues an interrupted stream with its cursor.
 */
export async function stream(path, body, signal, receive) {
  const response = await repeat(() => send(path, body, signal), signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    let part;
    try {
      part = await within(TIMEOUT_MS, reader.read());
    } catch (error) {
      reader.cancel().catch(() => {});
      throw signal?.aborted ? error : new Failure(null, 'the connection was interrupted');
    }
    const lines = (rest + (part.value ?? '')).split('\n');
    rest = part.done ? '' : lines.pop();
    for (const line of lines) {
      if (!line.trim()) continue;
      const { result, error } = JSON.parse(line);
      if (error) throw new Failure(error.code ?? error.grpc_code ?? 2, error.message);
      receive(result);
    }
    if (part.done) return;
  }
}

/** Ends the login if the failure of a request with this token means that. Returns the failure to report. */
export function checkLogin(path, failure, token) {
  if (!failure.needsLogin || token !== session.state.token) return failure;
  if (isLocal !== false && session.hasStatusToken() && path !== 'console/overview') {
    return Object.assign(new NeedsQuorum(), { outcome: 'not-applied' });
  }
  // `quoratectl console` replaces its token with the next request.
  if (session.isFixed && failure.isStaleToken) return failure;
  isLocal = null;
  session.end(failure);
  return failure;
}

/** Reports each failure that it waits for as an event `obstacle` of the signal. */
async function repeat(attempt, signal) {
  for (;;) {
    signal?.throwIfAborted();
    try {
      const result = await attempt();
      connection.restored();
      return result;
    } catch (failure) {
      if (signal?.aborted || !(failure instanceof Failure)) throw failure;
      signal?.dispatchEvent(new CustomEvent('obstacle', { detail: failure }));
      if (failure.isTemporary) dispatchEvent(new Event('outage'));
      if (failure.code === null) await connection.lost(failure);
      else if (failure.isTemporary) await connection.unavailable(failure);
      else throw failure;
    }
  }
}

/** Sends a request without repeating it. */
export async function once(path, body, signal) {
  const response = await send(path, body, signal);
  try {
    const result = await response.json();
    // etcd's message for a user has no such field.
    return response.headers.has('quorate-no-password') ? { ...result, no_password: true } : result;
  } catch (error) {
    throw signal?.aborted ? error : new Failure(null, 'the response was interrupted');
  }
}

/** Opens the login form if it is needed. Finding that out from rejected requests would put warnings into the events. */
async function checkAuth() {
  const { enabled } = await once('auth/status', {}, AbortSignal.timeout(AUTH_STATUS_TIMEOUT_MS)).catch(() => ({}));
  if (enabled) session.requireLogin();
}

async function send(path, body, signal) {
  if (!session.isFixed && path !== 'auth/status') await (authCheck ??= checkAuth());
  const headers = { 'Content-Type': 'application/json' };
  const { token, rejection } = session.state;
  const isLogin = path === 'auth/authenticate';
  if (isLogin) headers['Grpc-Metadata-Quorate-Status-Login'] = 'true';
  else if (rejection) throw new Failure(Code.unauthenticated, rejection.message);
  else if (token) headers.Authorization = token;
  const timeout = new AbortController();
  const limit = path.startsWith('console/preview-') ? PREVIEW_TIMEOUT_MS : TIMEOUT_MS;
  const timer = setTimeout(() => timeout.abort(), limit);
  let response;
  try {
    response = await fetch(new URL(path, BASE), {
      method: 'POST',
      headers,
      body: JSON.stringify(isLocal && path.startsWith('console/') ? { ...body, serializable: true } : (body ?? {})),
      cache: 'no-store',
      signal: signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal,
    });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new Failure(null, timeout.signal.aborted ? `no response within ${limit / 1000} seconds` : 'the connection failed');
  } finally {
    clearTimeout(timer);
  }
  if (response.ok) return response;
  const failure = failureOf(response.status, await response.text().catch(() => ''));
  failure.outcome = response.headers.get('quorate-outcome') ?? undefined;
  throw isLogin ? failure : checkLogin(path, failure, token);
}

function failureOf(status, text) {
  try {
    const body = JSON.parse(text);
    const error = typeof body.error === 'object' ? body.error : body;
    return new Failure(error.code ?? 2, error.message);
  } catch {
    // A proxy, or a check before the JSON API.
    const code = { 401: 16, 403: session.isFixed ? 16 : 2, 404: 12, 502: 14, 503: 14, 504: 14 }[status] ?? 2;
    return new Failure(code, text.trim().slice(0, 500) || `HTTP status ${status}`);
  }
}

function within(milliseconds, promise) {
  let timer;
  const timeout = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error('timeout')), milliseconds);
  });
  return Promise.race([promise, timeout]).finally(() => clearTimeout(timer));
}
