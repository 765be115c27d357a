"""Tests the Helm chart with real pods, while a client writes through its Service. Needs helm and kubectl.

Each storage engine gets a new namespace, which is deleted unless a step fails. An engine takes about 35 minutes, and
fourteen volumes of the default storage class. No step may lose an acknowledged write, and no planned step may interrupt the writes.
"""

import argparse
import json
import os
import re
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Any

CHART = str(Path(__file__).resolve().parents[2] / "config/helm/quorate")
ENGINES = ["rocksdb", "fjall"]
SET = "kv-quorate"
MEMBERS = "app.kubernetes.io/component=member"
PATIENCE_SECONDS = 480
# Longer than an election, and shorter than the restart of a pod.
PAUSE_SECONDS_MAX = 4.0

# Prints "TIME ok KEY" for each acknowledged write. quoratectl would hide a refused connection by trying again.
WRITER = """
trap exit TERM
for ((number = 0; ; number++)); do
    timeout 2 bash -c '<>/dev/tcp/kv-quorate/2379' 2>/dev/null || echo "$EPOCHREALTIME refused -"
    result=failed
    quoratectl --dial-timeout=1s --command-timeout=2s put "writes/$number" value &>/dev/null && result=ok
    echo "$EPOCHREALTIME $result writes/$number"
    sleep 0.4
done
"""


class Failure(Exception):
    """A command or a check has failed."""


def run(*command: str, text: str = "") -> str:
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failure(f"{' '.join(command)}: {done.stderr.strip()}")
    return done.stdout


def check(condition: object, fault: str) -> None:
    if not condition:
        raise Failure(fault)


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    cause = ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except Failure as failure:
            cause = f" ({failure})"
        time.sleep(5)
    raise Failure(f"timed out waiting for {what}{cause}")


