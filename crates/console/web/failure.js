// Errors of the API, and what they mean for the reader. Only etcd's messages are matched, because they are part of its API.

/** Names of the gRPC codes that need their own treatment. */
export const Code = {
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  unavailable: 14,
  unauthenticated: 16,
};

/** An error of a request. `code` is a gRPC code, or `null` if there was no response. */
export class Failure extends Error {
  constructor(code, message) {
    super(message);
    this.code = code;
  }

  /** Whether the same request can succeed later without any change. */
  get isTemporary() {
    const isOverload = this.code === Code.resourceExhausted && /too many requests/.test(this.message);
    return this.code === null || this.code === Code.unavailable || this.code === Code.deadlineExceeded || isOverload;
  }

  /** Whether the request needs a login, or a new one. */
  get needsLogin() {
    // The last one is the login of `quoratectl console`, after a change of its password.
    return this.code === Code.unauthenticated || this.isStaleToken || /user name is empty|authentication failed/.test(this.message);
  }

  /** Whether the token has expired or was revoked. */
  get isStaleToken() {
    return /invalid auth token|revision of auth store is old/.test(this.message);
  }

  /** Whether the request was rejected before it could change anything. */
  get blamesRequest() {
    return [Code.invalidArgument, Code.permissionDenied, Code.unimplemented].includes(this.code);
  }

  /** A canceled watch has only the message. */
  get isDenied() {
    return this.code === Code.permissionDenied || /etcdserver: permission denied/.test(this.message);
  }

  get isCompacted() {
    return /has been compacted/.test(this.message);
  }
}

/** The page's own refusal of a request for which a login without a quorum is not enough. */
export class NeedsQuorum extends Failure {
  constructor() {
    super(Code.failedPrecondition, 'a login without a quorum shows only the overview and the events');
  }
}

/** Returns `null` if the cluster does not have the requested method, and throws any other failure. */
export function unlessUnsupported(failure) {
  if (failure.code === Code.unimplemented || failure.code === Code.notFound) return null;
  throw failure;
}

/** Returns a title and an explanation. The server's own text stays visible, so that it can be searched for. */
export function explain(failure) {
  const detail = failure.message;
  if (!(failure instanceof Failure)) {
    return { title: 'Something went wrong on this page', text: 'Reload the page. If it happens again, please report it.', detail };
  }
  if (failure.needsLogin && 'login' in document.body.dataset) {
    const text = 'Start “quoratectl console” again with a valid --user or --cert, and open the address that it prints.';
    return { title: 'The login is missing or has expired', text, detail };
  }
  if (failure.needsLogin) {
    return { title: 'Log in to see this', text: 'This cluster requires authentication.', detail };
  }
  if (failure instanceof NeedsQuorum) {
    const text = 'Only this member has verified your password. When the quorum is back, log in again to see this.';
    return { title: 'This needs a quorum', text, detail };
  }
  if (failure.code === Code.permissionDenied) {
    const text =
      'None of your roles permits this. To show or change a key, the console needs read permission. The Access page ' +
      'shows your permissions, and root can grant more.';
    return { title: 'You do not have permission', text, detail };
  }
  if (/CommonName of client/.test(detail)) {
    const text =
      'Your browser sent a certificate with a common name, which a member does not accept from browsers. Run ' +
      '“quoratectl console” with your --cacert, --cert and --key, and open the address that it prints.';
    return { title: 'The certificate is not accepted', text, detail };
  }
  if (failure.isCompacted) {
    const text = 'This revision is older than the last compaction, and its data no longer exists. Choose a newer one.';
    return { title: 'The revision was compacted', text, detail };
  }
  if (/future revision/.test(detail)) {
    return { title: 'The revision does not exist yet', text: 'Choose a revision up to the latest one.', detail };
  }
  if (failure.code === Code.unimplemented || failure.code === Code.notFound) {
    // A reload cannot help if the page comes from `quoratectl console`.
    const advice = 'login' in document.body.dataset ? '' : ' It may be older than the page: reload it.';
    const text = `This member does not support the request.${advice}`;
    return { title: 'Not available on this member', text, detail };
  }
  if (/NOSPACE|space exceeded/.test(detail)) {
    const text = 'The store has reached its quota and accepts only deletions. The Overview page shows what to do.';
    return { title: 'The store is full', text, detail };
  }
  return { title: 'The request failed', text: 'The member gave this reason:', detail };
}
