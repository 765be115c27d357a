"""A rolling restart of a store under load."""

import signal
import time
from collections.abc import Callable
from functools import partial

from .processes import say
from .servers import Store

SNAPSHOTS_SENT = ("etcd_network_snapshot_send_success", "etcd_network_snapshot_send_failures")
# Long enough for the snapshot of a large store.
CATCH_UP_SECONDS = 900
POLL_SECONDS = 0.25


class RollingRestart:
    def __init__(self, store: Store, down_seconds: int) -> None:
        self.store = store
        self.down_seconds = down_seconds
        self.members = range(len(store.members))
        # The Unix times in milliseconds from each member's SIGTERM to its next start.
        self.outages = [range(0) for _ in self.members]
        self.catch_up_seconds: list[float] = []
        self.snapshots = 0.0

    def run(self, has_load: Callable[[], bool]) -> None:
        """Ends early if the generator gives up, because catching up without load would look too good."""
        self.snapshots -= sum(map(self.snapshots_sent, self.members))
        for member in self.members:
            seconds = self.restart(member) if has_load() else None
            if seconds is None or not has_load():
                say(f"member {member} did not catch up under load")
                break
            say(f"member {member} caught up in {seconds:.1f} s")
            self.catch_up_seconds.append(seconds)
            # Lets the clients return to the member, so that failures just after its start are seen.
            time.sleep(min(self.down_seconds, 5))
        self.snapshots += sum(map(self.snapshots_sent, self.members))

    def restart(self, member: int) -> float | None:
        """Returns the time from the start of the process until it has caught up, or None if it never does."""
        process = self.store.members[member]
        # The restart resets this counter.
        self.snapshots += self.snapshots_sent(member)
        stopped = int(time.time() * 1000)
        process.stop(signal.SIGTERM)
        time.sleep(self.down_seconds)
        self.outages[member] = range(stopped, int(time.time() * 1000))
        started = time.monotonic()
        process.start()
        try:
            process.wait_ready(partial(self.has_caught_up, member), pause=0.05, seconds=CATCH_UP_SECONDS)
        except TimeoutError:
            return None
        return time.monotonic() - started

    def has_caught_up(self, member: int) -> bool:
        """Returns whether the member has applied what the others had committed a moment ago."""
        began = time.monotonic()
        committed = max(int(self.store.status(other)["raftIndex"]) for other in self.members if other != member)
        time.sleep(POLL_SECONDS)
        applied = int(self.store.status(member).get("raftAppliedIndex", 0))
        # A starting member can hold the request until the commit index is stale.
        return applied >= committed and time.monotonic() - began < 1

    def snapshots_sent(self, member: int) -> float:
        return sum(value for name, value in self.store.metrics(member).items() if name.startswith(SNAPSHOTS_SENT))

    def figures(self, failures: list[dict[str, int]]) -> dict[str, float]:
        """Takes each member's failed requests, by Unix time in milliseconds."""
        running, stopping = "failed requests at running members", "failed requests at stopping members"
        figures = {"members caught up": len(self.catch_up_seconds), "snapshots sent": self.snapshots}
        if len(self.catch_up_seconds) == len(self.members):
            figures["longest catch-up in s"] = round(max(self.catch_up_seconds), 1)
        figures |= {running: 0, stopping: 0}
        for outage, counts in zip(self.outages, failures, strict=True):
            for moment, count in counts.items():
                figures[stopping if int(moment) in outage else running] += count
        return figures
