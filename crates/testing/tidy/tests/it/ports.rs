//! People copy examples, so none may offer a port without a password to other machines.

/// Files whose servers listen inside a container or a network namespace. Only a published port leads there.
const ISOLATED: &[&str] = &[
    "config/helm/",
    "config/image/",
    "docker-compose.yml",
    "scripts/checks/chart",
    "scripts/checks/image",
];

fn is_loopback(address: &str) -> bool {
    // Compose takes the address from a variable with a default.
    let address = address.split_once(":-").map_or(address, |(_, default)| default);
    ["127.", "localhost", "[::1]"]
        .iter()
        .any(|host| address.starts_with(host))
}

fn words(line: &str) -> Vec<&str> {
    let words = line.split([' ', '\t', '=', ',', '"', '\'', '`']);
    words.filter(|word| !["", "[", "]"].contains(word)).collect()
}

/// Returns whether a command or a Compose file publishes a port of a container to other machines.
fn publishes(line: &str) -> bool {
    let words = words(line);
    let runs_container = words
        .iter()
        .any(|word| word.ends_with("docker") || *word == "podman")
        && words.iter().any(|word| ["run", "create"].contains(word));
    let is_open = |word: &&str| word.contains(|c: char| c.is_ascii_digit()) && !is_loopback(word);
    let is_flag = |pair: &[&str]| match pair[0] {
        "-p" | "--publish" => is_open(&pair[1]),
        flag => ["-P", "--publish-all"].contains(&flag),
    };
    let is_mapping = |word: &&str| {
        let ports = word
            .rsplit(':')
            .take(2)
            .filter(|port| port.parse::<u16>().is_ok_and(|port| port >= 80));
        ports.count() == 2
    };
    match words[..] {
        ["ports:", ref rest @ ..] => rest.iter().filter(|word| !word.contains("port")).any(is_open),
        ["-", mapping] => is_mapping(&mapping) && is_open(&mapping),
        _ => runs_container && words.windows(2).any(is_flag),
    }
}

/// Returns whether a setting lets a server without TLS listen for other machines.
fn listens(line: &str) -> bool {
    let words = words(line);
    words.iter().enumerate().any(|(index, word)| {
        let name = word.trim_matches(['-', ':']).to_lowercase().replace('_', "-");
        let is_directive = index == 0 && ["bind", "listen"].contains(word);
        let is_setting = name.contains("listen-") || name == "metrics-addr";
        let is_address = |word: &&&str| {
            let word = word.trim_end_matches(';');
            let port = word.rsplit(':').next().unwrap_or_default();
            port.parse::<u16>().is_ok() && (is_directive || word.contains(':'))
        };
        let is_open =
            |word: &&str| !word.starts_with("https://") && !is_loopback(word.trim_start_matches("http://"));
        (is_directive || is_setting) && words[index + 1..].iter().take_while(is_address).any(is_open)
    })
}

#[test]
fn no_example_publishes_an_open_port() {
    let mut faults = Vec::new();
    for file in crate::files() {
        let name = file.to_string_lossy();
        let is_example = !name.starts_with("crates/") || name.ends_with(".md") || name.contains("/examples/");
        let is_isolated = ISOLATED.iter().any(|path| name.starts_with(path));
        let text = crate::read(&file).filter(|_| is_example).unwrap_or_default();
        for line in text.replace("\\\n", " ").lines() {
            if publishes(line) || !is_isolated && !line.contains("docker run") && listens(line) {
                faults.push(format!("{name}: {line}"));
            }
        }
    }
    assert!(faults.is_empty(), "use 127.0.0.1:\n{}", faults.join("\n"));
}

#[test]
fn open_ports_are_recognized() {
    for (open, closed) in [
        ("docker run -p 2379:2379 a", "docker run -p 127.0.0.1:2379:2379 a"),
        (
            "podman run --publish=0.0.0.0:1:2 a",
            "docker run --publish [::1]:1:2 a",
        ),
        ("docker run -P a", "cargo run -p e2e"),
        (
            r#"ports: ["127.0.0.1:1:1", "2:2"]"#,
            r#"ports: ["${BIND:-127.0.0.1}:1:1"]"#,
        ),
        ("  - 2379:2379", "  - 127.0.0.1:2379:2379"),
        ("--listen-addr 0.0.0.0:23790", "--listen-addr localhost:23790"),
        (
            "listen-peer-urls: http://10.0.0.1:2380",
            "listen-peer-urls: https://10.0.0.1:2380",
        ),
        (
            "ETCD_LISTEN_CLIENT_URLS=http://localhost:1,http://[::]:2",
            "ETCD_LISTEN_CLIENT_URLS=http://[::1]:2",
        ),
        ("bind :23790", "bind 127.0.0.1:23790"),
        ("listen 23790;", "listen quorate"),
    ] {
        assert!(publishes(open) || listens(open), "{open}");
        assert!(!publishes(closed) && !listens(closed), "{closed}");
    }
}
