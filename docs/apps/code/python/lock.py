"""Writes a report while holding a lock, so that only one program writes it at a time.

python lock.py NAME SECONDS
"""

import contextlib
import logging
import os
import sys
from urllib.parse import urlsplit

import pyetcd
from pyetcd.exceptions import Etcd3Exception
from quorate_lock import lock

LOCK = "locks/report"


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
            client.get(LOCK)
            break
    return client


def main():
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
    if len(sys.argv) != 3:
        sys.exit("usage: lock.py NAME SECONDS")
    name, seconds = sys.argv[1], float(sys.argv[2])
    client = connect()
    with lock(client, LOCK) as held:
        logging.info("%s: has the lock, token %d", name, held.token)

        if held.lost.wait(seconds):  # the work
            sys.exit(f"{name}: lost the lock, nothing written")

        # The write happens only if the lock is still the same one.
        written, _ = client.transaction(
            compare=[held.fence],
            success=[client.transactions.put("report", f"written by {name}")],
            failure=[],
        )
        if not written:
            sys.exit(f"{name}: lost the lock, nothing written")
        logging.info("%s: report written", name)


if __name__ == "__main__":
    main()
