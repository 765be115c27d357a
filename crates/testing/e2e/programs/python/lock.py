"""Tests the manual's lock module. If a check fails, prints a traceback and exits with status 1."""

import os
import subprocess
import threading
import time

import pyetcd
from quorate_lock import LockLostError, LockTimeoutError, lock


def connect():
    return pyetcd.client(host="127.0.0.1", port=int(os.environ["PORT"]), timeout=10)


def outcome(action):
    try:
        return action()
    except (LockLostError, LockTimeoutError) as error:
        return type(error)


def take(name, **options):
    with lock(connect(), name, **options) as held:
        return held.token


def holders_take_turns():
    """Also after the ten seconds at which the library's lock gives up, and after more than one TTL."""
    tokens, client = [], connect()
    with lock(client, "turns", ttl=8) as held:
        waiters = [threading.Thread(target=lambda: tokens.append(take("turns"))) for _ in range(3)]
        for waiter in waiters:
            waiter.start()
        assert outcome(lambda: take("turns", timeout=0)) is LockTimeoutError
        assert outcome(lambda: take("turns", timeout=0.5)) is LockTimeoutError
        shell = [os.environ["CTL"], f"--endpoints=127.0.0.1:{os.environ['PORT']}", "lock", "--timeout=0", "turns", "true"]
        assert subprocess.run(shell, check=False).returncode == 75
        time.sleep(11)
        assert not tokens and not held.lost.is_set()
    for waiter in waiters:
        waiter.join()
    assert len(set(tokens)) == 3 and min(tokens) > held.token, tokens
    assert not list(client.get_prefix("turns/"))


def a_holder_notices(loss):
    client = connect()

    def hold():
        with lock(client, "lost") as held:
            assert client.transaction([held.fence], [], [])[0]
            loss(client, next(client.get_prefix("lost/"))[1])
            assert not client.transaction([held.fence], [], [])[0]
            assert held.lost.wait(60)

    assert outcome(hold) is LockLostError


def fail(client):
    """Puts the client into its state after a broken connection."""
    client.endpoint_in_use.fail()
    client._clear_old_stubs()


def a_holder_outlasts_an_error():
    client = connect()
    with lock(client, "error", ttl=8) as held:
        fail(client)
        assert not held.lost.wait(9)


def a_failed_read_is_no_holder():
    client = connect()

    def read_fails_once(*_, **__):
        del client.get_prefix_response
        raise pyetcd.exceptions.ConnectionFailedError

    client.get_prefix_response = read_fails_once
    with lock(client, "free", timeout=0):
        pass


holders_take_turns()
a_failed_read_is_no_holder()
a_holder_outlasts_an_error()
a_holder_notices(lambda client, holder: client.delete(holder.key))
a_holder_notices(lambda client, holder: client.revoke_lease(holder.lease_id))
