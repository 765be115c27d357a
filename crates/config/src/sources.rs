//! Combines the command line, the environment and the configuration file, as etcd does.

use crate::address::Address;
use crate::config::Config;
use crate::ignored::{Ignored, Source, check, spelling};
use crate::sections::discover::DEFAULT_INITIAL_CLUSTER;
use crate::settings::{Settings, SettingsError, flag_name};
use crate::{default_host, flag, protection, value, volumes};
use std::net::{IpAddr, SocketAddr};
use support::{Unsafe, UnsafeAllow};

/// A default that an image sets. A variable with the prefix `ETCD_` would collide with its flag, and a file would override it.
const KEEP_ETCD_VERSION: &str = "QUORATE_KEEP_ETCD_VERSION";

/// A Unix socket that replaces all client listeners, even those of a file. An image sets the root password through it.
const PRIVATE_SOCKET: &str = "QUORATE_PRIVATE_SOCKET";

/// Set by the images: look for data on the volumes of the container.
const FIND_DATA: &str = "QUORATE_FIND_DATA";

const DATA_DIR: &str = "ETCD_DATA_DIR";

/// Flags that also work beside a file. Errors print the unsafe ones as the way out.
const BESIDE_FILE: &[&str] = &[
    "strict-config",
    "unsafe-accept-log-loss",
    "unsafe-allow",
    "unsafe-unused-member-id",
];

/// Returns whether a member looks at this variable.
pub(crate) fn is_read(variable: &str) -> bool {
    variable.starts_with("ETCD_")
        || [
            FIND_DATA,
            KEEP_ETCD_VERSION,
            PRIVATE_SOCKET,
            UnsafeAllow::VARIABLE,
        ]
        .contains(&variable)
        || spelling::resembled_by_variable(variable).is_some()
}

/// Returns whether this variable can decide where the data is, even beside a configuration file.
pub fn locates_data(variable: &str) -> bool {
    [DATA_DIR, FIND_DATA].contains(&variable)
}

