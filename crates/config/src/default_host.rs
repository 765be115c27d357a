//! The address that a member advertises if it listens on `0.0.0.0` and the advertised URL is left at its default.

use std::net::IpAddr;

/// Returns the first address of the interface with the default route, as etcd does. IPv4 is preferred.
pub(crate) fn find() -> Option<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().ok()?;
    let table = |name| std::fs::read_to_string(name).unwrap_or_default();
    let (v4, v6) = (table("/proc/net/route"), table("/proc/net/ipv6_route"));
    default_interfaces(&v4, &v6).find_map(|(name, is_ipv4)| {
        let named = interfaces.iter().filter(|interface| interface.name == name);
        let mut addresses = named.map(if_addrs::Interface::ip);
        addresses.find(|address| address.is_ipv4() == is_ipv4 && !address.is_loopback())
    })
}

/// Returns the interfaces of the default routes in the kernel's two tables, and whether the route is for IPv4.
fn default_interfaces<'a>(v4: &'a str, v6: &'a str) -> impl Iterator<Item = (&'a str, bool)> {
    let rows = |table: &'a str| {
        table
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>())
    };
    let v4 = rows(v4).filter_map(|row| match row[..] {
        [name, "00000000", _, _, _, _, _, "00000000", ..] => Some((name, true)),
        _ => None,
    });
    let v6 = rows(v6).filter_map(|row| match row[..] {
        [_, "00", .., name] => Some((name, false)),
        _ => None,
    });
    v4.chain(v6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_default_routes_count() {
        let v4 = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
                  tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n\
                  eth1\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                  eth0\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";
        let zero = "0".repeat(32);
        let route = |length, name| {
            format!("{zero} {length} {zero} 00 {zero} 00000400 00000001 00000000 00000003 {name}\n")
        };
        let v6 = route("40", "eth0") + &route("00", "eth2");
        let found: Vec<_> = default_interfaces(v4, &v6).collect();
        assert_eq!(found, [("eth1", true), ("eth2", false)]);
    }
}
