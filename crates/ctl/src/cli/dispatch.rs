//! Runs the command of a parsed command line.

use super::help::documented;
use super::{Command, Invocation};
use crate::command::access::{auth, role, user};
use crate::command::cluster::{
    alarm, defrag, downgrade, endpoint, events, member, move_leader, snapshot, top,
};
use crate::command::coordination::{elect, lease, lock, locks, register, services};
use crate::command::exploration::{diff, du, history, search, tree};
use crate::command::keys::{compact, delete, get, put, txn, watch};
use crate::command::transfer::{export, import, rollback};
use crate::command::{check, completion, make_mirror, migrate, site};
use crate::context::Context;
use crate::exit::Result;
use crate::print::{Format, Printer, Summary};
use crate::{advice, manual, ui, web};
use serde_json::json;

/// Version of etcd with the same command line.
pub const ETCD_VERSION: &str = "3.7.1";

/// Runs a command.
pub(crate) async fn run(invocation: Invocation) -> Result {
    let local = match &invocation.command {
        Command::Version => Some(version()),
        Command::Completion(flags) => Some(completion::script(&flags.args, documented())?),
        Command::Options => Some(options()),
        _ => None,
    };
    if let Some(summary) = local {
        let format = Format::parse(&invocation.global.write_out, invocation.formats)?;
        return Ok(Printer::new(format).summarize(&summary)?);
    }
    let is_write = advice::is_write(&invocation.name);
    let context = Context::new(&invocation.global, invocation.formats).await?;
    match run_with(&context, invocation.command).await {
        Ok(()) => Ok(()),
        Err(failure) => {
            let outcome = advice::outcome(&context, &failure).filter(|_| is_write);
            Err(advice::explain(&context, failure).await.with_line(outcome))
        }
    }
}

async fn run_with(context: &Context, command: Command) -> Result {
    match command {
        Command::Get(flags) => get::run(context, flags).await,
        Command::Put(flags) => put::run(context, flags).await,
        Command::Del(flags) => delete::run(context, flags).await,
        Command::Txn(flags) => txn::run(context, flags).await,
        Command::Compaction(flags) => compact::run(context, flags).await,
        Command::Watch(flags) => watch::run(context, flags).await,
        Command::Lease(command) => lease::run(context, command).await,
        Command::Alarm(command) => alarm::run(context, command).await,
        Command::Defrag(flags) => defrag::run(context, flags).await,
        Command::Endpoint(flags) => endpoint::run(context, flags).await,
        Command::MoveLeader(flags) => move_leader::run(context, flags).await,
        Command::Member(command) => member::run(context, command).await,
        Command::Site(command) => site::run(context, command).await,
        Command::Snapshot(command) => snapshot::run(context, command).await,
        Command::Downgrade(command) => downgrade::run(context, command).await,
        Command::Lock(flags) => lock::run(context, flags).await,
        Command::Locks(flags) => locks::run(context, flags).await,
        Command::Register(flags) => register::run(context, flags).await,
        Command::Services(flags) => services::run(context, flags).await,
        Command::Elect(flags) => elect::run(context, flags).await,
        Command::Auth(command) => auth::run(context, command).await,
        Command::User(command) => user::run(context, command).await,
        Command::Role(command) => role::run(context, command).await,
        Command::MakeMirror(flags) => make_mirror::run(context, flags).await,
        Command::Migrate(command) => migrate::run(context, command).await,
        Command::Check(command) => check::run(context, command).await,
        Command::Tree(flags) => tree::run(context, flags).await,
        Command::Du(flags) => du::run(context, flags).await,
        Command::Search(flags) => search::run(context, flags).await,
        Command::History(flags) => history::run(context, flags).await,
        Command::Diff(flags) => diff::run(context, flags).await,
        Command::Rollback(flags) => rollback::run(context, flags).await,
        Command::Export(flags) => export::run(context, flags).await,
        Command::Import(flags) => import::run(context, flags).await,
        Command::Top(flags) => top::run(context, flags).await,
        Command::Events(flags) => events::run(context, flags).await,
        Command::Console(flags) => web::run(context, flags).await,
        Command::Ui(flags) => ui::run(context, flags).await,
        Command::Version | Command::Completion(_) | Command::Options => Ok(()),
    }
}

fn version() -> Summary {
    let (api, _) = ETCD_VERSION.rsplit_once('.').unwrap_or((ETCD_VERSION, ""));
    let own = env!("CARGO_PKG_VERSION");
    Summary::new(
        format!("etcdctl version: {ETCD_VERSION}\nAPI version: {api}\nquoratectl version: {own}\n"),
        json!({"etcdctl": ETCD_VERSION, "api": api, "quoratectl": own}),
    )
}

/// Lists the flags of all commands under cobra's title.
fn options() -> Summary {
    let flags = manual::flags(&documented(), None);
    let text = format!(
        "The following options can be passed to any command:\n\n{flags}\n\n\
         Each can also be set by an environment variable: ETCDCTL_ENDPOINTS is --endpoints.\n"
    );
    Summary::new(text, ())
}