/// Returns the configuration of a member with these flags and variables. Reads the file that they name.
pub fn load(
    mut flags: Settings,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Config, SettingsError> {
    let variables = environment.into_iter();
    let variables: Vec<_> = variables
        .filter(|(name, value)| name != "ETCD_VERSION" && !value.is_empty())
        .collect();
    let variable = |wanted: &str| {
        let found = variables.iter().find(|(name, _)| name == wanted);
        found.map(|(_, value)| value.as_str())
    };
    let file = match flags.values().config_file {
        file if file.is_empty() => variable("ETCD_CONFIG_FILE").map_or(file, str::to_owned),
        file => file,
    };
    let mut settings = match &*file {
        "" => flags.add_environment(variables.clone()).map(|()| flags)?,
        file => from_file(file, flags, &variables)?,
    };
    for (name, value) in &variables {
        let unknown = check::unknown_variable(name, value, &settings);
        settings.ignored_values.extend(unknown);
    }
    let mut unsafe_allow = crate::config::unsafe_allow(&settings.values())?;
    let allowed = variable(UnsafeAllow::VARIABLE).unwrap_or_default();
    unsafe_allow.add_variable(allowed).map_err(SettingsError)?;
    // Before the private socket replaces the listeners, so that an image stops before it has changed anything.
    protection::run(&settings, &unsafe_allow, !file.is_empty())?;
    let mut effective = settings.clone();
    advertise_default_host(&mut effective, default_host::find);
    if let Some((listen, path)) = flag::find("listen-client-urls").zip(variable(PRIVATE_SOCKET)) {
        effective.insert(listen, format!("unix://{path}"));
        effective.remove("listen-client-http-urls");
        effective.allow_default_advertise_url();
    }
    let mut config = Config::from_settings(&effective)?;
    config.node.keep_cluster_version |=
        variable(KEEP_ETCD_VERSION) == Some("true") && !settings.is_set("keep-cluster-version");
    let open_doors = [
        Unsafe::PlainListener,
        Unsafe::OpenPeers,
        Unsafe::SnapshotWithoutQuorum,
    ];
    for door in open_doors.into_iter().filter(|door| unsafe_allow.allows(*door)) {
        config.warnings.push(format!(
            "{door} switches a protection off; remove it when you no longer need it"
        ));
    }
    config.node.keeps_revision = unsafe_allow.allows(Unsafe::KeepRevision);
    config.unsafe_allow = unsafe_allow;
    config.finds_data = variable(FIND_DATA).and_then(value::boolean) == Some(true);
    if config.finds_data {
        volumes::relocate(&mut config);
    }
    if !file.is_empty() {
        if let Some(dir) = variable(DATA_DIR) {
            default_to(dir, &mut config);
        }
        warn_of_overridden(&file, &settings, &mut config)?;
    }
    check::run(&settings, &mut config)?;
    Ok(config)
}

/// Reads a file. It replaces all flags and variables, except those of [`BESIDE_FILE`].
fn from_file(
    file: &str,
    mut flags: Settings,
    variables: &[(String, String)],
) -> Result<Settings, SettingsError> {
    let bytes = std::fs::read(file)
        .map_err(|error| SettingsError(format!("cannot read the configuration file {file:?}: {error}")))?;
    let place = format!("configuration file {file:?}");
    let mut settings = Settings::from_file(&bytes, flags.engines)
        .map_err(|error| SettingsError(format!("{place}: {error}")))?;
    let unknown_keys = (settings.ignored_values.iter_mut()).filter_map(|ignored| match &mut ignored.source {
        Source::Unknown(message) | Source::Repeated(message) => Some(message),
        Source::Flag | Source::Variable(_) => None,
    });
    for message in settings.warnings.iter_mut().chain(unknown_keys) {
        *message = format!("{place}: {message}");
    }
    let is_overridden = |name: &str| name != "config-file" && !BESIDE_FILE.contains(&name);
    // A unit passes an unset variable as an empty flag.
    for (name, value) in flags
        .iter()
        .filter(|(name, value)| is_overridden(name) && !value.is_empty())
    {
        settings.ignored_values.push(Ignored {
            flag: Some(name),
            value: value.to_owned(),
            source: Source::Flag,
        });
    }
    for (variable, value) in variables {
        match flag_name(variable).and_then(|name| flag::find(&name)) {
            Some(flag) if is_overridden(flag.name) => settings.ignored_values.push(Ignored {
                flag: Some(flag.name),
                value: value.clone(),
                source: Source::Variable(variable.clone()),
            }),
            Some(flag) if flag.name != "config-file" => {
                flags.add_environment([(variable.clone(), value.clone())])?;
            }
            _ => {}
        }
    }
    for flag in BESIDE_FILE.iter().filter_map(|name| flag::find(name)) {
        let given = flags.text(flag);
        if check::is_same(flag, given, flag.default) {
            continue;
        }
        let value = match flag.kind {
            flag::Kind::List => format!("{},{given}", settings.text(flag)),
            _ => given.to_owned(),
        };
        settings.insert(flag, value);
    }
    Ok(settings)
}

/// Uses the directory of `ETCD_DATA_DIR` if the file names none. Images and units set that variable to their volume, and the
/// default would lead out of it. A member that already has data in the default directory stays there.
fn default_to(dir: &str, config: &mut Config) {
    if !config.has_named_data_dir && !volumes::may_have_member(&config.data_dir) {
        config.data_dir = dir.into();
        config.notices.push(format!(
            "using {DATA_DIR}, because the configuration file has no data-dir; add it there, since etcd ignores the variable"
        ));
    }
}

/// Names the flags and variables that say something else than the file.
fn warn_of_overridden(file: &str, settings: &Settings, config: &mut Config) -> Result<(), SettingsError> {
    // The values are left out, because one of them may be a password.
    let names = settings.ignored_values.iter().filter_map(|ignored| {
        let flag = flag::find(ignored.flag?)?;
        let name = match &ignored.source {
            Source::Flag => format!("--{}", flag.name),
            Source::Variable(name) => name.clone(),
            Source::Unknown(_) | Source::Repeated(_) => return None,
        };
        (!check::is_in_effect(flag, &ignored.value, settings, config)).then_some(name)
    });
    let names = Vec::from_iter(names);
    if names.is_empty() {
        return Ok(());
    }
    let warning = format!(
        "the configuration file {file:?} overrides all flags and environment variables; ignoring {}",
        names.join(", ")
    );
    // The tools read this variable too, from a shell that may have it for another purpose.
    if names == [DATA_DIR] {
        config.notices.push(warning);
        return Ok(());
    }
    config.warnings.push(warning);
    config.check_strict()
}

/// Replaces `localhost` in the default of an advertised URL by the machine's address, if the member listens on `0.0.0.0`
/// (etcd server/embed/config.go). A client URL that is written out stays beside it, because clients may use it.
fn advertise_default_host(settings: &mut Settings, find_host: impl Fn() -> Option<IpAddr>) {
    let values = settings.values();
    let has_listed_peers = !["", DEFAULT_INITIAL_CLUSTER].contains(&&*values.initial_cluster);
    for (name, listen) in [
        ("initial-advertise-peer-urls", &values.listen_peer_urls),
        ("advertise-client-urls", &values.listen_client_urls),
    ] {
        let Some(flag) = flag::find(name) else { continue };
        let must_stay = match name {
            // Another URL would contradict the list.
            "initial-advertise-peer-urls" => {
                has_listed_peers && values.initial_cluster.contains(flag.default)
            }
            // The missing flag is an error.
            _ => !settings.is_set(name),
        };
        let first = listen.iter().min().and_then(|url| Address::parse(url).ok());
        if let Some(first) = first.filter(|url| url.host == "0.0.0.0")
            && settings.text(flag) == flag.default
            && !must_stay
            && let Some(host) = find_host()
        {
            let mut urls = format!("http://{}", SocketAddr::new(host, first.port));
            if name == "advertise-client-urls" && !settings.lacks_advertised_url {
                urls = format!("{urls},{}", flag.default);
            }
            settings.notices.push(format!(
                "{name}: advertising {urls}, because the member listens on 0.0.0.0 and has the default URL; set another \
                 URL to choose"
            ));
            settings.insert(flag, urls);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(line: &str) -> Settings {
        Settings::from_args(line.split_whitespace().map(str::to_owned), Default::default())
            .unwrap()
            .0
    }

    fn with_file(text: &str, line: &str, variables: &[(&str, &str)]) -> Result<Config, SettingsError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let variables = variables
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        load(
            flags(&format!("--config-file {} {line}", file.path().display())),
            variables,
        )
    }

    #[test]
    fn flags_and_variables_that_a_file_overrides_are_named() {
        let variables = [
            ("ETCD_DISCOVERY_PASSWORD", "secret"),
            ("ETCD_PORT", "1"),
            ("ETCD_CORS", ""),
        ];
        let config = with_file("name: a", "--name a --max-txn-ops 7 --pre-vote=false", &variables).unwrap();
        assert_eq!((&*config.name, config.node.raft.pre_vote), ("a", true));
        let end = "ignoring --max-txn-ops, --pre-vote, ETCD_DISCOVERY_PASSWORD";
        assert!(
            matches!(&config.warnings[..], [only] if only.ends_with(end)),
            "{:?}",
            config.warnings
        );
    }

    /// Fault: the way out that an error has printed does nothing for a member with a file.
    #[test]
    fn unsafe_flags_work_beside_a_file() {
        use support::Unsafe::{KeepRevision, PartialBootstrap};
        let line = "--unsafe-allow=partial-bootstrap --unsafe-accept-log-loss=7 --unsafe-unused-member-id=a";
        let config = with_file("unsafe-allow: [keep-revision]\nstrict-config: true", line, &[]).unwrap();
        assert_eq!(
            Vec::from_iter(config.unsafe_allow.iter()),
            [KeepRevision, PartialBootstrap]
        );
        assert_eq!(
            (config.node.accepted_log_loss, config.unused_member_id),
            (7, Some(10))
        );
        let variables = [
            (UnsafeAllow::VARIABLE, "keep-revision"),
            ("ETCD_UNSAFE_ACCEPT_LOG_LOSS", "8"),
        ];
        assert!(variables.iter().all(|(name, _)| is_read(name)));
        let config = with_file("unsafe-accept-log-loss: 3", "", &variables).unwrap();
        assert_eq!(
            (config.node.keeps_revision, config.node.accepted_log_loss),
            (true, 8)
        );
    }

    #[test]
    fn an_image_keeps_the_version_of_etcd_unless_the_settings_decide() {
        let keeps = |text, value| {
            with_file(text, "", &[(KEEP_ETCD_VERSION, value)])
                .unwrap()
                .node
                .keep_cluster_version
        };
        assert!(keeps("name: a", "true"));
        assert!(!keeps("name: a", "false"));
        assert!(!keeps("keep-cluster-version: false", "true"));
    }

    #[test]
    fn the_strict_mode_applies_to_a_file_from_every_source() {
        assert_eq!(with_file("log-levl: info", "", &[]).unwrap().warnings.len(), 1);
        assert!(with_file("name: a", "--strict-config", &[]).is_ok());
        for result in [
            with_file("nmae: a", "--strict-config", &[]),
            with_file("nmae: a", "", &[("ETCD_STRICT_CONFIG", "true")]),
            with_file("nmae: a\nstrict-config: true", "", &[]),
        ] {
            let error = result.unwrap_err().0;
            assert!(
                error.contains(r#"line 1: unknown key "nmae"; did you mean "name"?"#),
                "{error}"
            );
        }
    }

    #[test]
    fn a_member_on_all_addresses_advertises_that_of_the_machine() {
        let advertised = |line: &str| {
            let mut settings = flags(line);
            advertise_default_host(&mut settings, || Some([192, 0, 2, 7].into()));
            let values = settings.values();
            [values.initial_advertise_peer_urls, values.advertise_client_urls].concat()
        };
        let line = "--listen-peer-urls http://0.0.0.0:1 --listen-client-urls http://0.0.0.0:2";
        assert_eq!(
            advertised(&format!("{line} --advertise-client-urls http://localhost:2379")),
            [
                "http://192.0.2.7:1",
                "http://192.0.2.7:2",
                "http://localhost:2379"
            ]
        );
        assert_eq!(
            advertised(&format!(
                "{line} --advertise-client-urls http://a:2 --initial-cluster a=http://localhost:2380"
            )),
            ["http://localhost:2380", "http://a:2"]
        );
        assert_eq!(
            advertised("--listen-peer-urls http://127.0.0.1:1")[0],
            "http://localhost:2380"
        );
    }
}
