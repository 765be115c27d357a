//! Combines the command line, the environment and the configuration file, as etcd does.

use crate::address::Address;
use crate::config::Config;
use crate::default_host;
use crate::sections::discover::DEFAULT_INITIAL_CLUSTER;
use crate::settings::{Settings, SettingsError, flag_name};
use crate::{flag, readings};
use std::net::{IpAddr, SocketAddr};
use support::UnsafeAllow;

/// A default that an image sets. A variable with the prefix `ETCD_` would collide with its flag, and a file would override it.
pub(crate) const KEEP_ETCD_VERSION: &str = "QUORATE_KEEP_ETCD_VERSION";

/// A Unix socket that replaces all client listeners, even those of a file. An image sets the root password through it.
pub(crate) const PRIVATE_SOCKET: &str = "QUORATE_PRIVATE_SOCKET";

/// Returns the configuration of a member with these flags and variables. Reads the file that they name.
pub fn load(
    mut flags: Settings,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Config, SettingsError> {
    let variables = environment.into_iter();
    let variables: Vec<_> = variables.filter(|(name, _)| name != "ETCD_VERSION").collect();
    let keeps_by_default =
        (variables.iter()).any(|(name, value)| name == KEEP_ETCD_VERSION && value == "true");
    let socket = (variables.iter()).find(|(name, path)| name == PRIVATE_SOCKET && !path.is_empty());
    let private_url = socket.map(|(_, path)| format!("unix://{path}"));
    let allowed = (variables.iter()).find(|(name, _)| name == UnsafeAllow::VARIABLE);
    let allowed = allowed.map_or(String::new(), |(_, names)| names.clone());
    let file = match flags.values().config_file {
        file if file.is_empty() => (variables.iter())
            .find(|(name, _)| name == "ETCD_CONFIG_FILE")
            .map_or(file, |(_, value)| value.clone()),
        file => file,
    };
    let settings = match &*file {
        "" => flags.add_environment(variables).map(|()| flags)?,
        file => from_file(file, flags, variables)?,
    };
    readings::choose(settings, |mut settings| {
        advertise_default_host(&mut settings, default_host::find);
        if let Some((listen, url)) = flag::find("listen-client-urls").zip(private_url.clone()) {
            settings.insert(listen, url);
            settings.remove("listen-client-http-urls");
            settings.allow_default_advertise_url();
        }
        let mut config = Config::from_settings(&settings)?;
        config.keep_etcd_version = keeps_by_default && !settings.is_set("keep-cluster-version");
        config
            .unsafe_allow
            .add_variable(&allowed)
            .map_err(SettingsError)?;
        Ok(config)
    })
}

/// Reads a file. It replaces all flags and variables, except the request for the strict mode.
fn from_file(
    file: &str,
    mut flags: Settings,
    variables: Vec<(String, String)>,
) -> Result<Settings, SettingsError> {
    let bytes = std::fs::read(file)
        .map_err(|error| SettingsError(format!("cannot read the configuration file {file:?}: {error}")))?;
    let place = format!("configuration file {file:?}");
    let mut settings = Settings::from_file_with(&bytes, flags.engines)
        .map_err(|error| SettingsError(format!("{place}: {error}")))?;
    for warning in &mut settings.warnings {
        *warning = format!("{place}: {warning}");
    }
    let is_ignored =
        |name: &str| flag::find(name).is_some() && !["config-file", "strict-config"].contains(&name);
    // The values are left out, because one of them may be a password.
    let arguments = flags.arguments().iter().filter(|name| is_ignored(name));
    let mut ignored: Vec<String> = arguments.map(|name| format!("--{name}")).collect();
    for (variable, value) in variables.into_iter().filter(|(_, value)| !value.is_empty()) {
        match flag_name(&variable) {
            Some(name) if is_ignored(&name) => ignored.push(variable),
            Some(name) if name == "strict-config" => flags.add_environment([(variable, value)])?,
            _ => {}
        }
    }
    if !ignored.is_empty() {
        settings.warnings.push(format!(
            "the {place} overrides all flags and environment variables; ignoring {}",
            ignored.join(", ")
        ));
    }
    if let Some(strict) = flag::find("strict-config").filter(|_| flags.values().strict_config) {
        settings.insert(strict, "true".to_owned());
    }
    Ok(settings)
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
        Settings::from_args(line.split_whitespace().map(str::to_owned))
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
        let config = with_file("name: a", "--name b --pre-vote=false", &variables).unwrap();
        assert_eq!((&*config.name, config.pre_vote), ("a", true));
        let end = "ignoring --name, --pre-vote, ETCD_DISCOVERY_PASSWORD";
        assert!(
            matches!(&config.warnings[..], [only] if only.ends_with(end)),
            "{:?}",
            config.warnings
        );
    }

    #[test]
    fn an_image_keeps_the_version_of_etcd_unless_the_settings_decide() {
        let keeps = |text, value| {
            with_file(text, "", &[(KEEP_ETCD_VERSION, value)])
                .unwrap()
                .keep_etcd_version
        };
        assert!(keeps("name: a", "true"));
        assert!(!keeps("name: a", "false"));
        assert!(!keeps("keep-cluster-version: false", "true"));
    }

    #[test]
    fn the_strict_mode_applies_to_a_file_from_every_source() {
        assert_eq!(with_file("nmae: a", "", &[]).unwrap().warnings.len(), 1);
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
