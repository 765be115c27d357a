//! `setup`: the certificates and configuration files of a new cluster, made on the administrator's workstation.
//!
//! ```text
//! DIR/ca/              the two certificate authorities, which never leave the workstation
//! DIR/members/NAME/    the contents of /etc/quorate on that machine
//! DIR/clients/NAME/    a client's certificate, and the environment for quoratectl
//! ```
//!
//! These files are the only state, so a member or a client is forgotten by deleting its folder.
//!
//! | module | job |
//! | --- | --- |
//! | `names` | parses names and addresses |
//! | `authority` | issues certificates; no I/O |
//! | `texts` | writes and updates the configuration and the environment; no I/O |
//! | `folder` | reads and writes the directory |
//! | `installer` | packs a member's folder into a shell script |

mod authority;
pub(crate) mod cli;
mod folder;
mod installer;
mod names;
#[cfg(test)]
mod tests;
mod texts;

use crate::member::quote;
use crate::{Result, source};
use authority::{Authorities, Files, Validity};
use cli::{Command, Setup};
use ctl::{Failure, write_out};
use folder::{CLIENTS, Folder, MEMBERS};
use names::Machine;
use std::io::IsTerminal;
use std::path::Path;
use texts::{CONFIG, ENVIRONMENT};

const ROOT: &str = "root";

pub(crate) fn run(flags: &Setup) -> Result {
    if matches!(flags.command, Command::Installer(_)) && std::io::stdout().is_terminal() {
        return Err(Failure::arguments(
            "the script contains private keys; pipe it to the machine, as in `| ssh root@ADDRESS sh`",
        ));
    }
    write_out(execute(flags, (source::now_ms() / 1000) as i64)?.as_bytes())
}

/// Returns the text to print.
fn execute(flags: &Setup, now_secs: i64) -> Result<String> {
    let validity = |lifetime: &cli::Lifetime| Validity {
        now_secs,
        days: lifetime.days,
    };
    let dir = &flags.dir;
    match &flags.command {
        Command::Cluster(new) => cluster(dir, new, validity(&new.lifetime)),
        Command::Member(new) => member(&Folder::open(dir)?, new, validity(&new.lifetime)),
        Command::Client(new) => client(&Folder::open(dir)?, new, validity(&new.lifetime)),
        Command::Renew(some) => renew(&Folder::open(dir)?, &some.args, validity(&some.lifetime)),
        Command::Installer(one) => installer::script(&Folder::open(dir)?, &one.args, now_secs),
    }
}

fn cluster(dir: &Path, flags: &cli::Cluster, validity: Validity) -> Result<String> {
    let machines = names::machines(&flags.args)?;
    let clients = names::clients([ROOT].into_iter().chain(flags.clients.iter().map(String::as_str)))?;
    let authorities = Authorities::generate(validity.now_secs)?;
    let peers = texts::peers(&machines);
    let endpoints = texts::endpoints(&peers);
    let mut folders = vec![(Path::new(folder::AUTHORITIES).to_owned(), authorities.files())];
    for machine in &machines {
        let mut files = authorities.member(&machine.name, &machine.hosts, validity)?;
        let config = texts::config(machine, &peers, &authorities.token());
        files.push((CONFIG.to_owned(), config));
        folders.push((Path::new(MEMBERS).join(&machine.name), files));
    }
    for name in &clients {
        let files = client_files(dir, &authorities, name, true, &endpoints, validity)?;
        folders.push((Path::new(CLIENTS).join(name), files));
    }
    folder::create(dir, &folders)?;

    let mut text = format!(
        "Created {shown}. Keep it private and back it up: it can issue certificates for this cluster.\n",
        shown = dir.display()
    );
    if machines.len() % 2 == 0 || machines.len() == 1 {
        text += "Three members survive the loss of one machine, and five survive the loss of two. An even number adds nothing.\n";
    }
    text += "\nNext, install and start the members:\n";
    for machine in &machines {
        text += &installer::command(dir, &machine.name, machine.address());
    }
    text += &format!(
        "\nThen turn on authentication:\n  . {}\n  quoratectl user add root --no-password\n  quoratectl auth enable\n",
        environment_path(dir, ROOT)
    );
    for name in clients.iter().filter(|name| *name != ROOT) {
        text += &format!("  quoratectl user add {name} --no-password --prefix {name}/\n");
    }
    Ok(text)
}

