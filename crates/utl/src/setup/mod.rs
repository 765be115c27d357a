//! `setup`: the description of a cluster and its certificates, which live on the administrator's workstation.
//!
//! ```text
//! DIR/cluster.yaml     the members, the applications and the settings
//! DIR/secrets/         the operator's files for /etc/quorate on all machines
//! DIR/ca/              the two certificate authorities, which never leave the workstation
//! DIR/members/NAME/    the certificates and the generated configuration of a member
//! DIR/clients/NAME/    a client's certificate, the environment for quoratectl, and the files of its proxy
//! DIR/records/         all issued certificates, the revocation list, and the permission to create the cluster
//! ```
//!
//! | module | job |
//! | --- | --- |
//! | `names`, `description` | parse names, addresses and `cluster.yaml`; no I/O |
//! | `settings`, `environment` | write a member's configuration and a client's environment; no I/O |
//! | `authority` | issues certificates; no I/O |
//! | `folder` | reads and writes the directory |
//! | `upgrade` | derives the description of an older setup |
//! | `prepare` | derives the folders from the description |
//! | `records`, `revocations` | remember issued and revoked certificates |
//! | `update` | adds new certificates together with their records |
//! | `provenance` | protects certificates that the setup has not issued |
//! | `founding` | decides which installers may create the cluster; no I/O |
//! | `renew`, `replacement` | renew and revoke certificates; replace the CAs |
//! | `proxy` | prepares the gRPC proxy of an application |
//! | `installer` | packs the files of a member or an application into a shell script |
//! | `apply` | brings the machines and the cluster to the described state |

mod apply;
mod authority;
pub(crate) mod cli;
mod description;
mod environment;
mod folder;
mod founding;
mod installer;
mod names;
mod prepare;
mod provenance;
mod proxy;
mod records;
mod renew;
mod replacement;
mod revocations;
mod settings;
#[cfg(test)]
mod tests;
mod update;
mod upgrade;

use crate::{Result, source};
use authority::Validity;
use cli::{Command, Setup};
use ctl::print::{Printer, Summary};
use ctl::{Failure, write_out};
use description::WrittenMember;
use folder::{AUTHORITIES, CLIENTS, Folder, RECORDS};
use founding::{PERMIT, Permit};
use names::ROOT;
use std::path::Path;
use update::Update;

pub(crate) fn run(flags: &Setup, printer: &Printer) -> Result<Summary> {
    if matches!(flags.command, Command::Installer(_)) {
        installer::protect_output()?;
    }
    match execute(flags, printer, (source::now_ms() / 1000) as i64)? {
        Output::Text(text) => write_out(text.as_bytes())?,
        Output::Script(script) => script.deliver()?,
        Output::Summary(summary) => return Ok(summary),
    }
    Ok(Summary::data(()))
}

enum Output {
    Text(String),
    Script(installer::Script),
    Summary(Summary),
}

fn execute(flags: &Setup, printer: &Printer, now_secs: i64) -> Result<Output> {
    let validity = |days: u16| Validity { now_secs, days };
    let folder = match flags.command {
        Command::Cluster(_) => Folder::new(&flags.dir)?,
        _ => Folder::open(&flags.dir)?,
    };
    let text = match &flags.command {
        Command::Cluster(new) => cluster(&folder, new, validity(new.lifetime.days))?,
        Command::Client(new) => client(&folder, new, validity(new.lifetime.days))?,
        Command::Renew(some) => renew::run(&folder, some, validity(some.lifetime.days))?,
        Command::Apply(flags) => {
            return apply::run(&folder, flags, printer, validity(cli::DEFAULT_DAYS)).map(Output::Summary);
        }
        Command::Installer(one) => {
            let description = prepare::run(&folder, validity(cli::DEFAULT_DAYS))?;
            return installer::script(folder, &description, &one.args, now_secs).map(Output::Script);
        }
    };
    folder.save()?;
    Ok(Output::Text(text))
}

fn cluster(folder: &Folder, flags: &cli::Cluster, validity: Validity) -> Result<String> {
    let machines = names::machines(&flags.args)?;
    let clients = names::clients([ROOT].into_iter().chain(flags.clients.iter().map(String::as_str)))?;
    let applications = Vec::from_iter(clients.iter().map(String::as_str).filter(|name| *name != ROOT));
    let (authorities, token) = authority::generate(validity.now_secs)?;
    let entry = |machine: &names::Machine| {
        let written = WrittenMember {
            address: machine.hosts.join(","),
            ..WrittenMember::default()
        };
        (machine.name.clone(), written)
    };
    let settings = format!(
        "# Tells this cluster from others, and never changes.\n{}: {token}\n{}",
        settings::TOKEN,
        include_str!("settings.yaml")
    );
    let text = description::text(&machines.iter().map(entry).collect(), &applications, &settings)?;
    folder.write("", "", &vec![(description::FILE.to_owned(), text)]);
    folder.write("", AUTHORITIES, &authorities);
    folder.write(
        "",
        RECORDS,
        &vec![(PERMIT.to_owned(), Permit::new(validity.now_secs).text())],
    );
    prepare::run(folder, validity)?;

    let dir: &Path = folder.dir();
    let mut text = format!(
        "Created {}. Keep it private: it can issue certificates for this cluster.\n",
        dir.display()
    );
    if machines.len() % 2 == 0 || machines.len() == 1 {
        text += "Three members survive the loss of one machine, and five survive the loss of two. An even number adds nothing.\n";
    }
    Ok(text
        + &format!(
            "Review {}, and then start the cluster:\n  {}\n",
            dir.join(description::FILE).display(),
            installer::command(dir, "apply")
        ))
}

fn client(folder: &Folder, flags: &cli::Client, validity: Validity) -> Result<String> {
    let [name] = &flags.args[..] else {
        return Err(Failure::arguments("setup client requires exactly one name"));
    };
    names::clients([name.as_str()])?;
    let (description, path) = (prepare::run(folder, validity)?, folder.path(CLIENTS, name));
    if path.exists() {
        return Err(Failure::error(format!(
            "{} exists already. For a new certificate, use `setup renew {name}`",
            path.display()
        )));
    }
    let (mut update, is_user) = (Update::begin(folder)?, !flags.no_user);
    update.add_client(
        name,
        is_user,
        &description.endpoints(),
        &mut proxy::Ports::load(folder)?,
        validity,
    )?;
    let mut text = format!(
        "Created {}. Give this folder to the client, and create its user:\n  \
         quoratectl user add {name}{} --prefix {name}/\n",
        path.display(),
        if is_user { " --no-password" } else { "" }
    );
    if name != ROOT && description.member(name).is_none() {
        text += &format!(
            "To install the folder on the client's machine, with a proxy that hides failed members:\n  {} | ssh root@ADDRESS sh\n",
            installer::command(folder.dir(), &format!("installer {name}"))
        );
    }
    let identifies_user = |earlier: &x509::Certificate| {
        authority::hosts(earlier).is_empty()
            && earlier.not_after().0 > validity.now_secs
            && !update.revocations.has(earlier)
            && folder.certificate(CLIENTS, name, name).ok().as_ref() != Some(earlier)
    };
    if update.records.of(name).any(identifies_user) {
        text += &format!(
            "\nWarning: an earlier certificate of {name} is still valid. To revoke it, run `setup renew {name} --revoke`.\n"
        );
    }
    Ok(text + &update.commit(validity)?)
}
