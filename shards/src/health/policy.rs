//! Decides which addresses health checks may probe. A client can register any address, so probes
//! must not reach endpoints that are private to this host. Nacos has no such protection.

use ipnet::IpNet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Unspecified, link-local, cloud metadata, multicast and broadcast addresses are never probed.
const FORBIDDEN_NETWORKS: &[Network] = &[
    Network::v4([0, 0, 0, 0], 8),
    Network::v4([169, 254, 0, 0], 16),
    Network::v4([100, 100, 100, 200], 32),
    Network::v4([168, 63, 129, 16], 32),
    Network::v4([192, 0, 0, 192], 32),
    Network::v4([224, 0, 0, 0], 4),
    Network::v4([255, 255, 255, 255], 32),
    Network::v6([0; 8], 128),
    Network::v6([0xfe80, 0, 0, 0, 0, 0, 0, 0], 10),
    Network::v6([0xff00, 0, 0, 0, 0, 0, 0, 0], 8),
    Network::v6([0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254], 128),
    Network::v6([0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254], 128),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    const fn v4(octets: [u8; 4], bits: u8) -> Self {
        Self(IpNet::new_assert(IpAddr::V4(Ipv4Addr::from_octets(octets)), bits))
    }

    const fn v6(segments: [u16; 8], bits: u8) -> Self {
        Self(IpNet::new_assert(IpAddr::V6(Ipv6Addr::from_segments(segments)), bits))
    }

    /// Parses a network or a single address. Replicated commands contain such texts, so the
    /// grammar is fixed here instead of following the library's.
    pub fn parse(text: &str) -> Option<Self> {
        let network = match text.trim().split_once('/') {
            Some((address, bits)) => IpNet::new(address.parse().ok()?, bits.parse().ok()?).ok()?,
            None => text.trim().parse::<IpAddr>().ok()?.into(),
        };
        Some(Self(network))
    }

    /// Returns true if `ip` is in the range; false if it is of the other IP version.
    pub fn contains(&self, ip: IpAddr) -> bool {
        self.0.contains(&ip)
    }
}

/// Settings that allow probes of loopback addresses, which are forbidden by default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// Allows all loopback addresses. Set if the server itself listens on a loopback address.
    pub loopback: bool,
    /// Allowed ranges, from `nacre.health.allow-targets`.
    pub targets: Box<[Network]>,
}

impl Policy {
    pub fn allows(&self, ip: IpAddr) -> bool {
        let inner = embedded_ipv4(ip);
        let is_forbidden = |ip: IpAddr| FORBIDDEN_NETWORKS.iter().any(|never| never.contains(ip));
        if is_forbidden(ip) || inner.is_some_and(is_forbidden) {
            return false;
        }
        let is_loopback = ip.is_loopback() || inner.is_some_and(|inner| inner.is_loopback());
        let is_listed = |target: &Network| {
            target.contains(ip) || inner.is_some_and(|inner| target.contains(inner))
        };
        !is_loopback || self.loopback || self.targets.iter().any(is_listed)
    }
}

/// The IPv4 address embedded in an IPv6 one: mapped, compatible, NAT64, 6to4.
fn embedded_ipv4(ip: IpAddr) -> Option<IpAddr> {
    let IpAddr::V6(ip) = ip else { return None };
    let to_ipv4 = |high: u16, low: u16| {
        Some(IpAddr::V4(Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low))))
    };
    match ip.segments() {
        [0, 0, 0, 0, 0, 0xffff, high, low] | [0x64, 0xff9b, 0, 0, 0, 0, high, low] => {
            to_ipv4(high, low)
        }
        // Excludes `::1`, which is the IPv6 loopback.
        [0, 0, 0, 0, 0, 0, high, low] if high != 0 => to_ipv4(high, low),
        [0x2002, high, low, ..] => to_ipv4(high, low),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(policy: &Policy, ip: &str) -> bool {
        policy.allows(ip.parse().unwrap())
    }

    #[test]
    fn reserved_addresses_are_forbidden_and_ordinary_ones_allowed() {
        let all =
            Policy { loopback: true, targets: ["0.0.0.0/0", "::/0"].map(parse_network).into() };
        for ip in [
            "0.0.0.0",
            "0.1.2.3",
            "169.254.169.254",
            "169.254.0.1",
            "224.0.0.1",
            "239.1.1.1",
            "255.255.255.255",
            "100.100.100.200",
            "168.63.129.16",
            "::",
            "fe80::1",
            "febf::1",
            "ff02::1",
            "fd00:ec2::254",
            "fd20:ce::254",
            "::ffff:169.254.169.254",
            "::169.254.169.254",
            "64:ff9b::a9fe:a9fe",
            "2002:a9fe:a9fe::1",
            "::ffff:0.0.0.0",
        ] {
            assert!(!allows(&all, ip), "{ip}");
        }
        for ip in ["10.0.0.1", "192.168.1.1", "8.8.8.8", "240.0.0.1", "fd00::1", "2001:db8::1"] {
            assert!(allows(&Policy::default(), ip), "{ip}");
        }
    }

    #[test]
    fn loopback_is_probed_only_if_allowed_or_the_server_listens_on_it() {
        let loopbacks = ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1", "2002:7f00:1::"];
        for ip in loopbacks {
            assert!(!allows(&Policy::default(), ip), "{ip}");
            assert!(allows(&Policy { loopback: true, ..Policy::default() }, ip), "{ip}");
        }
        let one = Policy { targets: [parse_network("127.0.0.1")].into(), ..Policy::default() };
        assert!(allows(&one, "127.0.0.1") && allows(&one, "::ffff:127.0.0.1"));
        assert!(!allows(&one, "127.0.0.2") && !allows(&one, "::1"));
    }

    fn parse_network(text: &str) -> Network {
        Network::parse(text).unwrap()
    }

    #[test]
    fn networks_are_parsed_and_matched_by_prefix() {
        assert!(parse_network("10.0.0.0/8").contains("10.255.0.1".parse().unwrap()));
        assert!(!parse_network("10.0.0.0/8").contains("11.0.0.1".parse().unwrap()));
        assert!(parse_network("10.9.9.9/8").contains("10.0.0.1".parse().unwrap()));
        assert!(parse_network("0.0.0.0/0").contains("9.9.9.9".parse().unwrap()));
        assert!(parse_network("::/0").contains("::9".parse().unwrap()));
        assert!(!parse_network("::/0").contains("9.9.9.9".parse().unwrap()));
        for wrong in ["", "/8", "10.0.0.0/33", "10.0.0.0/", "::1/129", "host", "10.0.0.0/-1"] {
            assert_eq!(Network::parse(wrong), None, "{wrong}");
        }
    }
}
