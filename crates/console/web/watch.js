// Live changes of keys, through a WebSocket. A watch that was interrupted continues after the last event.

import { BASE } from './address.js';
import { checkLogin, read } from './api.js';
import { Code, Failure } from './failure.js';
import * as connection from './connection.js';
import * as session from './session.js';

const outdated = (cause) => new Failure(Code.outOfRange, `${cause} while this page was disconnected`);

/**
 * Watches a range. Calls `receive(events, revision)` for changes after `revision`, and `fail(failure)` if the watch
 * ended for a reason that a new attempt would not change. Returns a function that ends the watch.
 */
export function watch(range, revision, receive, fail) {
  let next = BigInt(revision ?? 0) + 1n;
  let socket = null;
  let isClosed = false;

  function connect() {
    if (isClosed) return;
    const { token } = session.state;
    const address = new URL('watch', BASE);
    address.protocol = address.protocol.replace('http', 'ws');
    // Browsers cannot set headers of WebSockets. The server accepts the token here, too.
    socket = new WebSocket(address, token ? ['Bearer', token] : []);
    socket.onopen = () => {
      connection.restored();
      socket.send(JSON.stringify({ create_request: { ...range, start_revision: String(next) } }));
    };
    socket.onmessage = (message) => handle(JSON.parse(message.data), token);
    socket.onclose = () => reconnect(new Failure(null, 'the connection of the watch was closed'));
  }

  async function reconnect(failure) {
    if (isClosed) return;
    await connection.lost(failure);
    connect();
  }

  const isBehind = (header) => BigInt(header.revision) + 1n < next;

  /** Tells a restored cluster from a member that lags. The watch would wait in silence for the old revision. */
  async function checkHistory() {
    const seen = next - 1n;
    const { header } = await read('kv/range', { key: range.key, count_only: true });
    if (!isClosed && BigInt(header.revision) < seen) fail(outdated('the cluster was restored'));
  }

  async function handle({ result, error }, token) {
    if (isClosed) return;
    const reason = error?.message ?? (result.canceled ? (result.cancel_reason ?? 'the watch was canceled') : null);
    if (reason === null) {
      if (result.created && isBehind(result.header)) checkHistory().catch(fail);
      const events = result.events ?? [];
      if (events.length === 0) return;
      next = BigInt(events.at(-1).kv.mod_revision) + 1n;
      receive(events, result.header.revision);
      return;
    }
    socket.onclose = null;
    socket.close();
    const failure = new Failure(error?.code ?? 2, reason);
    if (result?.compact_revision) {
      fail(outdated('the history was compacted'));
    } else if (failure.isTemporary) {
      await connection.unavailable(failure);
      connect();
    } else {
      fail(checkLogin('watch', failure, token));
    }
  }

  connect();
  return () => {
    isClosed = true;
    socket?.close();
  };
}
