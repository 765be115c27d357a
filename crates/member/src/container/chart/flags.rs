//! Reconciles the chart's `settings` with the `ETCD_*` variables of `extraEnv`. The server rejects a flag that contradicts a
//! variable.

/// The flags that the chart depends on, as in its template `quorate.validate`.
const RESERVED: &[&str] = &[
    "name",
    "data-dir",
    "wal-dir",
    "config-file",
    "force-new-cluster",
    "cert-file",
    "key-file",
    "trusted-ca-file",
    "client-cert-auth",
];
const RESERVED_PREFIXES: &[&str] = &[
    "initial-cluster",
    "initial-advertise",
    "listen-",
    "advertise-",
    "discovery",
    "peer-",
];
const STORAGE_MEMORY_BYTES_MIN: u64 = 96 << 20;

/// The flags of a server, and the variables that it must not get.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Flags {
    pub(crate) settings: Vec<String>,
    pub(crate) ignored_variables: Vec<String>,
}

impl Flags {
    /// A variable replaces a setting, but not a reserved flag. `memory_request` is set if the container has no memory limit.
    pub(super) fn new(
        settings: &[String],
        variables: &[(String, String)],
        memory_request: Option<u64>,
    ) -> Flags {
        let mut settings = settings.to_vec();
        let mut ignored_variables = Vec::new();
        for (variable, value) in variables {
            let Some(name) = variable.strip_prefix("ETCD_") else {
                continue;
            };
            let flag = name.to_lowercase().replace('_', "-");
            let is_flag = |setting: &String| setting.starts_with(&format!("--{flag}="));
            if RESERVED.contains(&&*flag) || RESERVED_PREFIXES.iter().any(|prefix| flag.starts_with(prefix)) {
                tracing::info!(
                    "ignoring {variable}: the chart sets names, addresses, directories and certificates"
                );
                ignored_variables.push(variable.clone());
            } else if !value.is_empty() && settings.iter().any(is_flag) {
                tracing::info!("{variable} replaces settings.{flag}");
                settings.retain(|setting| !is_flag(setting));
            }
        }
        // Without a limit, the caches would follow the memory of the node, and pods above their request are evicted first.
        let is_sized = settings
            .iter()
            .any(|setting| setting.starts_with("--storage-memory-bytes="))
            || variables
                .iter()
                .any(|(name, value)| name == "ETCD_STORAGE_MEMORY_BYTES" && !value.is_empty());
        if let Some(request) = memory_request.filter(|_| !is_sized) {
            let bytes = (request / 4).max(STORAGE_MEMORY_BYTES_MIN);
            settings.push(format!("--storage-memory-bytes={bytes}"));
        }
        Flags {
            settings,
            ignored_variables,
        }
    }

    /// Returns the settings for a cluster whose members reach each other without TLS.
    pub(super) fn with_plain_peers(&self) -> Vec<String> {
        let others = self
            .settings
            .iter()
            .filter(|setting| !setting.starts_with("--peer-"));
        let plain = |setting: &String| match setting.strip_prefix("--listen-peer-urls=https:") {
            Some(address) => format!("--listen-peer-urls=http:{address}"),
            None => setting.clone(),
        };
        others.map(plain).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(settings: &str, variables: &[(&str, &str)], memory_request: Option<u64>) -> (String, String) {
        let settings = Vec::from_iter(settings.split_whitespace().map(str::to_owned));
        let variables = Vec::from_iter(
            variables
                .iter()
                .map(|(name, value)| ((*name).into(), (*value).into())),
        );
        let flags = Flags::new(&settings, &variables, memory_request);
        (flags.settings.join(" "), flags.ignored_variables.join(" "))
    }

    #[test]
    fn a_variable_replaces_a_setting_but_no_reserved_flag() {
        let variables = [
            ("ETCD_A_B", "2"),
            ("ETCD_C", ""),
            ("ETCD_DATA_DIR", "/"),
            ("ETCD_PEER_KEY_FILE", "a"),
        ];
        let (settings, ignored) = flags("--a-b=1 --a-b-c=1 --c=1 --peer-key-file=b", &variables, None);
        assert_eq!(settings, "--a-b-c=1 --c=1 --peer-key-file=b");
        assert_eq!(ignored, "ETCD_DATA_DIR ETCD_PEER_KEY_FILE");
    }

    #[test]
    fn plain_peers_keep_the_certificates_for_clients() {
        let settings = [
            "--listen-peer-urls=https://a:1",
            "--peer-cert-file=a",
            "--cert-file=b",
        ];
        let flags = Flags::new(&settings.map(String::from), &[], None);
        assert_eq!(
            flags.with_plain_peers(),
            ["--listen-peer-urls=http://a:1", "--cert-file=b"]
        );
    }

    #[test]
    fn the_caches_follow_the_memory_request_unless_they_have_a_size() {
        assert_eq!(
            flags("", &[], Some(1 << 30)).0,
            "--storage-memory-bytes=268435456"
        );
        assert_eq!(flags("", &[], Some(1)).0, "--storage-memory-bytes=100663296");
        assert_eq!(
            flags("--storage-memory-bytes=1", &[], Some(1)).0,
            "--storage-memory-bytes=1"
        );
        assert_eq!(flags("", &[("ETCD_STORAGE_MEMORY_BYTES", "1")], Some(1)).0, "");
    }
}
