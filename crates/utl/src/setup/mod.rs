//! `setup`: the certificates and configuration files of a new cluster, made on the administrator's workstation.
//!
//! ```text
//! DIR/ca/              the two certificate authorities, which never leave the workstation
//! DIR/members/NAME/    the contents of /etc/quorate on that machine
//! DIR/clients/NAME/    a client's certificate, the environment for quoratectl, and the files of its proxy
//! DIR/records/         all issued certificates, the revocation list, and the permission to create the cluster
//! ```
//!
//! A member or a client is forgotten by deleting its folder. Its certificates stay on record.
//!
//! | module | job |
//! | --- | --- |
//! | `names` | parses names and addresses |
//! | `authority` | issues certificates; no I/O |
//! | `texts` | writes and updates the configuration and the environment; no I/O |
//! | `folder` | reads and writes the directory |
//! | `records`, `revocations` | remember issued and revoked certificates |
//! | `update` | writes new certificates together with their records |
//! | `provenance` | protects certificates that the setup has not issued |
//! | `founding` | decides which installers may create the cluster; no I/O |
//! | `member`, `renew` | add members; renew and revoke certificates |
//! | `proxy` | prepares the gRPC proxy of an application |
//! | `installer` | packs the folder of a member or an application into a shell script |

mod authority;
pub(crate) mod cli;
mod folder;
mod founding;
mod installer;
mod member;
mod names;
mod provenance;
mod proxy;
mod records;
mod renew;
mod revocations;
#[cfg(test)]
mod tests;
mod texts;
mod update;

use crate::member::quote;
use crate::{Result, source};
use authority::{Authorities, Files, Validity};
use cli::{Command, Setup};
use ctl::{Failure, write_out};
use folder::{CLIENTS, Folder, MEMBERS, RECORDS};
use founding::{PERMIT, Permit};
use records::Records;
use revocations::{LIST, Revocations};
use std::path::Path;
use texts::{CONFIG, ENVIRONMENT};
use update::Update;

const ROOT: &str = "root";

pub(crate) fn run(flags: &Setup) -> Result {
    if matches!(flags.command, Command::Installer(_)) {
        installer::protect_output()?;
    }
    match execute(flags, (source::now_ms() / 1000) as i64)? {
        Output::Text(text) => write_out(text.as_bytes()),
        Output::Script(script) => script.deliver(),
    }
}

enum Output {
    Text(String),
    Script(installer::Script),
}

fn execute(flags: &Setup, now_secs: i64) -> Result<Output> {
    let validity = |lifetime: &cli::Lifetime| Validity {
        now_secs,
        days: lifetime.days,
    };
    let dir = &flags.dir;
    let text = match &flags.command {
        Command::Cluster(new) => cluster(dir, new, validity(&new.lifetime)),
        Command::Member(new) => member::run(&Folder::open(dir)?, new, validity(&new.lifetime)),
        Command::Client(new) => client(&Folder::open(dir)?, new, validity(&new.lifetime)),
        Command::Renew(some) => renew::run(&Folder::open(dir)?, some, validity(&some.lifetime)),
        Command::Installer(one) => {
            return installer::script(Folder::open(dir)?, &one.args, now_secs).map(Output::Script);
        }
    };
    text.map(Output::Text)
}

fn cluster(dir: &Path, flags: &cli::Cluster, validity: Validity) -> Result<String> {
    let machines = names::machines(&flags.args)?;
    let clients = names::clients([ROOT].into_iter().chain(flags.clients.iter().map(String::as_str)))?;
    let authorities = Authorities::generate(validity.now_secs)?;
    let peers = texts::peers(&machines);
    let endpoints = texts::endpoints(&peers);
    let mut folders = vec![(Path::new(folder::AUTHORITIES).to_owned(), authorities.files())];
    let mut records = Records::default();
    let list = Revocations::default().text(&authorities, &records, validity.now_secs)?;
    let list = (LIST.to_owned(), list);
    for machine in &machines {
        let mut files = authorities.member(&machine.name, &machine.hosts, validity)?;
        records.add(&files);
        let config = texts::config(machine, &peers, &authorities.token());
        files.extend([(CONFIG.to_owned(), config), list.clone()]);
        folders.push((Path::new(MEMBERS).join(&machine.name), files));
    }
    let mut ports = proxy::Ports::default();
    for name in &clients {
        let mut files = client_files(dir, &authorities, name, true, &endpoints, validity)?;
        records.add(&files);
        if name != ROOT {
            files.extend(proxy::create(name, &mut ports, validity.now_secs)?);
            files.push(list.clone());
        }
        folders.push((Path::new(CLIENTS).join(name), files));
    }
    records.add_authorities(&authorities);
    let permit = (PERMIT.to_owned(), Permit::new(validity.now_secs).text());
    folders.push((RECORDS.into(), [records.files(), vec![list, permit]].concat()));
    folder::create(dir, &folders)?;

    let mut text = format!(
        "Created {shown}. Keep it private: it can issue certificates for this cluster.\n\
         Back it up after you have run the installers. An earlier copy could create the cluster a second time.\n",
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
    let (mut update, endpoints) = (Update::begin(folder)?, texts::endpoints(&folder.peers()?));
    let is_user = !flags.no_user;
    let files = client_files(
        folder.dir(),
        &update.authorities,
        name,
        is_user,
        &endpoints,
        validity,
    )?;
    update.add(CLIENTS, name, files);
    if name != ROOT {
        let mut ports = proxy::Ports::load(folder)?;
        update.add_proxy(name, proxy::create(name, &mut ports, validity.now_secs)?);
    }
    let mut text = format!(
        "Created {}. Give this folder to the application, and create its user:\n  \
         quoratectl user add {name}{} --prefix {name}/\n",
        path.display(),
        if is_user { " --no-password" } else { "" }
    );
    if name != ROOT && !folder.path(MEMBERS, name).exists() {
        text +=
            "To install the folder on the application's machine, with a proxy that hides failed members:\n";
        text += &installer::command(folder.dir(), name, "ADDRESS");
    }
    let identifies_user = |earlier: &x509::Certificate| {
        authority::hosts(earlier).is_empty()
            && earlier.not_after().0 > validity.now_secs
            && !update.revocations.has(earlier)
    };
    if update.records.of(name).any(identifies_user) {
        text += &format!(
            "\nWarning: an earlier certificate of {name} is still valid. To revoke it, run `setup renew {name} --revoke`.\n"
        );
    }
    Ok(text + &update.commit(validity)?)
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

/// With a slash, because `.` searches the `PATH` for any other name.
fn environment_path(dir: &Path, client: &str) -> String {
    quote(&dir.join(CLIENTS).join(client).join(ENVIRONMENT).to_string_lossy())
}
