//! Finds the entries that belong to a flood, whether it varies names, addresses or both.

use crate::fair_table::bugs::FairnessBug;
use crate::seeded_bugs::seeded_bug;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The origin of an entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Sender<'a> {
    /// `None` unless the user exists. Anyone can invent names, so those count as one party.
    pub user: Option<&'a str>,
    /// `None` for a Unix socket.
    pub address: Option<IpAddr>,
}

/// The sizes of the parties to which an entry belongs, largest first. The greatest entry should be dropped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Crowding([usize; 4]);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Party<'a> {
    User(Option<&'a str>),
    Address(Option<IpAddr>),
    Subnet(Option<IpAddr>),
    Site(Option<IpAddr>),
}

/// Returns the subnet and the site of an address, in which one client may be able to choose any address: the /24 and the
/// /16 for IPv4, the /64 and the /48 for IPv6.
#[seeded_bug(FairnessBug::NetworkIgnored, return [address; 2])]
pub fn networks(address: IpAddr) -> [IpAddr; 2] {
    match address.to_canonical() {
        IpAddr::V4(ip) => [8, 16].map(|bits| Ipv4Addr::from_bits(ip.to_bits() >> bits << bits).into()),
        IpAddr::V6(ip) => [64, 80].map(|bits| Ipv6Addr::from_bits(ip.to_bits() >> bits << bits).into()),
    }
}

fn parties<'a>(sender: &Sender<'a>) -> [Party<'a>; 4] {
    let networks = sender.address.map(networks);
    [
        Party::User(sender.user),
        Party::Address(sender.address),
        Party::Subnet(networks.map(|[subnet, _]| subnet)),
        Party::Site(networks.map(|[_, site]| site)),
    ]
}

/// Returns the crowding of each entry of a table.
#[seeded_bug(FairnessBug::UserIgnored, sizes[&party] => if matches!(party, Party::User(Some(_))) { 1 } else { _ })]
#[seeded_bug(FairnessBug::UnknownUsersApart, sizes.entry(*party).or_default() => if *party == Party::User(None) { sizes.insert(*party, 0); _ } else { _ })]
pub fn crowding<'a>(senders: impl IntoIterator<Item = Sender<'a>>) -> Vec<Crowding> {
    let entries = Vec::from_iter(senders.into_iter().map(|sender| parties(&sender)));
    let mut sizes: BTreeMap<Party<'_>, usize> = BTreeMap::new();
    for party in entries.iter().flatten() {
        let size = sizes.entry(*party).or_default();
        *size += 1;
    }
    let of_entry = |parties: [Party<'a>; 4]| {
        let mut own = parties.map(|party| sizes[&party]);
        own.sort_unstable_by(|a, b| b.cmp(a));
        Crowding(own)
    };
    entries.iter().copied().map(of_entry).collect()
}
