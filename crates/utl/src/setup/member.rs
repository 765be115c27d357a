//! `setup member`

use super::authority::{Files, Validity};
use super::folder::{CLIENTS, Folder, MEMBERS};
use super::names::{self, Machine};
use super::texts::{self, CONFIG, ENVIRONMENT};
use super::update::Update;
use super::{cli, installer};
use crate::Result;
use ctl::Failure;

pub(super) fn run(folder: &Folder, flags: &cli::Member, validity: Validity) -> Result<String> {
    let machines = names::machines(&flags.args)?;
    let (mut update, mut configs) = (Update::begin(folder)?, folder.configs()?);
    let mut peers = folder.peers()?;
    for Machine { name, .. } in &machines {
        match (peers.remove(name), flags.replace) {
            (Some(_), false) => {
                return Err(Failure::error(format!(
                    "{name} is already a member. To give it a new machine, add --replace"
                )));
            }
            (None, true) => return Err(Failure::error(format!("there is no member {name} to replace"))),
            _ => {}
        }
    }
    for (name, url) in texts::peers(&machines) {
        if let Some((other, _)) = peers.iter().find(|(_, taken)| **taken == url) {
            return Err(Failure::error(format!(
                "{name} would have the address of {other}"
            )));
        }
        peers.insert(name, url);
    }

    // A copy, because the operator may have added settings that all members need.
    let voter = configs.iter().find(|(_, config)| !texts::is_replica(config));
    let shared = match voter {
        Some((name, config)) => shared_files(folder, name, config)?,
        None => Files::new(),
    };
    let voter = voter.map(|(_, config)| config.clone());
    for machine in &machines {
        let model = configs.get(&machine.name).or(voter.as_ref());
        let model =
            model.ok_or_else(|| Failure::error("there is no voter left to copy the settings from"))?;
        let mut config = texts::joining(model, machine)?;
        if flags.replica {
            config = texts::as_replica(&config)?;
        }
        configs.insert(machine.name.clone(), config);
        let files = update
            .authorities
            .member(&machine.name, &machine.hosts, validity)?;
        update.add(MEMBERS, &machine.name, files);
    }
    for (name, config) in &configs {
        // A restore makes voters of all that a voter lists.
        let mut listed = peers.clone();
        listed.retain(|other, _| other == name || !texts::is_replica(&configs[other]));
        update.add(
            MEMBERS,
            name,
            vec![(CONFIG.to_owned(), texts::with_peers(config, &listed)?)],
        );
    }
    let endpoints = texts::endpoints(&peers);
    for name in folder.names(CLIENTS)? {
        let environment = texts::with_endpoints(&folder.read(CLIENTS, &name, ENVIRONMENT)?, &endpoints);
        update.add(CLIENTS, &name, vec![(ENVIRONMENT.to_owned(), environment)]);
    }
    let warnings = update.commit(validity)?;

    let mut text = String::new();
    for machine in &machines {
        let name = &machine.name;
        let mut missing = shared.clone();
        missing.retain(|(file, _)| {
            is_shared(&configs[name], file) && !folder.path(MEMBERS, name).join(file).exists()
        });
        // Not part of the update, which would take certificates among them for the setup's own.
        folder.write(MEMBERS, name, &missing)?;
        text += &format!("Created {}. Next, run:\n", folder.path(MEMBERS, name).display());
        let install = installer::command(folder.dir(), name, machine.address());
        let mut add = format!(
            "  quoratectl member add {name} --learner --peer-urls {}\n",
            peers[name]
        );
        if flags.replace {
            add = format!("  quoratectl member remove {name}\n{add}");
        }
        let start = format!("  ssh root@{} systemctl start quorate\n", machine.address());
        text += &if texts::is_replica(&configs[name]) {
            // The installer checks that the cluster expects the replica.
            format!("{add}{install}{start}\n")
        } else {
            format!("{install}{add}{start}  quoratectl member promote {name}\n\n")
        };
    }
    Ok(text + &format!("Then give your clients the new endpoints: {endpoints}\n{warnings}"))
}

/// Returns the files in a member's folder that a copy of its configuration needs too, such as the key of the backup.
fn shared_files(folder: &Folder, name: &str, config: &str) -> Result<Files> {
    let paths = folder.files(&format!("{MEMBERS}/{name}"))?;
    let files = paths.iter().filter_map(|path| path.file_name()?.to_str());
    files
        .filter(|file| is_shared(config, file))
        .map(|file| Ok((file.to_owned(), folder.read(MEMBERS, name, file)?)))
        .collect()
}

/// Returns whether a configuration names a file, other than as the member's own certificate or key.
fn is_shared(config: &str, file: &str) -> bool {
    let path = format!("/etc/quorate/{file}");
    let lines = config.lines().filter_map(|line| line.split('#').next());
    lines.filter_map(|line| line.split_once(':')).any(|(key, value)| {
        let is_identity = matches!(key.trim().trim_start_matches("client-"), "cert-file" | "key-file");
        !is_identity
            && value
                .split([' ', '"', '\'', ',', '=', '}'])
                .any(|word| word == path)
    })
}
