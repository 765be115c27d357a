//! One row for each kind of problem. The match has no wildcard, so a new kind does not compile without its row.

use crate::pb::finding::Kind;
use crate::pb::problem::Severity::{self, Critical, Warning};
use Listing::{Anonymous, Named, OwnCheck};
use Origin::{Cluster, Member, SameAs};

/// How the overview treats a kind of problem.
pub(super) struct Row {
    /// The usual severity. A check can raise it for an urgent case.
    pub(super) severity: Severity,
    pub(super) origin: Origin,
    pub(super) listing: Listing,
    /// The alert whose runbook in the manual has the advice.
    pub(super) runbook: Option<&'static str>,
}

/// Where the cause of a problem lies. Symptoms with one cause are merged into one problem.
pub(super) enum Origin {
    /// In the member that reports it.
    Member,
    /// In something that the members share, such as their data, their clients or their network.
    Cluster,
    /// The problem is a symptom of another kind.
    SameAs(Kind),
}

/// What the overview makes of a member's finding.
pub(super) enum Listing {
    /// "Member m1 reports: DETAIL."
    Named,
    /// "The DETAIL.", because all members find the same.
    Anonymous,
    /// Nothing. A check that sees all members describes the problem better.
    OwnCheck,
}

pub(super) fn of(kind: Kind) -> Row {
    let row = |severity, origin, listing, runbook| Row {
        severity,
        origin,
        listing,
        runbook: Some(runbook),
    };
    match kind {
        Kind::NoLeader => row(Critical, Member, OwnCheck, "etcdNoLeader"),
        Kind::LeaderChanges => row(Warning, Cluster, Named, "etcdHighNumberOfLeaderChanges"),
        Kind::BrokenLink => row(Warning, Cluster, OwnCheck, "etcdMembersDown"),
        Kind::SlowLink => row(Warning, Cluster, Named, "etcdMemberCommunicationSlow"),
        Kind::Lagging => row(Warning, Member, Named, "MemberLags"),
        Kind::StalledLog => row(Warning, SameAs(Kind::Lagging), Named, "MemberLags"),
        Kind::SlowLog => row(Warning, SameAs(Kind::Lagging), Named, "SlowLogSync"),
        Kind::SlowStore => row(Warning, SameAs(Kind::Lagging), Named, "etcdHighCommitDurations"),
        Kind::SlowRequests => row(Warning, Cluster, Named, "etcdGRPCRequestsSlow"),
        Kind::FailedRequests => row(Warning, Cluster, Named, "etcdHighNumberOfFailedGRPCRequests"),
        Kind::ClientsLimited => row(Warning, Cluster, Named, "ClientsLimited"),
        // Each member reports it once, so the names in it never become a line of advice.
        Kind::AuthFailures => row(Warning, Member, Named, "AuthFailures"),
        Kind::OpenPeerPort => row(Warning, Cluster, Named, "OpenPeerPort"),
        Kind::QuotaNearLimit => row(Warning, Cluster, Anonymous, "QuotaNearLimit"),
        Kind::StoreFillsUp => row(Warning, SameAs(Kind::StoreFull), Named, "StoreFillsUp"),
        Kind::StoreFull => row(Critical, Cluster, OwnCheck, "StoreFull"),
        Kind::DiskFillsUp => row(Warning, Member, Named, "DiskFillsUp"),
        Kind::MemoryNearLimit => row(Warning, Member, Named, "MemoryNearLimit"),
        Kind::CertificateExpires => row(Warning, Cluster, Named, "CertificateExpiresSoon"),
        Kind::ClientCertificateExpires => row(Warning, Cluster, Named, "ClientCertificateExpiresSoon"),
        Kind::ServiceDown => row(Warning, Cluster, Anonymous, "ServiceDown"),
        Kind::BackupBehind => row(Warning, Member, OwnCheck, "BackupBehind"),
        Kind::CorruptFiles => row(Critical, Member, Named, "CorruptFiles"),
        Kind::DataDiffers => row(Critical, Member, OwnCheck, "DataDiffers"),
        Kind::SplitBrain => row(Critical, Cluster, OwnCheck, "SplitBrain"),
        Kind::DivergedPeer => row(Critical, Cluster, Named, "SplitBrain"),
        Kind::Settings => row(Critical, Member, Named, "SettingsMismatch"),
        Kind::FailingWork => row(Warning, Member, Named, "BackgroundTaskFailing"),
        // A member with a later version has found it.
        Kind::Unknown => Row {
            severity: Warning,
            origin: Member,
            listing: Named,
            runbook: None,
        },
    }
}