class Release:
    """An installation of the chart in a namespace of its own, and its client."""

    def __init__(self, options: argparse.Namespace, engine: str) -> None:
        self.options = options
        self.namespace = f"quorate-test-{engine}-{secrets.token_hex(3)}"
        self.values: dict[str, Any] = {
            "replicaCount": 3,
            "settings": {"storage-backend": engine, "bcrypt-cost": 4},
            "resources": {"requests": {"cpu": "80m", "memory": "256Mi"}},
            "persistence": {"size": "1Gi"},
            "backup": {"enabled": True, "persistence": {"size": "1Gi"}, "resources": {"requests": {"cpu": "20m"}}},
        }
        # Writes between a backup and its restore.
        self.discarded: set[str] = set()
        # They fail the test only at its end, because the remaining steps can still run.
        self.disruptive_steps: list[str] = []

    def kubectl(self, *arguments: str, text: str = "") -> str:
        return run("kubectl", "--namespace", self.namespace, *arguments, text=text)

    def helm(self, *arguments: str, text: str = "") -> str:
        return run("helm", "--namespace", self.namespace, *arguments, text=text)

    def inside(self, number: int, *command: str) -> str:
        return self.kubectl("exec", f"{SET}-{number}", "--", *command)

    def with_values(self, command: list[str], *flags: str, is_chart_old: bool = False, is_image_old: bool = False) -> str:
        chart = self.options.old_chart if is_chart_old else CHART
        image = self.options.old_image if is_image_old else self.options.image
        repository, _, tag = image.rpartition(":")
        values = json.dumps({**self.values, "image": {"repository": repository, "tag": tag}})
        files = [f"--values={file}" for file in ["-", *self.options.values]]
        return self.helm(*command, "kv", chart, *files, *flags, text=values)

    def apply(self, *flags: str, is_chart_old: bool = False, is_image_old: bool = False) -> None:
        """Installs or upgrades the release with the current values."""
        self.with_values(["upgrade", "--install"], *flags, is_chart_old=is_chart_old, is_image_old=is_image_old)

    def sync(self, *flags: str, is_old: bool = False) -> None:
        """Does what Argo CD does: renders the chart without the cluster, runs the hook, and applies the rest."""
        render = ["template", "--kube-version=1.33.0", "--set=scaleDown.enabled=false", "--skip-tests"]
        if not is_old:
            hook = self.with_values(render, *flags, "--show-only=templates/secrets.yaml")
            self.kubectl("delete", "--ignore-not-found", "--cascade=foreground", "-f-", text=hook)
            self.kubectl("apply", "-f-", text=hook)
            job = ["get", "job", f"{SET}-secrets", "-o=jsonpath={.status.conditions[*].type}"]
            wait_for("the hook", lambda: re.search("Complete|Failed", self.kubectl(*job)))
            check("Complete" in self.kubectl(*job), self.kubectl("logs", f"job/{SET}-secrets"))
        rest = self.with_values(render, *flags, "--no-hooks", is_chart_old=is_old, is_image_old=is_old)
        self.kubectl("apply", "-f-", text=rest)

    def secret_data(self) -> str:
        return self.kubectl("get", "secret", f"{SET}-auth", f"{SET}-peer-tls", "--ignore-not-found", "-o=jsonpath={..data}")

    def is_open(self) -> bool:
        anonymous = "unset ETCDCTL_USER ETCDCTL_PASSWORD; quoratectl get any 2>&1 || true"
        return "user name is empty" not in self.inside(0, "bash", "-c", anonymous)

    def peer_schemes(self) -> set[str]:
        return set(re.findall(r"(\w+)://\S+:2380", self.inside(0, "quoratectl", "member", "list")))

    def start_pod(self, name: str, script: str, claim: str = "") -> None:
        """Runs a script with the image, user and password of the members."""
        spec = json.loads(self.kubectl("get", "statefulset", SET, "-o=json"))["spec"]["template"]["spec"]
        member = spec["containers"][0]
        login = [variable for variable in member["env"] if re.match("ETCDCTL_(USER|PASSWORD)", variable["name"])]
        container = {key: member[key] for key in ["name", "image", "imagePullPolicy", "securityContext", "resources"]}
        container["command"] = ["bash", "-c", script]
        container["env"] = [*login, {"name": "ETCDCTL_ENDPOINTS", "value": f"http://{SET}:2379"}]
        spec = {key: spec.get(key) for key in ["securityContext", "imagePullSecrets", "nodeSelector", "tolerations"]}
        spec.update(containers=[container], restartPolicy="Never", terminationGracePeriodSeconds=1)
        if claim:
            spec["volumes"] = [{"name": "claim", "persistentVolumeClaim": {"claimName": claim}}]
            container["volumeMounts"] = [{"name": "claim", "mountPath": "/claim"}]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
        self.kubectl("create", "-f-", text=json.dumps(pod))
        self.kubectl("wait", "--for=condition=Ready", f"pod/{name}", f"--timeout={PATIENCE_SECONDS}s")

    def is_rolled_out(self) -> bool:
        found = json.loads(self.kubectl("get", "statefulset", SET, "-o=json"))
        counts = {found["status"].get(name) for name in ["replicas", "readyReplicas", "updatedReplicas"]}
        is_current = found["status"].get("observedGeneration") == found["metadata"]["generation"]
        return is_current and counts == {self.values["replicaCount"]}

    def settle(self) -> None:
        """Waits until each pod runs the current template and votes, and no other member exists."""

        def are_all_voters() -> bool:
            members = self.inside(0, "quoratectl", "member", "list").splitlines()
            return len(members) == self.values["replicaCount"] and all(line.endswith("false") for line in members)

        wait_for("the rollout", lambda: self.is_rolled_out() and are_all_voters())

    def attempts(self) -> list[list[str]]:
        return [line.split() for line in self.kubectl("logs", "writer").splitlines()]

    def acknowledged(self) -> set[str]:
        return {key for _, result, key in self.attempts() if result == "ok"}

    def revision(self) -> int:
        return int(json.loads(self.inside(0, "quoratectl", "get", "any", "-w=json"))["header"]["revision"])

    def check_members(self) -> None:
        """Checks that the client can write, and that every member has its writes in the right engine."""
        before = len(self.acknowledged())
        wait_for("a write", lambda: len(self.acknowledged()) > before)
        expected = self.acknowledged() - self.discarded
        engine = self.values["settings"]["storage-backend"]
        scrape = r"exec 3<>/dev/tcp/127.0.0.1/2381; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; grep ^quorate_storage_backend <&3"
        for number in range(self.values["replicaCount"]):
            output = self.inside(number, "bash", "-ec", f"quoratectl get writes/ --prefix --keys-only; {scrape}")
            lost = expected - set(output.split())
            check(not lost, f"pod {number} lacks {len(lost)} acknowledged writes")
            check(f'"{engine}"}} 1' in output, f"pod {number} does not use {engine}")

    @contextmanager
    def step(self, name: str, is_outage: bool = False, refusals_max: float = 0) -> Iterator[None]:
        """Surrounds an operation with the checks of its result and of the client's experience."""
        print(f"{name}: ", end="", flush=True)
        first = max(index for index, attempt in enumerate(self.attempts()) if attempt[1] == "ok")
        yield
        self.settle()
        self.check_members()
        attempts = self.attempts()[first:]
        times = [float(at) for at, result, _ in attempts if result == "ok"]
        pause = max(later - earlier for earlier, later in pairwise(times))
        results = [result for _, result, _ in attempts]
        print(
            f"{times[-1] - times[0]:.0f} s, {len(times)} writes, {results.count('failed')} failed, "
            f"{results.count('refused')} refused connections, longest pause {pause:.1f} s",
            flush=True,
        )
        if not is_outage and (pause > PAUSE_SECONDS_MAX or results.count("refused") > refusals_max):
            self.disruptive_steps.append(name)


