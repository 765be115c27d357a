"""A control plane without changes, whose only writes are the renewals of leases."""

import os
import pathlib
import time

from .workload import Figures, Workload

# About what six nodes and the controllers of a small cluster send.
RENEWALS_PER_SECOND = 5
SECONDS_PER_DAY = 86_400
# Columns of a block device's statistics.
SECTORS_WRITTEN, FLUSHES = 6, 15


def device_counters(directory: pathlib.Path) -> Figures:
    """Includes the file system's journal, and all other writers. Empty if the directory has no single device."""
    device = directory.stat().st_dev
    file = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    columns = file.read_text().split() if file.exists() else []
    if len(columns) <= FLUSHES:
        return {}
    return {
        "GB per day at the device": int(columns[SECTORS_WRITTEN]) * 512 / 1e9,
        "thousand flushes per day": int(columns[FLUSHES]) / 1e3,
    }


def run_idle(workload: Workload, minutes: int) -> Figures:
    """Returns the figures of one member."""
    store = workload.store

    def counters() -> Figures:
        cost = store.cost()
        own = {"CPU minutes per day": cost.cpu_seconds / 60, "GB per day": cost.written_mb / 1e3}
        return own | device_counters(store.work)

    workload.start(compaction_interval="5m")
    os.sync()
    before, began = counters(), time.monotonic()
    for number in range(minutes * 60 * RENEWALS_PER_SECOND):
        workload.renew_lease(number % workload.nodes)
        time.sleep(max(0, began + (number + 1) / RENEWALS_PER_SECOND - time.monotonic()))
    days = (time.monotonic() - began) / SECONDS_PER_DAY
    figures = {name: (total - before[name]) / days for name, total in counters().items()}
    figures["resident MB"] = sum(member.memory_mb("VmRSS") for member in store.members)
    figures["resident MB without mapped files"] = store.anonymous_mb()
    return {name: round(total / len(store.members), 3) for name, total in figures.items()}
