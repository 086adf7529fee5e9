//! Decides which addresses a user-supplied URL may connect to.

use nacre_shards::health::policy::{Network, Policy};
use std::net::{IpAddr, Ipv4Addr};

/// Whether a connection to `ip` is allowed: it is public, or in one of the operator's `private`
/// ranges. Link-local, multicast and cloud metadata addresses are rejected even if they are listed.
pub fn is_address_allowed(ip: IpAddr, private: &[Network]) -> bool {
    let is_possible = Policy { loopback: true, targets: Box::default() }.allows(ip);
    let ip = ip.to_canonical();
    is_possible && (is_public(ip) || private.iter().any(|range| range.contains(ip)))
}

/// Whether the address is globally reachable, by IANA's registries of special-purpose addresses.
fn is_public(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !matches!(
            ip.octets(),
            [0 | 10 | 127 | 224..=255, ..]
                | [100, 64..=127, ..]
                | [169, 254, ..]
                | [172, 16..=31, ..]
                | [192, 0, 0 | 2, _]
                | [192, 88, 99, _]
                | [192, 168, ..]
                | [198, 18..=19, ..]
                | [198, 51, 100, _]
                | [203, 0, 113, _]
        ),
        IpAddr::V6(ip) => match ip.segments() {
            // NAT64 reaches the IPv4 address in the last 32 bits.
            [0x64, 0xff9b, 0, 0, 0, 0, ..] => {
                is_public(Ipv4Addr::from_bits(ip.to_bits() as u32).into())
            }
            // Teredo and other protocol assignments, documentation, 6to4.
            [0x2001, 0..=0x1ff | 0xdb8, ..] | [0x2002, ..] | [0x3fff, 0..=0xfff, ..] => false,
            [first, ..] => (0x2000..0x4000).contains(&first),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_allowed(addresses: &str, private: &[&str], expected: bool) {
        let private: Vec<_> = private.iter().map(|range| Network::parse(range).unwrap()).collect();
        for ip in addresses.split_whitespace() {
            assert_eq!(is_address_allowed(ip.parse().unwrap(), &private), expected, "{ip}");
        }
    }

    #[test]
    fn only_public_addresses_are_allowed_by_default() {
        assert_allowed("1.2.3.4 100.63.0.1 100.128.0.1 172.15.0.1 172.32.0.1 223.1.1.1", &[], true);
        assert_allowed("2600::1 2001:200::1 ::ffff:1.2.3.4 64:ff9b::1.2.3.4", &[], true);
        assert_allowed(
            "0.0.0.0 10.0.0.1 100.64.0.1 127.0.0.1 127.9.9.9 172.16.0.1 172.31.9.9",
            &[],
            false,
        );
        assert_allowed(
            "192.168.0.1 192.0.0.8 198.18.0.1 224.0.0.1 240.0.0.1 255.255.255.255",
            &[],
            false,
        );
        assert_allowed(
            ":: ::1 fc00::1 fd12::1 fe80::1 fec0::1 ff02::1 2001:db8::1 2001::1",
            &[],
            false,
        );
    }

    #[test]
    fn a_private_address_is_rejected_in_every_ipv6_form() {
        assert_allowed("::ffff:127.0.0.1 ::ffff:10.0.0.1 ::10.0.0.1 ::ffff:0:10.0.0.1", &[], false);
        assert_allowed(
            "64:ff9b::10.0.0.1 64:ff9b:1::10.0.0.1 2002:a00:1::1 2002:7f00:1::",
            &[],
            false,
        );
    }

    #[test]
    fn allowlist_admits_private_ranges_but_never_metadata_addresses() {
        assert_allowed("10.1.2.3 ::ffff:10.1.2.3 ::1", &["10.1.0.0/16", "::1"], true);
        assert_allowed("10.2.0.1 127.0.0.1", &["10.1.0.0/16", "::1"], false);
        let never = "169.254.169.254 ::ffff:169.254.169.254 168.63.129.16 fd00:ec2::254 0.0.0.0";
        assert_allowed(never, &["0.0.0.0/0", "::/0"], false);
    }
}