def check_refusal(change: Callable[[], None], advice: str) -> None:
    try:
        change()
    except Failure as failure:
        check(advice in str(failure), f"the refusal lacks its advice: {failure}")
    else:
        raise Failure("the change was not refused")


def upgrade(release: Release) -> None:
    # The pods of 0.3 close their port while the Service still uses it.
    with release.step("upgrade from the earlier release", refusals_max=float("inf")):
        release.apply()
    with release.step("roll back to it"):
        release.helm("rollback", "kv")
    with release.step("upgrade again, with --reuse-values", refusals_max=float("inf")):
        release.apply("--reuse-values")


def render_again(release: Release) -> None:
    before = release.secret_data()
    with release.step("apply the output of helm template"):
        release.sync()
    check(release.secret_data().startswith(before), "the Secrets have changed")
    check_refusal(lambda: release.sync("--set=auth.enabled=null,auth.allowAnonymous=true"), "would lose")


def pin_image(release: Release) -> None:
    with release.step("use the earlier image with this chart"):
        release.apply(is_image_old=True)
    with release.step("lose a volume with that image"):
        release.kubectl("delete", "pvc", f"data-{SET}-1", "--wait=false")
        release.kubectl("delete", "pod", f"{SET}-1")
    with release.step("return to the current image"):
        release.apply()


def restart(release: Release) -> None:
    # Older versions of Kubernetes ignore this pause, so no later step may depend on it.
    release.values["minReadySeconds"] = 0
    release.values["podAnnotations"] = {"restarted": "true"}
    with release.step("restart"):
        release.apply()
    release.helm("test", "kv")


def scale(release: Release) -> None:
    with release.step("scale to 5"):
        release.values["replicaCount"] = 5
        release.apply()
    # The port of each removed member is closed for up to a second, until its pod forwards the connections.
    with release.step("roll back to 3", refusals_max=4):
        release.values["replicaCount"] = 3
        release.helm("rollback", "kv")


