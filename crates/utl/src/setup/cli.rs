//! The grammar of `setup`.

use clap::{Args, Subcommand, ValueHint, value_parser};
use ctl::manual::Page;
use std::path::PathBuf;

pub(super) const DEFAULT_DIR: &str = "quorate-setup";
pub(super) const DEFAULT_DAYS: u16 = 365;

#[derive(Args, Debug)]
#[command(infer_subcommands = true)]
pub(crate) struct Setup {
    /// Directory that holds the cluster's description and certificates
    #[arg(long, global = true, default_value = DEFAULT_DIR, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) dir: PathBuf,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Setup {
    pub(crate) fn has_summary(&self) -> bool {
        matches!(self.command, Command::Apply(_))
    }
}

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Create the description and the certificates of a new cluster
    Cluster(Cluster),
    /// Bring the cluster and its machines to the state in cluster.yaml, over SSH
    Apply(Apply),
    /// Print a shell script that installs a member, or an application's proxy, on its machine
    Installer(Installer),
    /// Issue a certificate for a user whom you manage yourself, and prepare its proxy
    Client(Client),
    /// Issue new certificates before the old ones expire, or after one has leaked
    Renew(Renew),
}

#[derive(Args, Debug)]
pub(crate) struct Lifetime {
    /// Number of days for which the certificates are valid
    #[arg(long, value_name = "DAYS", default_value_t = DEFAULT_DAYS, value_parser = value_parser!(u16).range(1..))]
    pub(crate) days: u16,
}

#[derive(Args, Debug)]
pub(crate) struct Cluster {
    pub(crate) args: Vec<String>,
    /// Also describe this application, with access to the keys under NAME/. Repeat the flag for several
    #[arg(long = "client", value_name = "NAME", value_delimiter = ',')]
    pub(crate) clients: Vec<String>,
    #[command(flatten)]
    pub(crate) lifetime: Lifetime,
}

#[derive(Args, Debug)]
pub(crate) struct Installer {
    pub(crate) args: Vec<String>,
}

#[derive(Args, Debug)]
pub(crate) struct Apply {
    /// Only show the state of the cluster, and what would change
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Don't ask before removing a member or a user. The replacement of the CAs still asks whether the clients are ready
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Replace the files that were changed by hand on the machines. Each machine keeps a copy
    #[arg(long)]
    pub(crate) overwrite: bool,
}

#[derive(Args, Debug)]
pub(crate) struct Client {
    pub(crate) args: Vec<String>,
    /// Leave the user name out of the certificate. The client then logs in with a password, as the JSON API requires
    #[arg(long)]
    pub(crate) no_user: bool,
    #[command(flatten)]
    pub(crate) lifetime: Lifetime,
}

#[derive(Args, Debug)]
pub(crate) struct Renew {
    pub(crate) args: Vec<String>,
    /// Also revoke all earlier certificates of the named members and clients
    #[arg(long)]
    pub(crate) revoke: bool,
    /// Replace both CAs, and with them all certificates
    #[arg(long, conflicts_with_all = ["revoke", "days"])]
    pub(crate) ca: bool,
    #[command(flatten)]
    pub(crate) lifetime: Lifetime,
}

const MACHINES: (&str, &str) = (
    "NAME=ADDRESS...",
    "Name and IP address or hostname of each member. Add further addresses for its certificates after commas",
);

pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "setup cluster",
        args: &[MACHINES],
        examples: &[(
            "Prepare three members and one application. This prints the next steps",
            "quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client=shop",
        )],
    },
    Page {
        path: "setup apply",
        args: &[],
        examples: &[
            (
                "Start a new cluster, or carry out a change of cluster.yaml",
                "quorateutl setup apply",
            ),
            (
                "Show versions, certificates and files that were changed by hand, for a script",
                "quorateutl setup apply --dry-run -w json",
            ),
        ],
    },
    Page {
        path: "setup installer",
        args: &[("NAME", "Name of the member or the application")],
        examples: &[
            (
                "Install a member's files without `setup apply`",
                "quorateutl setup installer node1 | ssh root@10.0.0.1 sh",
            ),
            (
                "Install an application's certificate, and start its proxy",
                "quorateutl setup installer shop | ssh root@10.0.1.1 sh",
            ),
        ],
    },
    Page {
        path: "setup client",
        args: &[("NAME", "Name of the user that the certificate identifies")],
        examples: &[(
            "Let a person read the keys of the shop",
            "quorateutl setup client alice\nquoratectl user add alice --no-password --read-prefix=shop/",
        )],
    },
    Page {
        path: "setup renew",
        args: &[(
            "[NAME]...",
            "Members and clients whose certificates to renew [default: all]",
        )],
        examples: &[
            ("Renew all certificates", "quorateutl setup renew"),
            (
                "Replace a certificate that has leaked. This prints the next steps",
                "quorateutl setup renew shop --revoke",
            ),
            (
                "Replace the CAs without an outage",
                "quorateutl setup renew --ca\nquorateutl setup apply",
            ),
        ],
    },
];
