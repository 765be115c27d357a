"""The store and the API server, with kubeadm's flags and mutual TLS, and their clients."""

import contextlib
import http.client
import json
import pathlib
import re
import secrets
import signal
import socket
import ssl
import subprocess
import threading
import time
from functools import partial
from typing import Any

from .processes import Cost, Process, RunError, wait

HOST = "127.0.0.1"
# All ports are odd: Linux gives the even ones of this range to outgoing connections first.
CLIENT_PORT, PEER_PORT, METRICS_PORT, API_PORT = 46001, 46003, 46005, 46091
JSON = "application/json"
PROTOBUF = "application/vnd.kubernetes.protobuf"
MERGE_PATCH = "application/strategic-merge-patch+json"

Metrics = dict[str, float]


def parse_metrics(text: bytes) -> Metrics:
    samples = re.findall(r"^([a-z]\S*(?:\{.*\})?) (\S+)$", text.decode(), re.MULTILINE)
    return {name: float(value) for name, value in samples}


def certify(work: pathlib.Path, name: str, *options: str) -> None:
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", f"/CN={name}"]
    command += ["-keyout", f"{name}.key", "-out", f"{name}.crt", *options]
    result = subprocess.run(command, cwd=work, check=False, capture_output=True, text=True)
    if result.returncode != 0:
        raise RunError(f"openssl 3 is needed for certificates: {result.stderr.strip()}")


def create_certificates(work: pathlib.Path) -> None:
    certify(work, "ca", "-addext", "keyUsage=critical,keyCertSign")
    options = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", f"subjectAltName=IP:{HOST}"]
    options += ["-addext", "basicConstraints=CA:FALSE", "-addext", "extendedKeyUsage=serverAuth,clientAuth"]
    for name in ("store", "api"):
        certify(work, name, *options)


def require_free(port: int) -> None:
    """Another server on one of our ports would answer in place of ours, which fails only after a moment."""
    try:
        socket.create_server((HOST, port)).close()
    except OSError as error:
        raise RunError(f"port {port} is in use, perhaps by another comparison") from error