def lose_volume(release: Release) -> None:
    with release.step("lose a volume, and delete another pod meanwhile"):
        release.kubectl("delete", "pvc", f"data-{SET}-0", "--wait=false")
        release.kubectl("delete", "pod", f"{SET}-0")
        release.kubectl("delete", "pod", f"{SET}-2")


def lose_data(release: Release) -> None:
    with release.step("lose the founder's data, but not its volume"):
        release.inside(0, "rm", "-rf", "/var/lib/quorate/data")
        release.kubectl("delete", "pod", f"{SET}-0")
    status = release.inside(0, "quoratectl", "auth", "status")
    check("Status: true" in status, "pod 0 needs no password")


def repair(release: Release) -> None:
    with release.step("roll back while all members are down", is_outage=True):
        release.apply("--set=settings.snapshot-count=many")
        release.kubectl("delete", "pod", "--selector", MEMBERS, "--timeout=60s")
        wait_for("the outage", lambda: all(result != "ok" for _, result, _ in release.attempts()[-4:]))
        release.helm("rollback", "kv", "--timeout=90s")
        release.kubectl("delete", "pod", "--selector", MEMBERS, "--timeout=60s")


def restore(release: Release) -> None:
    with tempfile.TemporaryDirectory() as directory:
        file = f"{directory}/backup.db"
        saved = release.acknowledged()
        with release.step("back up"):
            release.kubectl("create", "job", f"--from=cronjob/{SET}-backup", "backup-now")
            release.kubectl("wait", "--for=condition=Complete", "job/backup-now", f"--timeout={PATIENCE_SECONDS}s")
            release.start_pod("reader", "sleep infinity", claim=f"{SET}-backup")
            name = max(name for name in release.kubectl("exec", "reader", "--", "ls", "/claim").split() if name.endswith(".db"))
            release.kubectl("cp", f"reader:/claim/{name}", file)
            release.kubectl("delete", "pod", "reader")
        revision = release.revision()
        with release.step("restore", is_outage=True):
            release.helm("uninstall", "kv")
            release.kubectl("delete", "pvc", "--selector", MEMBERS, "--timeout=90s")
            release.discarded = release.acknowledged() - saved
            release.values["restore"] = {"enabled": True}
            release.apply()
            wait_for("the first pod", lambda: release.inside(0, "hostname"))
            release.kubectl("cp", file, f"{SET}-0:/var/lib/quorate/restore.db")
        first = next(key for _, result, key in release.attempts() if result == "ok" and key not in saved | release.discarded)
        written = json.loads(release.inside(0, "quoratectl", "get", first, "-w=json"))["kvs"][0]
        check(written["mod_revision"] > revision, "the restore has repeated revisions")


def swap_engine(release: Release) -> None:
    settings = release.values["settings"]
    other = next(engine for engine in ENGINES if engine != settings["storage-backend"])
    with release.step(f"change the engine to {other}"):
        settings["storage-backend"] = other
        release.apply()


STEPS = {
    step.__name__: step
    for step in [upgrade, lose_data, restart, pin_image, scale, lose_volume, repair, restore, swap_engine, render_again]
}


def test(release: Release, steps: list[str]) -> None:
    print(f"== namespace {release.namespace}", flush=True)
    release.kubectl("create", "namespace", release.namespace)
    is_old = "upgrade" in steps
    if is_old:
        release.values["auth"] = {"enabled": True}
    release.apply(is_chart_old=is_old, is_image_old=is_old)
    release.settle()
    check(not release.is_open(), "the release needs no password")
    check(is_old or release.peer_schemes() == {"https"}, "the members use no TLS")
    release.start_pod("writer", WRITER)
    release.check_members()
    print("installed", flush=True)
    for name in steps:
        STEPS[name](release)
    check(not release.disruptive_steps, f"these steps have disrupted the client: {release.disruptive_steps}")
    # Kubernetes lets a namespace linger for minutes if its pods have a long grace period.
    release.helm("uninstall", "kv")
    release.kubectl("delete", "pvc", "--selector", MEMBERS, "--timeout=90s")
    release.kubectl("delete", "namespace", release.namespace, "--timeout=120s")


