"""The load and its phases. A change here makes the figures incomparable with the published ones."""

import collections
import contextlib
import pathlib
import re
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from . import objects
from .processes import Cost, RunError, say, wait
from .servers import (
    PROTOBUF,
    Api,
    Metrics,
    Store,
    Watch,
    create_certificates,
    expect_events,
)

CLIENTS = 8
PODS = "/api/v1/pods"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
WATCHING_NODES = 10

Figures = dict[str, float]


def in_parallel(function: Callable[[int], object], items: range) -> None:
    pool = ThreadPoolExecutor(CLIENTS)
    try:
        list(pool.map(function, items))
    finally:
        # After an error, waiting for requests in flight would delay the end of the servers.
        pool.shutdown(wait=False, cancel_futures=True)


def protobuf_fields(message: memoryview) -> Iterator[tuple[int, memoryview]]:
    """Yields the fields with bytes, of a message whose other fields are varints."""
    at = 0

    def varint() -> int:
        nonlocal at
        value = shift = 0
        while True:
            byte = message[at]
            value, at, shift = value | (byte & 127) << shift, at + 1, shift + 7
            if byte < 128:
                return value

    while at < len(message):
        tag, length = varint(), varint()
        if tag & 7 == 2:
            yield tag >> 3, message[at : at + length]
            at += length


def count_in_pages(api: Api, path: str) -> int:
    """Lists in pages of 500, as kubectl and informers do."""
    count, token = 0, ""
    while True:
        # Four magic bytes precede an envelope, whose field 2 is the list. Field 3 of its metadata is the next token.
        envelope = memoryview(api.call("GET", f"{path}?limit=500&continue={token}"))[4:]
        (_, metadata), *items = protobuf_fields(dict(protobuf_fields(envelope))[2])
        count += len(items)
        token = bytes(dict(protobuf_fields(metadata)).get(3, b"")).decode()
        if not token:
            return count


def request_figures(metrics: Metrics) -> Figures:
    """Returns how the API server saw its requests to the store."""
    totals: dict[str, Metrics] = {part: collections.defaultdict(float) for part in ("sum", "count")}
    for name, value in metrics.items():
        if found := re.match(r'etcd_request_duration_seconds_(sum|count)\{.*\boperation="([^"]+)"', name):
            totals[found[1]]["mean request in ms"] += value
            totals[found[1]][f"mean request in ms: {found[2]}"] += value
    figures = {name: 1000 * totals["sum"][name] / count for name, count in totals["count"].items() if count}
    if not figures:
        raise RunError("the API server lacks the metric etcd_request_duration_seconds")
    errors = sum(value for name, value in metrics.items() if name.startswith("etcd_request_errors_total"))
    return figures | {"request errors": errors}