class Store:
    """A cluster of etcd or Quorate. Its figures are sums over the members."""

    def __init__(
        self, program: pathlib.Path, work: pathlib.Path, size: int, *, kubeadm: bool = True, quota_gib: int = 8
    ) -> None:
        """Without `kubeadm`, the members use neither TLS nor the initial corruption check."""
        scheme = "https" if kubeadm else "http"
        self.work = work
        self.urls = [f"{scheme}://{HOST}:{CLIENT_PORT + 10 * i}" for i in range(size)]
        peers = [f"{scheme}://{HOST}:{PEER_PORT + 10 * i}" for i in range(size)]
        self.members: list[Process] = []
        for i in range(size):
            for port in (CLIENT_PORT, PEER_PORT, METRICS_PORT):
                require_free(port + 10 * i)
            flags = {
                "name": f"m{i}",
                "data-dir": f"{work}/m{i}",
                "listen-client-urls": self.urls[i],
                "advertise-client-urls": self.urls[i],
                "listen-peer-urls": peers[i],
                "initial-advertise-peer-urls": peers[i],
                "listen-metrics-urls": f"http://{HOST}:{METRICS_PORT + 10 * i}",
                "initial-cluster": ",".join(f"m{n}={peer}" for n, peer in enumerate(peers)),
                "snapshot-count": "10000",
                "watch-progress-notify-interval": "5s",
                "quota-backend-bytes": str(quota_gib << 30),
            }
            if kubeadm:
                flags["feature-gates"] = "InitialCorruptCheck=true"
                for side in ("", "peer-"):
                    flags[f"{side}cert-file"] = f"{work}/store.crt"
                    flags[f"{side}key-file"] = f"{work}/store.key"
                    flags[f"{side}trusted-ca-file"] = f"{work}/ca.crt"
                    flags[f"{side}client-cert-auth"] = "true"
            command = [str(program), *(f"--{flag}={value}" for flag, value in flags.items())]
            self.members.append(Process(command, work / f"m{i}.log"))

    def get(self, path: str, member: int = 0) -> bytes:
        with contextlib.closing(http.client.HTTPConnection(HOST, METRICS_PORT + 10 * member, timeout=10)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            if response.status != 200:
                raise http.client.HTTPException(f"GET {path}: {response.status}")
            return response.read()

    def status(self, member: int) -> Any:
        """Works only without TLS."""
        with contextlib.closing(http.client.HTTPConnection(HOST, CLIENT_PORT + 10 * member, timeout=10)) as connection:
            connection.request("POST", "/v3/maintenance/status", "{}")
            response = connection.getresponse()
            if response.status != 200:
                raise http.client.HTTPException(f"status of member {member}: {response.status}")
            return json.load(response)

    def metrics(self, member: int = 0) -> Metrics:
        return parse_metrics(self.get("/metrics", member))

    def metric(self, name: str) -> float:
        metrics = self.metrics()
        if name not in metrics:
            raise RunError(f"the store lacks the metric {name}")
        return metrics[name]

    def version(self) -> str:
        tls = ssl.create_default_context(cafile=self.work / "ca.crt")
        tls.load_cert_chain(self.work / "store.crt", self.work / "store.key")
        with contextlib.closing(http.client.HTTPSConnection(HOST, CLIENT_PORT, context=tls, timeout=10)) as connection:
            connection.request("GET", "/version")
            return str(json.load(connection.getresponse())["etcdserver"])

    def start(self) -> None:
        for member in self.members:
            member.start()
        for i, member in enumerate(self.members):
            member.wait_ready(partial(self.get, "/readyz", i), pause=0.05)

    def stop(self, number: signal.Signals) -> None:
        for member in self.members:
            member.stop(number)

    def cost(self) -> Cost:
        return sum((member.cost() for member in self.members), Cost())

    def anonymous_mb(self) -> float:
        return sum(member.memory_mb("RssAnon") for member in self.members)

    def peak_mb(self) -> float:
        return sum(member.peak_mb() for member in self.members)


class Api:
    """A kube-apiserver. Unlike a real one it renews no "master lease", which Kubernetes refuses on loopback."""

    def __init__(self, program: pathlib.Path, store: Store) -> None:
        require_free(API_PORT)
        work, token = store.work, secrets.token_hex(16)
        (work / "tokens.csv").write_text(f'{token},compare,1,"system:masters"\n')
        # The user agent names the manager in each object's managed fields, so it is part of the load.
        self.headers = {"Authorization": f"Bearer {token}", "User-Agent": "compare"}
        self.tls = ssl.create_default_context(cafile=work / "ca.crt")
        self.local = threading.local()
        key, certificate = work / "api.key", work / "api.crt"
        flags = {
            "bind-address": HOST,
            "advertise-address": HOST,
            "secure-port": API_PORT,
            "endpoint-reconciler-type": "none",
            "tls-cert-file": certificate,
            "tls-private-key-file": key,
            "token-auth-file": work / "tokens.csv",
            "etcd-servers": ",".join(store.urls),
            "etcd-cafile": work / "ca.crt",
            "etcd-certfile": certificate,
            "etcd-keyfile": key,
            "authorization-mode": "RBAC",
            "service-cluster-ip-range": "10.96.0.0/16",
            "service-account-issuer": "https://kubernetes.default.svc",
            "service-account-key-file": key,
            "service-account-signing-key-file": key,
            "profiling": "false",
            "disable-admission-plugins": "ServiceAccount,MutatingAdmissionWebhook,ValidatingAdmissionWebhook",
        }
        command = [str(program), *(f"--{flag}={value}" for flag, value in flags.items())]
        self.process = Process(command, work / "api.log")

    def start(self, *flags: str) -> None:
        self.process.start(*flags)
        self.process.wait_ready(lambda: self.serves("/readyz"), pause=0.25)

    def connect(self, seconds: float | None) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(HOST, API_PORT, context=self.tls, timeout=seconds)

    def attempt(self, method: str, path: str, body: object, accept: str) -> tuple[int, bytes]:
        """Uses the connection of this thread, unless the server has restarted or may have closed it as idle."""
        if getattr(self.local, "pid", None) != self.process.pid or time.monotonic() - self.local.used > 60:
            self.local.connection, self.local.pid = self.connect(120), self.process.pid
        self.local.used = time.monotonic()
        headers = self.headers | {"Content-Type": MERGE_PATCH if method == "PATCH" else JSON, "Accept": accept}
        try:
            self.local.connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = self.local.connection.getresponse()
            return response.status, response.read()
        except BaseException:
            self.local.pid = None
            raise

    def serves(self, path: str, accept: str = JSON) -> bool:
        return self.attempt("GET", path, None, accept)[0] == 200

    def call(self, method: str, path: str, body: object = None, accept: str = PROTOBUF) -> bytes:
        status, data = self.attempt(method, path, body, accept)
        if status >= 300:
            raise RunError(f"{method} {path}: {status} {data[:400]!r}")
        return data

    def metrics(self) -> Metrics:
        return parse_metrics(self.call("GET", "/metrics", accept="text/plain"))


class Watch:
    """Counts the events of a watch from the present revision on."""

    def __init__(self, api: Api, path: str, selector: str = "") -> None:
        revision = json.loads(api.call("GET", f"{path}?limit=1", accept=JSON))["metadata"]["resourceVersion"]
        self.events, self.connection = 0, api.connect(None)
        query = f"watch=1&timeoutSeconds=86400&resourceVersion={revision}&{selector}"
        self.connection.request("GET", f"{path}?{query}", headers=api.headers | {"Accept": PROTOBUF})
        self.socket = self.connection.sock
        threading.Thread(target=self.count, daemon=True).start()

    def count(self) -> None:
        # A watch that breaks too early shows as missing events.
        with contextlib.suppress(OSError, http.client.HTTPException):
            response = self.connection.getresponse()
            while len(length := response.read(4)) == 4:
                response.read(int.from_bytes(length, "big"))
                self.events += 1

    def close(self) -> None:
        # The method of the TLS socket would take the TLS state away from the thread that reads.
        socket.socket.shutdown(self.socket, socket.SHUT_RDWR)


def expect_events(watches: list[Watch], count: int) -> None:
    wait(lambda: sum(watch.events for watch in watches) == count, f"{count} watch events", 120)
    for watch in watches:
        watch.close()
