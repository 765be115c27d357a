"""Follows the settings of an application, or changes one of them.

python configuration.py watch
python configuration.py add workers 5
"""

import contextlib
import logging
import os
import sys
import time
from urllib.parse import urlsplit

import grpc
import pyetcd
from pyetcd.events import DeleteEvent
from pyetcd.exceptions import Etcd3Exception

PREFIX = "config/shop/"


def connect():
    urls = [urlsplit("//" + url.split("://")[-1]) for url in os.environ["ETCDCTL_ENDPOINTS"].split(",")]
    # Finds out within 15 s that a member is gone.
    options = [("grpc.keepalive_time_ms", 10_000), ("grpc.keepalive_timeout_ms", 5_000)]
    endpoints = [
        pyetcd.Endpoint(url.hostname, url.port, secure=False, time_retry=2, opts=options) for url in urls
    ]
    client = pyetcd.MultiEndpointEtcd3Client(endpoints, timeout=5, failover=True)
    # Ends a watch if its member loses contact with the cluster.
    client.metadata = (("hasleader", "true"),)
    # Failed requests are not repeated, so this finds a member that answers.
    for _ in endpoints:
        with contextlib.suppress(Etcd3Exception):
            client.get(PREFIX)
            break
    return client


def apply(settings, revision):
    """This is where an application takes over its new settings."""
    logging.info("revision %d: %s", revision, settings)


def follow(client):
    """Calls apply with all settings, and again after every change."""
    everything = client.get_prefix_response(PREFIX)
    settings = {kv.key.decode().removeprefix(PREFIX): kv.value.decode() for kv in everything.kvs}
    apply(settings, everything.header.revision)

    changes, cancel = client.watch_prefix_response(PREFIX, start_revision=everything.header.revision + 1)
    try:
        for change in changes:
            # The changes of one transaction always arrive together.
            for event in change.events:
                name = event.key.decode().removeprefix(PREFIX)
                if isinstance(event, DeleteEvent):
                    settings.pop(name, None)
                else:
                    settings[name] = event.value.decode()
            apply(settings, change.header.revision)
    finally:
        cancel()
    raise Etcd3Exception("watch ended")


def add(client, key, amount):
    """Changes a number without losing what others change at the same time."""
    transactions = client.transactions
    while True:
        value, meta = client.get(key)
        revision = meta.mod_revision if meta else 0  # revision 0: the key does not exist
        changed, _ = client.transaction(
            compare=[transactions.mod(key) == revision],
            success=[transactions.put(key, str(int(value or 0) + amount))],
            failure=[],
        )
        if changed:
            return


def main():
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
    client = connect()
    match sys.argv[1:]:
        case ["watch"]:
            while True:
                try:
                    follow(client)
                except KeyboardInterrupt:
                    return
                except (Etcd3Exception, grpc.RpcError) as error:
                    # For example: the history was compacted while this client was disconnected.
                    logging.warning("reading everything again: %r", error)
                    time.sleep(1)
        case ["add", name, number]:
            add(client, PREFIX + name, int(number))
        case _:
            sys.exit("usage: configuration.py watch | configuration.py add NAME NUMBER")


if __name__ == "__main__":
    main()
