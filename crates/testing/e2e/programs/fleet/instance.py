"""Service instances that use pyetcd. See ../go/fleet/driver.go for the protocol.

The library recovers from nothing by itself, so each instance connects again after any error, as docs/apps/clients.md says.
"""

import functools
import logging
import os
import sys
import threading
import time
from urllib.parse import urlsplit

import grpc
import pyetcd
from pyetcd.exceptions import Etcd3Exception
from pyetcd.watch import WatchResponse

LOG = logging.getLogger(__name__)
TTL = int(os.environ["FLEET_TTL"])
IS_TUNED = os.environ["FLEET_TUNED"] == "true"
PINGS = [("grpc.keepalive_time_ms", 10_000), ("grpc.keepalive_timeout_ms", 5_000)]


def connect(endpoint: str, user: str, detects_hangs: bool) -> pyetcd.Etcd3Client:
    url = urlsplit(endpoint)
    return pyetcd.client(
        host=url.hostname,
        port=url.port,
        ca_cert=os.environ["FLEET_CA"],
        user=user,
        password=f"password of {user}",
        timeout=5 if detects_hangs else None,
        # Instances must not share connections.
        grpc_options=[("grpc.use_local_subchannel_pool", 1), *(PINGS if detects_hangs else [])],
    )


def report(name: str, observation: str) -> None:
    # A single write, so that the lines of different threads don't mix.
    os.write(sys.stdout.fileno(), f"{name} {observation}\n".encode())


class Instance:
    def __init__(self, name: str, user: str, endpoints: str, lock: str) -> None:
        self.name = name
        self.user = user
        self.endpoints = endpoints.split(",")
        self.lock = lock
        self.wants_lock = lock != "-"
        self.is_registered = True
        self.deadline = 0.0
        with self.connect(self.endpoints[0]) as client:
            self.lease: int = client.lease(TTL).id
            revision: int = client.put(name, "up", lease=self.lease).header.revision
        self.revisions = {"/busy": revision, "/quiet": revision}

    def connect(self, endpoint: str) -> pyetcd.Etcd3Client:
        # Behind a proxy, the library keeps its default settings.
        return connect(endpoint, self.user, detects_hangs=IS_TUNED or len(self.endpoints) > 1)

    def run(self) -> None:
        while True:
            for endpoint in self.endpoints:
                try:
                    with self.connect(endpoint) as client:
                        self.serve(client)
                except (Etcd3Exception, grpc.RpcError) as error:
                    LOG.warning("%s %s", self.name, " ".join(repr(error).split()))
                time.sleep(0.5)

    def serve(self, client: pyetcd.Etcd3Client) -> None:
        """Resumes the watches and renews the lease until something fails."""
        self.renew(client)
        broken = threading.Event()
        for key, revision in self.revisions.items():
            client.add_watch_callback(key, functools.partial(self.receive, key, broken), start_revision=revision + 1)
        report(self.name, "ready")
        while not broken.wait(TTL / 3):
            self.renew(client)

    def receive(self, key: str, broken: threading.Event, response: WatchResponse | Exception | None) -> None:
        if not isinstance(response, WatchResponse):
            broken.set()
            return
        for event in response.events:
            self.revisions[key] = event.mod_revision
            report(self.name, f"event {event.mod_revision}")

    def renew(self, client: pyetcd.Etcd3Client) -> None:
        if not self.is_registered:
            return
        sent = time.monotonic()
        for response in client.refresh_lease(self.lease):
            # With a second to spare, as in the locks tutorial.
            self.deadline = sent + response.TTL - 1
            self.is_registered = response.TTL > 0
        if not self.is_registered:
            report(self.name, "lost")
        elif self.wants_lock:
            self.try_lock(client)

    def try_lock(self, client: pyetcd.Etcd3Client) -> None:
        if client.put_if_not_exists(self.lock, self.name, lease=self.lease):
            self.wants_lock = False
            threading.Thread(target=self.hold_lock, daemon=True).start()

    def hold_lock(self) -> None:
        report(self.name, "locked")
        while (remaining := self.deadline - time.monotonic()) > 0:
            time.sleep(remaining)
        report(self.name, "unlocked")


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(message)s")
    for line in sys.stdin:
        threading.Thread(target=Instance(*line.split()).run, daemon=True).start()
