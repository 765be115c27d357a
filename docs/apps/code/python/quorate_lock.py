"""A lock for pyetcd that has at most one holder, and a fencing token.

It uses the same keys as Go's clientv3 and `quoratectl lock`, so all of them exclude each other. Create the client with a
`timeout`, so that a request to a dead member ends. After an error, pyetcd avoids a member for five minutes, which no
lease outlasts. `lock` shortens that to two seconds for the client that it is given.
"""

import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import grpc  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyetcd  # type: ignore[import-not-found, import-untyped, unused-ignore]

# A client with one member raises ValueError while it avoids that member.
_ERRORS = (pyetcd.Etcd3Exception, grpc.RpcError, ValueError)
_RETRY_PAUSE = 0.2
# Longer than the pause between renewals, so that the next one goes to another member if there is one.
_AVOIDANCE = 2


class LockTimeoutError(Exception):
    """Another program still had the lock when the time was up."""


class LockLostError(Exception):
    """The lease has expired or the lock's key was deleted, so another program may have the lock."""


@dataclass(frozen=True)
class Held:
    """A lock that this program has acquired."""

    token: int
    """Increases with every new holder."""
    fence: Any
    """A condition for `client.transaction`, which is true only while this program has the lock."""
    lost: threading.Event
    """Set when the work must stop."""


@contextlib.contextmanager
def lock(client: Any, name: str, ttl: int = 10, timeout: float | None = None) -> Iterator[Held]:
    """Runs a block under the lock `name`, which is free again `ttl` seconds after this program has died.

    Waits for at most `timeout` seconds. With 0, it tries once.
    """
    if ttl < 3:
        raise ValueError("ttl must be at least 3 seconds")
    for endpoint in client.endpoints.values():
        endpoint.time_retry = min(endpoint.time_retry, _AVOIDANCE)
    give_up = math.inf if timeout is None else time.monotonic() + timeout
    with _session(client, name, ttl) as (key, lost):
        token = _acquire(client, name, key, lost, give_up, ttl)
        yield Held(token, client.transactions.create(key) == token, lost)
        if lost.is_set():
            raise LockLostError(name)


@contextlib.contextmanager
def _session(client: Any, name: str, ttl: int) -> Iterator[tuple[bytes, threading.Event]]:
    """Keeps a key in the lock's queue. Yields it, and an event that is set when it may be gone."""
    # The time counts from before each request, with a second to spare for stopping the work.
    deadline, lease = _retry(lambda: (time.monotonic() + ttl - 1, client.lease(ttl)), ttl)
    ended = threading.Event()
    key = f"{name}/{lease.id:x}".encode()

    def renew() -> None:
        nonlocal deadline
        while not ended.wait(min(1, ttl / 10)):
            sent = time.monotonic()
            with contextlib.suppress(*_ERRORS):
                # Somebody can delete the key and leave the lease.
                if not any(answer.TTL > 0 for answer in lease.refresh()) or not client.get_response(key).kvs:
                    ended.set()
                deadline = sent + ttl - 1

    # This needs its own thread, because a renewal can hang until its timeout.
    def expire() -> None:
        while not ended.wait(deadline - time.monotonic()):
            if time.monotonic() >= deadline:
                ended.set()

    try:
        _retry(lambda: client.put(key, "", lease=lease), deadline - time.monotonic())
        for task in (renew, expire):
            threading.Thread(target=task, daemon=True).start()
        yield key, ended
    finally:
        ended.set()
        # The first attempt can go to a member that has failed. If both fail, the lease expires.
        for _ in range(2):
            with contextlib.suppress(*_ERRORS):
                client.revoke_lease(lease.id)
                break


def _retry[T](request: Callable[[], T], seconds: float) -> T:
    """Repeats a request for some time, because the client only leaves a dead member after an error."""
    give_up = time.monotonic() + seconds
    while True:
        try:
            return request()
        except _ERRORS:
            if time.monotonic() >= give_up:
                raise
            time.sleep(_RETRY_PAUSE)


def _acquire(client: Any, name: str, key: bytes, lost: threading.Event, give_up: float, ttl: int) -> int:
    """Waits until `key` is the oldest in the queue. Returns the revision that created it."""

    def read_queue() -> Any:
        if lost.is_set():
            raise LockLostError(name)
        return client.get_prefix_response(f"{name}/", sort_order="ascend", sort_target="create")

    while True:
        queue = _retry(read_queue, ttl)
        keys = [kv.key for kv in queue.kvs]
        if key not in keys or lost.is_set():
            raise LockLostError(name)
        place = keys.index(key)
        if place == 0:
            return int(queue.kvs[0].create_revision)
        # Only a read shows that the lock is taken. After an error, the caller would skip a job that nobody runs.
        left = give_up - time.monotonic()
        if left <= 0:
            raise LockTimeoutError(name)
        try:
            # Waits for the one ahead only, so that a release does not wake all of them. The limit ends a dead watch.
            client.watch_once_response(keys[place - 1], min(5, left), start_revision=queue.header.revision + 1)
        except _ERRORS:
            lost.wait(_RETRY_PAUSE)
