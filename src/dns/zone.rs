//! Maps the names of the zone to services and addresses.
//!
//! | Labels before the zone | Meaning |
//! |---|---|
//! | `service` | a service in the default group and namespace |
//! | `service.group` | a service in the default namespace |
//! | `service.group.namespace` | a service |
//! | `_any._tcp.` or `_any._udp.` before these | the same, for SRV records alone (RFC 2782) |
//! | four numbers up to 255 | an IPv4 address, as SRV records name them |
//! | four times eight hexadecimal digits | an IPv6 address |
//!
//! The label count determines the form of a name, so no name is ambiguous. See
//! [`nacre_shards::naming::labels`] for how a service name becomes a label.

use super::message::{DomainName, NAME_BYTES_MAX, labels};
use nacre_shards::naming::labels::{LABEL_BYTES_MAX, to_label_byte};
use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const DEFAULT_GROUP: &[u8] = b"default-group";
const PUBLIC: &[u8] = b"public";

/// The domain suffix of service names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    /// The zone name in wire format, in lower case.
    wire: Box<[u8]>,
    /// The group and the namespace to use when a queried name does not specify them.
    defaults: [Cow<'static, [u8]>; 2],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameKind {
    OutsideZone,
    Apex,
    Service(ServiceQuery),
    Address(IpAddr),
    /// A name inside the zone that cannot denote any service or address.
    Invalid,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceQuery {
    pub label: ServiceLabels,
    /// The name has an SRV prefix, so it has only SRV records.
    pub srv_only: bool,
    /// Whether prepending labels to the queried name could yield a name that encodes an IP address.
    pub has_addresses_below: bool,
}

/// A service's name, group and namespace labels in one string, used as the DNS cache key.
#[derive(Debug, Clone, Copy)]
pub struct ServiceLabels {
    bytes: [u8; 3 * (LABEL_BYTES_MAX + 1)],
    len: u8,
    /// Number of labels in the query name before the defaults were applied: 1 to 3.
    pub label_count: u8,
}

impl ServiceLabels {
    fn new(parts: [&[u8]; 3], label_count: u8) -> Self {
        let mut label = Self { bytes: [0; 3 * (LABEL_BYTES_MAX + 1)], len: 0, label_count };
        label.push(b'0' + label_count);
        for (at, part) in parts.into_iter().enumerate() {
            if at > 0 {
                label.push(b'.');
            }
            // Namespace IDs are only lower-cased. The first two labels are normalized, but keep
            // underscores, because in a shorter name either may turn out to be a namespace.
            let byte =
                |byte: &u8| if at < 2 && *byte != b'_' { to_label_byte(*byte) } else { *byte };
            part.iter().for_each(|raw| label.push(byte(raw)));
        }
        label
    }

    fn push(&mut self, byte: u8) {
        self.bytes[usize::from(self.len)] = byte;
        self.len += 1;
    }

    /// Replaces the namespace label with `namespace`, the spelling used in the settings.
    pub fn with_namespace(mut self, namespace: &str) -> Self {
        let dots = self.cache_key().iter().enumerate().filter(|(_, byte)| **byte == b'.');
        let start = dots.map(|(at, _)| at + 1).nth(1).unwrap_or_default();
        self.len = start as u8;
        namespace.bytes().take(LABEL_BYTES_MAX).for_each(|byte| self.push(byte));
        self
    }

    pub fn cache_key(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }

    /// Splits into service, group and namespace. Returns `None` if the namespace is not UTF-8.
    pub fn parts(&self) -> Option<[&str; 3]> {
        let mut parts = str::from_utf8(&self.cache_key()[1..]).ok()?.splitn(3, '.');
        Some([parts.next()?, parts.next()?, parts.next()?])
    }
}

impl PartialEq for ServiceLabels {
    fn eq(&self, other: &Self) -> bool {
        self.cache_key() == other.cache_key()
    }
}

impl Eq for ServiceLabels {}

impl Zone {
    /// Parses a domain such as `nacos` or `nacos.example.com`.
    pub fn parse(text: &str) -> Option<Self> {
        let wire = encode_name(text).filter(|_| !text.contains('_'))?;
        // The 128-byte limit leaves space for an encoded address before the zone name.
        let defaults = [DEFAULT_GROUP, PUBLIC].map(Cow::Borrowed);
        (wire.len() <= 128).then(|| Self { wire: wire.into(), defaults })
    }

    #[must_use]
    pub fn with_defaults(self, group: &str, namespace: &str) -> Self {
        let group = group.bytes().take(LABEL_BYTES_MAX).map(to_label_byte).collect();
        let namespace = namespace.bytes().take(LABEL_BYTES_MAX).collect();
        Self { defaults: [Cow::Owned(group), Cow::Owned(namespace)], ..self }
    }

    pub fn wire_name(&self) -> &[u8] {
        &self.wire
    }

    /// The length in bytes of the labels before the zone; `None` if `name` is outside the zone.
    pub fn prefix_len(&self, name: &DomainName) -> Option<usize> {
        let wire = name.wire_bytes();
        let at = wire.len().checked_sub(self.wire.len())?;
        let mut start = 0;
        while start < at {
            start += 1 + usize::from(wire[start]);
        }
        (start == at && wire[at..] == *self.wire).then_some(at)
    }

    pub fn classify(&self, name: &DomainName) -> NameKind {
        let Some(bytes) = self.prefix_len(name) else { return NameKind::OutsideZone };
        let mut found: [&[u8]; 6] = [b""; 6];
        let mut count = 0;
        for label in labels(&name.wire_bytes()[..bytes]) {
            let Some(slot) = found.get_mut(count) else { return NameKind::Invalid };
            *slot = label;
            count += 1;
        }
        let is_transport = |label: &[u8]| label == b"_tcp" || label == b"_udp";
        let skipped = match &found[..count] {
            [service, transport, ..] if service.starts_with(b"_") && is_transport(transport) => 2,
            [transport, ..] if is_transport(transport) => 1,
            _ => 0,
        };
        match &found[skipped..count] {
            [] if skipped == 0 => NameKind::Apex,
            [] => NameKind::Invalid,
            labels @ ([_] | [_, _] | [_, _, _]) => {
                let [service, group, namespace] = [0, 1, 2].map(|at| labels.get(at).copied());
                let parts = [
                    service.unwrap_or_default(),
                    group.unwrap_or(&self.defaults[0]),
                    namespace.unwrap_or(&self.defaults[1]),
                ];
                NameKind::Service(ServiceQuery {
                    label: ServiceLabels::new(parts, labels.len() as u8),
                    srv_only: skipped > 0,
                    has_addresses_below: labels.iter().all(|label| parse_octet(label).is_some())
                        || labels.iter().all(|label| parse_ipv6_word(label).is_some()),
                })
            }
            [a, b, c, d] if skipped == 0 => {
                parse_address_labels([a, b, c, d]).map_or(NameKind::Invalid, NameKind::Address)
            }
            _ => NameKind::Invalid,
        }
    }
}

/// A domain name in wire format and lower case. Underscores are valid, as in container names.
pub fn encode_name(text: &str) -> Option<Vec<u8>> {
    let mut wire = Vec::new();
    for label in text.strip_suffix('.').unwrap_or(text).split('.') {
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        if label.is_empty() || label.len() > LABEL_BYTES_MAX || !label.bytes().all(is_valid) {
            return None;
        }
        wire.push(label.len() as u8);
        wire.extend(label.bytes().map(|byte| byte.to_ascii_lowercase()));
    }
    wire.push(0);
    (wire.len() <= NAME_BYTES_MAX).then_some(wire)
}

fn parse_octet(label: &[u8]) -> Option<u8> {
    let is_number = label.iter().all(u8::is_ascii_digit) && (label == b"0" || label[0] != b'0');
    str::from_utf8(label).ok().filter(|_| is_number)?.parse().ok()
}

fn parse_ipv6_word(label: &[u8]) -> Option<u32> {
    let is_hex = label.len() == 8 && label.iter().all(u8::is_ascii_hexdigit);
    u32::from_str_radix(str::from_utf8(label).ok().filter(|_| is_hex)?, 16).ok()
}

fn parse_address_labels(labels: [&[u8]; 4]) -> Option<IpAddr> {
    if let [Some(a), Some(b), Some(c), Some(d)] = labels.map(parse_octet) {
        return Some(Ipv4Addr::new(a, b, c, d).into());
    }
    let [Some(a), Some(b), Some(c), Some(d)] = labels.map(parse_ipv6_word) else { return None };
    let bits = [a, b, c, d].into_iter().fold(0, |bits, part| bits << 32 | u128::from(part));
    Some(Ipv6Addr::from_bits(bits).into())
}

pub fn write_address_labels(ip: IpAddr, mut push: impl FnMut(u8)) {
    match ip {
        IpAddr::V4(ip) => {
            for octet in ip.octets() {
                let digits = [octet / 100, octet / 10 % 10, octet % 10];
                let skipped = digits[..2].iter().take_while(|digit| **digit == 0).count();
                push((3 - skipped) as u8);
                digits[skipped..].iter().for_each(|digit| push(b'0' + digit));
            }
        }
        IpAddr::V6(ip) => {
            for (at, octet) in ip.octets().into_iter().enumerate() {
                if at % 4 == 0 {
                    push(8);
                }
                for digit in [octet >> 4, octet & 15] {
                    push(b"0123456789abcdef"[usize::from(digit)]);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message;
    use proptest::prelude::*;

    fn parse_name(text: &str) -> DomainName {
        let mut query = b"\0\0\0\0\0\x01\0\0\0\0\0\0".to_vec();
        for label in text.split('.').filter(|label| !label.is_empty()) {
            query.push(label.len() as u8);
            query.extend_from_slice(label.as_bytes());
        }
        query.extend_from_slice(b"\0\0\x01\0\x01");
        message::parse(&query).unwrap().name
    }

    fn parse_service_name(text: &str) -> Option<(String, bool)> {
        match Zone::parse("nacos").unwrap().classify(&parse_name(text)) {
            NameKind::Service(ServiceQuery { label, srv_only, .. }) => {
                Some((label.parts().unwrap().join(" "), srv_only))
            }
            _ => None,
        }
    }

    #[test]
    fn label_count_selects_group_and_namespace() {
        for (text, expected, srv_only) in [
            ("orders.nacos", "orders default-group public", false),
            ("Order_Service.NACOS", "order_service default-group public", false),
            ("orders.other.nacos", "orders other public", false),
            ("orders.DEFAULT_GROUP.dev_1.nacos", "orders default_group dev_1", false),
            ("_http._tcp.orders.nacos", "orders default-group public", true),
            ("_x._udp.orders.g.n.nacos", "orders g n", true),
            ("_tcp.orders.nacos", "orders default-group public", true),
            ("_tcp._x.nacos", "_x default-group public", true),
            ("_x.nacos", "_x default-group public", false),
        ] {
            assert_eq!(parse_service_name(text), Some((expected.to_owned(), srv_only)), "{text}");
        }
    }

    #[test]
    fn classifies_apex_address_invalid_and_out_of_zone_names() {
        let zone = Zone::parse("Nacos.Example").unwrap();
        for (text, expected) in [
            ("nacos.example", NameKind::Apex),
            ("", NameKind::OutsideZone),
            ("example", NameKind::OutsideZone),
            ("xnacos.example", NameKind::OutsideZone),
            ("orders.nacos", NameKind::OutsideZone),
            ("10.0.0.255.nacos.example", NameKind::Address([10, 0, 0, 255].into())),
            ("10.0.0.256.nacos.example", NameKind::Invalid),
            ("10.0.0.01.nacos.example", NameKind::Invalid),
            ("a.b.c.d.nacos.example", NameKind::Invalid),
            ("a.b.c.d.e.f.g.nacos.example", NameKind::Invalid),
            ("_tcp.nacos.example", NameKind::Invalid),
            (
                "20010db8.00000000.00000000.0000000A.nacos.example",
                NameKind::Address("2001:db8::a".parse().unwrap()),
            ),
        ] {
            assert_eq!(zone.classify(&parse_name(text)), expected, "{text}");
        }
    }

    /// The zone's wire encoding may also occur inside a longer label, which must not match.
    #[test]
    fn zone_matches_only_at_a_label_boundary() {
        let mut query = b"\0\0\0\0\0\x01\0\0\0\0\0\0".to_vec();
        query.extend_from_slice(b"\x07a\x05nacos\0\0\x01\0\x01");
        let name = message::parse(&query).unwrap().name;
        assert_eq!(Zone::parse("nacos").unwrap().classify(&name), NameKind::OutsideZone);
    }

    #[test]
    fn zone_must_be_a_valid_domain() {
        let long = "a".repeat(64);
        for wrong in ["", ".", "a..b", "a b", "a_b", "ä", &long, &["abcdefghi"; 13].join(".")] {
            assert_eq!(Zone::parse(wrong), None, "{wrong}");
        }
        assert_eq!(Zone::parse("nacos."), Zone::parse("NACOS"));
    }

    proptest! {
        #[test]
        fn address_names_round_trip(v4: [u8; 4], v6: [u8; 16]) {
            for ip in [IpAddr::from(v4), IpAddr::from(v6)] {
                let mut query = b"\0\0\0\0\0\x01\0\0\0\0\0\0".to_vec();
                write_address_labels(ip, |byte| query.push(byte));
                query.extend_from_slice(b"\x05nacos\0\0\x01\0\x01");
                let name = message::parse(&query).unwrap().name;
                let zone = Zone::parse("nacos").unwrap();
                prop_assert_eq!(zone.classify(&name), NameKind::Address(ip));
            }
        }

        #[test]
        fn classify_never_panics_on_arbitrary_labels(labels in proptest::collection::vec(
            proptest::collection::vec(any::<u8>(), 1..64), 0..4,
        )) {
            let mut query = b"\0\0\0\0\0\x01\0\0\0\0\0\0".to_vec();
            for label in &labels {
                query.push(label.len() as u8);
                query.extend_from_slice(label);
            }
            query.extend_from_slice(b"\x05nacos\0\0\x01\0\x01");
            if let Ok(query) = message::parse(&query)
                && let NameKind::Service(service) = Zone::parse("nacos").unwrap().classify(&query.name)
            {
                let _ = service.label.parts();
            }
        }
    }
}
