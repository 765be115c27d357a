//! The grammar of `setup`.

use clap::{Args, Subcommand, ValueHint, value_parser};
use ctl::manual::Page;
use std::path::PathBuf;

pub(super) const DEFAULT_DIR: &str = "quorate-setup";

#[derive(Args, Debug)]
#[command(infer_subcommands = true)]
pub(crate) struct Setup {
    /// Directory that holds the cluster's certificates and configuration files
    #[arg(long, global = true, default_value = DEFAULT_DIR, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub dir: PathBuf,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Create the certificates and configuration files for a new cluster
    Cluster(Cluster),
    /// Print a shell script that installs a member, or an application's proxy, on its machine
    Installer(Installer),
    /// Create the files for a member that joins the cluster later
    Member(Member),
    /// Issue a certificate for an application or a person, and prepare its proxy
    Client(Client),
    /// Issue new certificates before the old ones expire, or after one has leaked
    Renew(Renew),
}

#[derive(Args, Debug)]
pub(crate) struct Lifetime {
    /// Number of days for which the certificates are valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = value_parser!(u16).range(1..))]
    pub days: u16,
}

#[derive(Args, Debug)]
pub(crate) struct Cluster {
    pub args: Vec<String>,
    /// Also issue a certificate for this application. Repeat the flag for several
    #[arg(long = "client", value_name = "NAME", value_delimiter = ',')]
    pub clients: Vec<String>,
    #[command(flatten)]
    pub lifetime: Lifetime,
}

#[derive(Args, Debug)]
pub(crate) struct Installer {
    pub args: Vec<String>,
}

#[derive(Args, Debug)]
pub(crate) struct Member {
    pub args: Vec<String>,
    /// Replace the files of an existing member whose machine is lost
    #[arg(long)]
    pub replace: bool,
    /// Prepare a read replica, which does not vote
    #[arg(long)]
    pub replica: bool,
    #[command(flatten)]
    pub lifetime: Lifetime,
}

#[derive(Args, Debug)]
pub(crate) struct Client {
    pub args: Vec<String>,
    /// Leave the user name out of the certificate. The client then logs in with a password, as the JSON API requires
    #[arg(long)]
    pub no_user: bool,
    #[command(flatten)]
    pub lifetime: Lifetime,
}

#[derive(Args, Debug)]
pub(crate) struct Renew {
    pub args: Vec<String>,
    /// Also revoke all earlier certificates of the named members and clients
    #[arg(long)]
    pub revoke: bool,
    #[command(flatten)]
    pub lifetime: Lifetime,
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
        path: "setup installer",
        args: &[("NAME", "Name of the member or the application")],
        examples: &[
            (
                "Install a member's files, or its renewed certificates",
                "quorateutl setup installer node1 | ssh root@10.0.0.1 sh",
            ),
            (
                "Install an application's certificate, and start its proxy",
                "quorateutl setup installer shop | ssh root@10.0.1.1 sh",
            ),
        ],
    },
    Page {
        path: "setup member",
        args: &[MACHINES],
        examples: &[
            (
                "Prepare a fourth member",
                "quorateutl setup member node4=10.0.0.4",
            ),
            (
                "Prepare a read replica",
                "quorateutl setup member b1=10.1.0.1 --replica",
            ),
            (
                "Prepare a new machine for a lost member",
                "quorateutl setup member node3=10.0.0.9 --replace",
            ),
        ],
    },
    Page {
        path: "setup client",
        args: &[("NAME", "Name of the user that the certificate identifies")],
        examples: &[(
            "Give an application access to its own keys",
            "quorateutl setup client billing\nquoratectl user add billing --no-password --prefix=billing/",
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
        ],
    },
];
