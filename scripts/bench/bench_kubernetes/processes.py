"""Child processes, and what they cost according to /proc."""

import contextlib
import dataclasses
import http.client
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable


class RunError(Exception):
    """A run cannot give valid figures."""


def say(message: str) -> None:
    print(time.strftime("%H:%M:%S"), message, file=sys.stderr, flush=True)


def wait(ready: Callable[[], object], what: str, seconds: float = 300, pause: float = 0.1) -> None:
    """Polls until a condition holds. Network errors count as "not yet", because servers may be starting."""
    end, problem = time.monotonic() + seconds, ""
    while time.monotonic() < end:
        try:
            if ready():
                return
        except (OSError, http.client.HTTPException) as error:
            problem = f": {error}"
        time.sleep(pause)
    raise TimeoutError(f"waited {seconds} s for {what}{problem}")


@dataclasses.dataclass(frozen=True)
class Cost:
    cpu_seconds: float = 0
    written_mb: float = 0

    def __add__(self, other: Cost) -> Cost:
        return Cost(self.cpu_seconds + other.cpu_seconds, self.written_mb + other.written_mb)

    def __sub__(self, other: Cost) -> Cost:
        return Cost(self.cpu_seconds - other.cpu_seconds, self.written_mb - other.written_mb)


class Process:
    """A child whose cost and peak memory are kept over its restarts."""

    def __init__(self, command: list[str], log: pathlib.Path) -> None:
        self.command, self.log = command, log
        self.child: subprocess.Popen[bytes] | None = None
        self.past_cost, self.past_peak_mb, self.written_mb = Cost(), 0.0, 0.0

    def start(self, *flags: str) -> None:
        # Both stores read settings from ETCD_*, and Go programs would send their requests to a proxy.
        environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith("ETCD") and not name.lower().endswith("_proxy")
        }
        with self.log.open("ab") as log:
            command = [*self.command, *flags]
            self.child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)

    @property
    def pid(self) -> int:
        child = self.child
        if child is None:
            raise ProcessLookupError(f"{self.command[0]} is not running")
        return child.pid

    def read(self, name: str) -> str:
        return pathlib.Path(f"/proc/{self.pid}/{name}").read_text()

    def has_ended(self) -> bool:
        """Leaves the process a zombie, whose counters can still be read."""
        return os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def wait_ready(self, ready: Callable[[], object], pause: float, seconds: float = 300) -> None:
        def running_and_ready() -> object:
            if self.has_ended():
                raise RunError(f"{self.command[0]} has ended, see {self.log}")
            return ready()

        wait(running_and_ready, self.command[0], seconds, pause)

    def memory_mb(self, key: str) -> float:
        """Returns 0 for a process that has ended, because sampling goes on during restarts."""
        try:
            found = re.search(rf"^{key}:\s+(\d+)", self.read("status"), re.MULTILINE)
        except OSError:
            return 0
        return int(found[1]) * 1024 / 1e6 if found else 0

    def peak_mb(self) -> float:
        return max(self.past_peak_mb, self.memory_mb("VmHWM"))

    def cost(self) -> Cost:
        if self.child is None:
            return self.past_cost
        user, system = self.read("stat").rsplit(")", 1)[1].split()[11:13]
        # Only root may read this of a zombie. Others keep the value from just before the signal.
        with contextlib.suppress(PermissionError):
            counters = dict(line.split(": ") for line in self.read("io").splitlines())
            self.written_mb = int(counters["write_bytes"]) / 1e6
        return self.past_cost + Cost((int(user) + int(system)) / os.sysconf("SC_CLK_TCK"), self.written_mb)

    def stop(self, number: signal.Signals) -> None:
        """Ends the process, and counts the work of its shutdown too."""
        self.cost()
        self.past_peak_mb = self.peak_mb()
        # Popen.send_signal would reap a process that has ended.
        os.kill(self.pid, number)
        try:
            wait(self.has_ended, f"the end of {self.command[0]}", 60, 0.02)
        except TimeoutError as error:
            say(str(error))
        self.past_cost = self.cost()
        self.kill()

    def kill(self) -> None:
        if self.child is not None:
            self.child.kill()
            self.child.wait()
            self.child = None
