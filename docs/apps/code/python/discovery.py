"""Registers an instance of a service, or follows the instances that are alive.

python discovery.py register web-1 10.0.0.1:8080
python discovery.py watch
"""

import contextlib
import logging
import os
import signal
import sys
import time
from urllib.parse import urlsplit

import grpc
import pyetcd
from pyetcd.events import DeleteEvent
from pyetcd.exceptions import Etcd3Exception

PREFIX = "services/web/"
TTL = 10  # seconds until a dead instance disappears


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
    return client


def register(client, key, address):
    """Keeps a key alive until the program ends or the lease is lost."""
    lease = client.lease(TTL)
    try:
        client.put(key, address, lease=lease)
        logging.info("registered %s = %s", key, address)
        renewed = time.monotonic()
        while time.monotonic() - renewed < TTL:
            time.sleep(TTL / 3)
            try:
                if lease.refresh()[0].TTL == 0:
                    break
                renewed = time.monotonic()
            except (Etcd3Exception, grpc.RpcError) as error:
                logging.warning("renewal failed: %r", error)
        raise Etcd3Exception("lease lost")
    finally:
        # Deletes the key at once when the program ends. After a crash the lease expires.
        with contextlib.suppress(Etcd3Exception, grpc.RpcError):
            client.revoke_lease(lease.id)


def follow(client):
    """Prints the instances, and again after every change."""
    everything = client.get_prefix_response(PREFIX)
    instances = {kv.key.decode().removeprefix(PREFIX): kv.value.decode() for kv in everything.kvs}
    logging.info("instances: %s", instances)

    # Begins right after the revision that was read, so that no change is missed.
    changes, cancel = client.watch_prefix_response(PREFIX, start_revision=everything.header.revision + 1)
    try:
        for change in changes:
            for event in change.events:
                name = event.key.decode().removeprefix(PREFIX)
                if isinstance(event, DeleteEvent):
                    instances.pop(name, None)
                else:
                    instances[name] = event.value.decode()
            logging.info("instances: %s", instances)
    finally:
        cancel()
    raise Etcd3Exception("watch ended")


def main():
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    client = connect()
    while True:
        try:
            match sys.argv[1:]:
                case ["register", name, address]:
                    register(client, PREFIX + name, address)
                case ["watch"]:
                    follow(client)
                case _:
                    sys.exit("usage: discovery.py register NAME ADDRESS | discovery.py watch")
        except KeyboardInterrupt:
            return
        except (Etcd3Exception, grpc.RpcError) as error:
            logging.warning("starting again: %r", error)
            time.sleep(1)


if __name__ == "__main__":
    main()
