"""Quiet watchers that use pyetcd. See ../go/fleet/quiet.go for the protocol.

The library recovers from nothing by itself, so each client connects again after any error, and resumes its watches.
"""

import functools
import itertools
import logging
import sys
import threading
import time

import grpc
import pyetcd
from instance import connect, report
from pyetcd.exceptions import Etcd3Exception, RevisionCompactedError
from pyetcd.watch import WatchResponse

LOG = logging.getLogger(__name__)


class Watchers:
    def __init__(self, user: str, endpoints: str, *services: str) -> None:
        self.user = user
        self.endpoints = endpoints.split(",")
        with connect(self.endpoints[0], user, detects_hangs=True) as client:
            self.revisions: dict[str, int] = {
                service: client.get_prefix_response(f"{service}/").header.revision for service in services
            }

    def run(self) -> None:
        for endpoint in itertools.cycle(self.endpoints):
            try:
                with connect(endpoint, self.user, detects_hangs=True) as client:
                    self.serve(client)
            except (Etcd3Exception, grpc.RpcError) as error:
                LOG.warning("%s", " ".join(repr(error).split()))
            time.sleep(0.5)

    def serve(self, client: pyetcd.Etcd3Client) -> None:
        """Resumes the watches, and waits until their stream fails."""
        broken = threading.Event()
        for service, revision in self.revisions.copy().items():
            # The library would wait for ever for a watch on a stream that has ended.
            if broken.is_set():
                return
            receive = functools.partial(self.receive, service, broken)
            client.add_watch_prefix_callback(f"{service}/", receive, start_revision=revision + 1)
            report(service, "ready")
        broken.wait()

    def receive(self, service: str, broken: threading.Event, response: WatchResponse | Exception | None) -> None:
        if isinstance(response, RevisionCompactedError):
            LOG.warning("%s: revision %d is compacted", service, self.revisions.pop(service))
            report(service, "compacted")
        elif isinstance(response, WatchResponse):
            for event in response.events:
                self.revisions[service] = event.mod_revision
                report(service, "changed")
        else:
            broken.set()


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(message)s")
    for line in sys.stdin:
        threading.Thread(target=Watchers(*line.split()).run, daemon=True).start()