def close(release: Release) -> None:
    """Upgrades an open release of the earlier chart as Argo CD would, so that no template can see what exists."""
    print(f"== namespace {release.namespace}", flush=True)
    release.kubectl("create", "namespace", release.namespace)
    release.values.update(minReadySeconds=0, backup={"enabled": False})
    release.sync(is_old=True)
    release.settle()
    release.start_pod("writer", WRITER)
    release.check_members()
    check_refusal(release.sync, "auth.enabled=true to close it")
    check(not release.secret_data(), "the refused upgrade has created Secrets")
    with release.step("upgrade a release that is meant to be open"):
        release.sync("--set=auth.allowAnonymous=true")
    check(release.is_open(), "the release was closed")
    written = release.acknowledged()
    release.sync("--set=auth.enabled=true")
    release.settle()
    wait_for("authentication", lambda: not release.is_open())
    check(written <= set(release.inside(0, "quoratectl", "get", "writes/", "--prefix", "--keys-only").split()), "writes are lost")
    release.kubectl("delete", "pod", "writer")
    release.start_pod("writer", WRITER)
    release.check_members()
    print("closed", flush=True)
    lose_volume(release)
    check(release.peer_schemes() == {"http"}, "the peer URLs have changed")
    release.kubectl("delete", "secret", f"{SET}-auth")
    check_refusal(release.sync, "would not match the running members")
    check(not release.disruptive_steps, f"these steps have disrupted the client: {release.disruptive_steps}")
    release.kubectl("delete", "statefulset,service", "--all")
    release.kubectl("delete", "pvc", "--selector", MEMBERS, "--timeout=90s")
    release.kubectl("delete", "namespace", release.namespace, "--timeout=120s")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/checks/chart", description=__doc__)
    parser.add_argument("--kubeconfig", required=True, help="its current context is used")
    parser.add_argument("--image", required=True, help="REPOSITORY:TAG, which the nodes have or can pull")
    parser.add_argument("--old-image", help="the image of an earlier release, for the upgrade")
    parser.add_argument("--old-chart", help="the chart of that release")
    parser.add_argument("--engine", choices=ENGINES, help="only this engine")
    parser.add_argument("--steps", nargs="+", choices=[*STEPS, "close"], default=[*STEPS, "close"], help="only these steps")
    parser.add_argument("--values", action="append", default=[], help="a file with more values, such as a storage class")
    options = parser.parse_args()
    if bool(options.old_image) != bool(options.old_chart):
        parser.error("--old-image and --old-chart need each other")
    if not all(re.fullmatch(r".+:[\w.-]+", image) for image in [options.image, options.old_image] if image):
        parser.error("an image needs a tag")
    steps = [name for name in [*STEPS, "close"] if name in options.steps]
    for name in ["upgrade", "pin_image", "close"]:
        if name in steps and not options.old_image:
            print(f"skipping {name}, which needs --old-image and --old-chart")
            steps.remove(name)
    if "pin_image" in steps and "upgrade" not in steps:
        parser.error("pin_image needs the step upgrade")
    os.environ["KUBECONFIG"] = options.kubeconfig
    own_steps = [name for name in steps if name in STEPS]
    for engine in [options.engine] if options.engine else ENGINES:
        try:
            if own_steps or "close" not in steps:
                test(release := Release(options, engine), own_steps)
            if "close" in steps:
                close(release := Release(options, engine))
        except (Failure, FileNotFoundError) as failure:
            sys.exit(f"FAILED: {failure}\nAfter inspecting it, run: kubectl delete namespace {release.namespace}")
    print("the chart works")


if __name__ == "__main__":
    main()
