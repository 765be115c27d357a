//! The file that makes `quoratectl` connect as a client.

use crate::member::quote;
use std::path::Path;

pub(super) const ENVIRONMENT: &str = "env";

/// Returns a client's environment. It finds its folder, so that it also works on the application's machine.
pub(super) fn text(name: &str, folder: &Path, endpoints: &str) -> String {
    let folder = quote(&folder.to_string_lossy());
    let text = format!(
        r#"# Makes quoratectl and etcdctl connect with the certificate of {name}. Load it into your shell with: . ./{ENVIRONMENT}
export ETCDCTL_ENDPOINTS=
quorate_folder=$(cd -- "$(dirname -- "${{BASH_SOURCE:-$0}}")" >/dev/null && pwd)
[ -f "$quorate_folder/{name}.key" ] || quorate_folder={folder}
export ETCDCTL_CACERT="$quorate_folder/ca.pem"
export ETCDCTL_CERT="$quorate_folder/{name}.pem"
export ETCDCTL_KEY="$quorate_folder/{name}.key"
unset quorate_folder
"#
    );
    with_endpoints(&text, endpoints)
}

pub(super) fn with_endpoints(environment: &str, endpoints: &str) -> String {
    const EXPORT: &str = "export ETCDCTL_ENDPOINTS=";
    let line = |line: &str| {
        if line.starts_with(EXPORT) {
            return format!("{EXPORT}{}\n", quote(endpoints));
        }
        format!("{line}\n")
    };
    environment.lines().map(line).collect()
}
