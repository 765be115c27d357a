//! Values that resemble stored Kubernetes pods: field names that repeat, between IDs and digests that do not.

use crate::stats::mix;

const WORDS: &[&str] = &[
    "api", "auth", "billing", "cache", "catalog", "config", "database", "events", "gateway", "index",
    "metrics", "orders", "proxy", "queue", "search", "worker",
];

/// Returns a pod of `size` bytes. It has as many containers as fit, each with specification, managed fields and status.
pub(crate) fn pod(seed: u64, size: usize) -> Vec<u8> {
    let mut random = Random(seed);
    let (app, team) = (random.word(), random.word());
    let (hash, uid, owner, node) = (random.hex(10), random.hex(32), random.hex(32), random.hex(8));
    let mut text = format!(
        "k8s v1 Pod {app}-{hash} team-{team} {uid} app.kubernetes.io/name {app} pod-template-hash {hash} ReplicaSet \
         {app}-{hash} {owner} apps/v1 Always ClusterFirst node-{node} default-scheduler node.kubernetes.io/not-ready \
         Exists NoExecute node.kubernetes.io/unreachable Exists NoExecute Running Initialized True Ready True "
    );
    while text.len() < size {
        text += &container(&mut random, team);
    }
    text.truncate(size);
    text.into_bytes()
}

fn container(random: &mut Random, team: &str) -> String {
    let name = random.word();
    let image = format!("registry.example.com/{team}/{name}");
    let mut spec = format!(
        "{name} {image}:{} /dev/termination-log IfNotPresent ",
        random.hex(7)
    );
    let mut fields = format!(
        r#""k:{{\"name\":\"{name}\"}}":{{".":{{}},"f:image":{{}},"f:imagePullPolicy":{{}},"f:env":{{"#
    );
    for _ in 0..12 {
        let (service, setting) = (random.word(), random.word());
        let variable = format!("{service}_{setting}").to_uppercase();
        spec += &format!(
            "{variable} {service}-{}.team-{team}.svc.cluster.local ",
            random.hex(8)
        );
        fields += &format!(r#""k:{{\"name\":\"{variable}\"}}":{{".":{{}},"f:name":{{}},"f:value":{{}}}},"#);
    }
    let (volume, digest, id) = (random.hex(5), random.hex(64), random.hex(64));
    format!(
        "{spec} kube-api-access-{volume} /var/run/secrets/kubernetes.io/serviceaccount {fields} {image}@sha256:{digest} \
         containerd://{id} "
    )
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = mix(self.0.wrapping_add(1));
        self.0 as usize % bound
    }

    fn word(&mut self) -> &'static str {
        WORDS[self.below(WORDS.len())]
    }

    fn hex(&mut self, digits: usize) -> String {
        (0..digits)
            .map(|_| char::from(b"0123456789abcdef"[self.below(16)]))
            .collect()
    }
}