class Workload:
    def __init__(self, store: Store, api: Api, pods: int) -> None:
        self.store, self.api, self.pods, self.nodes = store, api, pods, max(WATCHING_NODES, pods // 20)
        self.figures: Figures = {}
        self.api_metrics: Metrics = collections.defaultdict(float)
        self.cost, self.peak_anonymous_mb = Cost(), 0.0

    def run(self) -> Figures:
        done = threading.Event()
        threading.Thread(target=self.sample_memory, args=(done,), daemon=True).start()
        try:
            # No compaction at first, so that both stores hold the same history, however fast they are.
            self.start(compaction_interval="0")
            self.with_watch_cache()
            self.without_watch_cache()
            self.with_compaction()
            # Requests to a store that is down would dominate the mean and the errors.
            self.collect_api_metrics()
            self.restart_store()
        finally:
            done.set()
        totals = {
            "CPU seconds": self.cost.cpu_seconds,
            "MB written": self.cost.written_mb,
            "peak memory in MB": self.store.peak_mb(),
            "peak memory without mapped files in MB": self.peak_anonymous_mb,
        }
        figures = totals | request_figures(self.api_metrics) | self.figures
        return {name: round(value, 3) for name, value in figures.items()}

    def sample_memory(self, done: threading.Event) -> None:
        """The kernel keeps a peak only of the whole resident size."""
        while not done.wait(0.2):
            self.peak_anonymous_mb = max(self.peak_anonymous_mb, self.store.anonymous_mb())

    def end_phase(self, name: str) -> None:
        before, self.cost = self.cost, self.store.cost()
        cost = self.cost - before
        self.figures |= {f"CPU seconds: {name}": cost.cpu_seconds, f"MB written: {name}": cost.written_mb}
        say(f"  {name}: {cost.cpu_seconds:.2f} CPU seconds, {cost.written_mb:.0f} MB written")

    def collect_api_metrics(self) -> None:
        """Must run once for each process of the API server, because its counters begin at zero."""
        for name, value in self.api.metrics().items():
            self.api_metrics[name] += value

    def restart_api(self, *flags: str) -> None:
        self.collect_api_metrics()
        self.api.process.kill()
        self.api.start(*flags)

    def add_node(self, n: int) -> None:
        self.api.call("POST", "/api/v1/nodes", objects.node(n))
        self.api.call("POST", LEASES, objects.node_lease(n))

    def renew_lease(self, n: int) -> None:
        self.api.call("PATCH", f"{LEASES}/node-{n}", {"spec": {"renewTime": objects.now(micro=True)}})

    def create_pod(self, i: int) -> None:
        self.api.call("POST", objects.pods_path(i), objects.pod(i, self.nodes))

    def replace_pod(self, i: int) -> None:
        self.api.call("DELETE", f"{objects.pod_path(i)}?gracePeriodSeconds=0")
        self.create_pod(i)

    def update_pods(self, turn: int, pods: range) -> None:
        def update(i: int) -> None:
            self.api.call("PATCH", f"{objects.pod_path(i)}/status", objects.pod_status(i, turn))

        in_parallel(update, pods)

    def list_all_pods(self) -> None:
        if (count := count_in_pages(self.api, PODS)) != self.pods:
            raise RunError(f"a list has {count} pods instead of {self.pods}")

    def lists(self) -> None:
        for _ in range(10):
            self.list_all_pods()
        for n in range(objects.NAMESPACES):
            count_in_pages(self.api, f"/api/v1/namespaces/team-{n}/pods")

    def start(self, compaction_interval: str) -> None:
        self.store.start()
        self.api.start(f"--etcd-compaction-interval={compaction_interval}")
        wait(lambda: self.api.serves("/api/v1/namespaces/kube-node-lease"), "the system's namespaces")
        for n in range(objects.NAMESPACES):
            self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": f"team-{n}"}})
        in_parallel(self.add_node, range(self.nodes))
        self.end_phase("start, nodes")

    def with_watch_cache(self) -> None:
        pods = range(self.pods)
        watches = [Watch(self.api, PODS)]
        watches += [Watch(self.api, PODS, f"fieldSelector=spec.nodeName%3Dnode-{n}") for n in range(WATCHING_NODES)]
        in_parallel(self.create_pod, pods)
        self.end_phase("create pods")
        self.update_pods(0, pods)
        self.update_pods(1, pods)
        expect_events(watches, 3 * (self.pods + sum(i % self.nodes < WATCHING_NODES for i in pods)))
        self.end_phase("update pod status")
        for _ in range(40):
            in_parallel(self.renew_lease, range(self.nodes))
        self.end_phase("renew node leases")
        self.lists()
        self.end_phase("lists, watch cache")

    def without_watch_cache(self) -> None:
        self.restart_api("--etcd-compaction-interval=0", "--watch-cache=false")
        self.end_phase("API server start, no cache")
        self.lists()
        self.end_phase("lists, no cache")
        watches, quarter = [Watch(self.api, PODS) for _ in range(5)], range(0, self.pods, 4)
        self.update_pods(2, quarter)
        expect_events(watches, len(watches) * len(quarter))
        self.end_phase("5 watches, no cache")

    def with_compaction(self) -> None:
        metric = self.store.metric
        revision = metric("etcd_debugging_mvcc_current_revision")
        self.restart_api("--etcd-compaction-interval=15s", "--event-ttl=20s")
        self.list_all_pods()
        self.end_phase("API server restart")
        wait(lambda: metric("etcd_debugging_mvcc_compact_revision") >= revision, "a compaction", pause=2)
        finished = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"
        wait(lambda: metric(finished), "the end of the compaction", pause=2)
        self.end_phase("compaction")
        watches = [Watch(self.api, "/api/v1/events")]
        in_parallel(lambda i: self.api.call("POST", *objects.event(i)), range(self.pods))
        expect_events(watches, 2 * self.pods)
        self.end_phase("events and their expiry")
        quarter = range(0, self.pods, 4)
        in_parallel(self.replace_pod, quarter)
        self.update_pods(0, quarter)
        self.end_phase("replace a quarter of the pods")

    def restart_store(self) -> None:
        for name, number in (("kill -9", signal.SIGKILL), ("SIGTERM", signal.SIGTERM)):
            self.store.stop(number)
            self.store.start()
            wait(lambda: self.api.serves(f"{PODS}?limit=1", PROTOBUF), "the API server", pause=0.5)
            self.list_all_pods()
            self.end_phase(f"store restart after {name}")


@contextlib.contextmanager
def prepared(
    server: pathlib.Path, apiserver: pathlib.Path, work: pathlib.Path, members: int, pods: int
) -> Iterator[Workload]:
    """No child outlives the context."""
    create_certificates(work)
    store = Store(server, work, members)
    api = Api(apiserver, store)
    with contextlib.ExitStack() as children:
        for process in (*store.members, api.process):
            children.callback(process.kill)
        yield Workload(store, api, pods)
