"""Kubernetes objects that resemble real ones, because sizes and compressibility decide what a store costs.

Apart from their times, they depend only on their number, so that each run writes the same data.
"""

import hashlib
import random
import time

Object = dict[str, object]

NAMESPACES = 10
WORDS = [
    "database",
    "cache",
    "queue",
    "metrics",
    "tracing",
    "session",
    "billing",
    "search",
    "payment",
    "account",
    "gateway",
    "storage",
    "feature",
    "region",
    "timeout",
    "retries",
    "endpoint",
    "bucket",
    "topic",
    "pool",
    "limit",
    "level",
    "token",
    "client",
    "tenant",
    "replica",
]


def digest(*seed: object) -> str:
    return hashlib.sha256(repr(seed).encode()).hexdigest()


def uid(*seed: object) -> str:
    text = digest(*seed)
    return "-".join((text[:8], text[8:12], text[12:16], text[16:20], text[20:32]))


def now(micro: bool = False) -> str:
    moment = time.time()
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(moment)) + (f".{int(moment % 1 * 1e6):06}Z" if micro else "Z")


def app_of(i: int) -> str:
    """Twenty pods in a row are replicas of one Deployment."""
    return f"{WORDS[i // 20 % len(WORDS)]}-{i // 20}"


def pod_name(i: int) -> str:
    return f"{app_of(i)}-{digest(app_of(i))[:10]}-{digest(i)[:5]}{i % 20}"


def pods_path(i: int) -> str:
    return f"/api/v1/namespaces/team-{i // 20 % NAMESPACES}/pods"


def pod_path(i: int) -> str:
    return f"{pods_path(i)}/{pod_name(i)}"


def pod(i: int, nodes: int) -> Object:
    """A Deployment's pod with a sidecar. With its status and managed fields, it takes about 10 KB in the store."""
    app = app_of(i)
    chance = random.Random(app)
    token = "kube-api-access-" + digest(i, "token")[:5]

    def container(name: str, variables: int, port: int) -> Object:
        # A dict drops duplicates and, unlike a set, has the same order in each run.
        names = {
            f"{chance.choice(WORDS)}_{chance.choice(WORDS)}_{chance.choice(WORDS)}".upper(): 0 for _ in range(variables)
        }
        probe = {"httpGet": {"path": "/healthz", "port": port}, "periodSeconds": 10}
        return {
            "name": name,
            "image": f"registry.example.com/{app}/{name}@sha256:{digest(app, name)}",
            "args": [f"--{chance.choice(WORDS)}-{chance.choice(WORDS)}={chance.randrange(9999)}" for _ in range(5)],
            "env": [
                {
                    "name": variable,
                    "value": chance.choice(
                        (
                            str(chance.randrange(99999)),
                            digest(app, variable)[:24],
                            f"https://{chance.choice(WORDS)}.{chance.choice(WORDS)}.svc.cluster.local:8443",
                        )
                    ),
                }
                for variable in names
            ]
            + [{"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
            "ports": [{"name": name, "containerPort": port}],
            "livenessProbe": probe,
            "readinessProbe": probe,
            "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "1Gi"}},
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
            "volumeMounts": [
                {"name": "config", "mountPath": "/etc/" + name},
                {"name": token, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount", "readOnly": True},
            ],
        }

    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": pod_name(i),
            "labels": {
                "app.kubernetes.io/name": app,
                "app.kubernetes.io/managed-by": "Helm",
                "pod-template-hash": digest(app)[:10],
            },
            "annotations": {
                "checksum/config": digest(app, "config"),
                "prometheus.io/scrape": "true",
                "cni.projectcalico.org/containerID": digest(i, "sandbox"),
            },
            "ownerReferences": [
                {
                    "apiVersion": "apps/v1",
                    "kind": "ReplicaSet",
                    "name": f"{app}-{digest(app)[:10]}",
                    "uid": uid(app),
                    "controller": True,
                }
            ],
        },
        "spec": {
            "nodeName": f"node-{i % nodes}",
            "serviceAccountName": app,
            "containers": [container("app", 14, 8080), container("proxy", 8, 15090)],
            "volumes": [
                {"name": "config", "configMap": {"name": app}},
                {
                    "name": token,
                    "projected": {
                        "sources": [
                            {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}},
                            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
                        ]
                    },
                },
            ],
        },
    }


def pod_status(i: int, turn: int) -> Object:
    address = f"10.{244 + (i >> 16)}.{i >> 8 & 255}.{i & 255}"
    conditions = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
    return {
        "status": {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "startTime": now(),
            "conditions": [{"type": kind, "status": "True", "lastTransitionTime": now()} for kind in conditions],
            "containerStatuses": [
                {
                    "name": name,
                    "ready": True,
                    "started": True,
                    "restartCount": turn,
                    "state": {"running": {"startedAt": now()}},
                    "image": f"registry.example.com/{app_of(i)}/{name}:1.0",
                    "containerID": "containerd://" + digest(i, name, turn),
                    "imageID": f"registry.example.com/{app_of(i)}/{name}@sha256:{digest(app_of(i), name)}",
                }
                for name in ("app", "proxy")
            ],
        }
    }


def event(i: int) -> tuple[str, Object]:
    namespace = pods_path(i).split("/")[4]
    return f"/api/v1/namespaces/{namespace}/events", {
        "metadata": {"name": f"{pod_name(i)}.{digest(i, 'event')[:16]}"},
        "reason": "Pulled",
        "type": "Normal",
        "count": 1,
        "involvedObject": {"kind": "Pod", "namespace": namespace, "name": pod_name(i), "uid": uid(i)},
        "message": f'Successfully pulled image "registry.example.com/{app_of(i)}/app:1.0" in {i % 997}ms',
        "source": {"component": "kubelet", "host": "node-0"},
        "firstTimestamp": now(),
        "lastTimestamp": now(),
    }


def node(n: int) -> Object:
    images = [{"names": [f"registry.example.com/{word}@sha256:{digest(word)}"], "sizeBytes": 10**8} for word in WORDS]
    return {"metadata": {"name": f"node-{n}"}, "status": {"images": images}}


def node_lease(n: int) -> Object:
    spec = {"holderIdentity": f"node-{n}", "leaseDurationSeconds": 40, "renewTime": now(micro=True)}
    return {"metadata": {"name": f"node-{n}"}, "spec": spec}