fn member(folder: &Folder, flags: &cli::Member, validity: Validity) -> Result<String> {
    let machines = names::machines(&flags.args)?;
    let (authorities, configs) = (folder.authorities()?, folder.configs()?);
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

    // Everything that can fail because of the input comes before the first write.
    let mut changes = Vec::new();
    for machine in &machines {
        // A copy, because the operator may have added settings that all members need.
        let model = configs.get(&machine.name).or(configs.values().next());
        let model =
            model.ok_or_else(|| Failure::error("there is no member left to copy the settings from"))?;
        let mut files = authorities.member(&machine.name, &machine.hosts, validity)?;
        files.push((CONFIG.to_owned(), texts::joining(model, machine, &peers)?));
        changes.push((MEMBERS, machine.name.clone(), files));
    }
    for (name, config) in &configs {
        if machines.iter().all(|machine| machine.name != *name) {
            let files = vec![(CONFIG.to_owned(), texts::with_peers(config, &peers)?)];
            changes.push((MEMBERS, name.clone(), files));
        }
    }
    let endpoints = texts::endpoints(&peers);
    for name in folder.names(CLIENTS)? {
        let environment = texts::with_endpoints(&folder.read(CLIENTS, &name, ENVIRONMENT)?, &endpoints);
        changes.push((CLIENTS, name, vec![(ENVIRONMENT.to_owned(), environment)]));
    }
    for (group, name, files) in &changes {
        folder.write(group, name, files)?;
    }

    let mut text = String::new();
    for machine in &machines {
        let (name, url) = (&machine.name, &peers[&machine.name]);
        text += &format!("Created {}. Next, run:\n", folder.path(MEMBERS, name).display());
        text += &installer::command(folder.dir(), name, machine.address());
        if flags.replace {
            text += &format!("  quoratectl member remove {name}\n");
        }
        text += &format!(
            "  quoratectl member add {name} --learner --peer-urls {url}\n  \
             ssh root@{} systemctl start quorate\n  \
             quoratectl member promote {name}\n\n",
            machine.address()
        );
    }
    Ok(text + &format!("Then give your clients the new endpoints: {endpoints}\n"))
}

fn client(folder: &Folder, flags: &cli::Client, validity: Validity) -> Result<String> {
    let [name] = &flags.args[..] else {
        return Err(Failure::arguments("setup client requires exactly one name"));
    };
    names::clients([name.as_str()])?;
    let path = folder.path(CLIENTS, name);
    if path.exists() {
        return Err(Failure::error(format!(
            "{} exists already. For a new certificate, use `setup renew {name}`",
            path.display()
        )));
    }
    let (authorities, endpoints) = (folder.authorities()?, texts::endpoints(&folder.peers()?));
    let is_user = !flags.no_user;
    let files = client_files(folder.dir(), &authorities, name, is_user, &endpoints, validity)?;
    folder.write(CLIENTS, name, &files)?;
    Ok(format!(
        "Created {}. Give this folder to the application, and create its user:\n  \
         quoratectl user add {name}{} --prefix {name}/\n",
        path.display(),
        if is_user { " --no-password" } else { "" }
    ))
}

fn client_files(
    dir: &Path,
    authorities: &Authorities,
    name: &str,
    is_user: bool,
    endpoints: &str,
    validity: Validity,
) -> Result<Files> {
    let path = std::path::absolute(dir.join(CLIENTS).join(name)).map_err(Failure::io)?;
    let mut files = authorities.client(name, is_user, validity)?;
    files.push((ENVIRONMENT.to_owned(), texts::environment(name, &path, endpoints)));
    Ok(files)
}

fn renew(folder: &Folder, wanted: &[String], validity: Validity) -> Result<String> {
    let (authorities, peers) = (folder.authorities()?, folder.peers()?);
    let clients = folder.names(CLIENTS)?;
    let is_known = |name: &String| peers.contains_key(name) || clients.contains(name);
    if let Some(name) = wanted.iter().find(|name| !is_known(name)) {
        return Err(Failure::error(format!(
            "{} has no member or client {name}",
            folder.dir().display()
        )));
    }
    let is_wanted = |name: &String| wanted.is_empty() || wanted.contains(name);
    let (mut changes, mut installs, mut copies) = (Vec::new(), String::new(), String::new());
    for (name, url) in peers.iter().filter(|(name, _)| is_wanted(name)) {
        let hosts = authority::hosts(&folder.certificate(MEMBERS, name, authority::SERVER)?);
        changes.push((MEMBERS, name, authorities.member(name, &hosts, validity)?));
        installs += &installer::command(folder.dir(), name, texts::host(url));
    }
    for name in clients.iter().filter(|name| is_wanted(name)) {
        let is_user = folder.certificate(CLIENTS, name, name)?.common_name().is_some();
        changes.push((CLIENTS, name, authorities.client(name, is_user, validity)?));
        copies += &format!("  {}\n", folder.path(CLIENTS, name).display());
    }
    for (group, name, files) in &changes {
        folder.write(group, name, files)?;
    }

    let mut text = format!(
        "The new certificates are valid until {}. The old ones keep working until they expire.\n",
        authorities.expiry(validity).date()
    );
    if !installs.is_empty() {
        text += &format!("\nInstall them on the members, which need no restart:\n{installs}");
    }
    if !copies.is_empty() {
        text += &format!("\nGive the clients their new folders:\n{copies}");
    }
    Ok(text)
}

/// With a slash, because `.` searches the `PATH` for any other name.
fn environment_path(dir: &Path, client: &str) -> String {
    quote(&dir.join(CLIENTS).join(client).join(ENVIRONMENT).to_string_lossy())
}
