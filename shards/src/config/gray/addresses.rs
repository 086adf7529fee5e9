//! The client addresses of a beta release.

use nacre_proto::list;
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0:.64}' is not an IP address")]
pub struct AddressError(String);

/// Parses an IP address. Accepts IPv6 in brackets and with a zone, as Java clients report it.
fn parse(text: &str) -> Option<IpAddr> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    Some(bare.split('%').next()?.parse::<IpAddr>().ok()?.to_canonical())
}

/// Rewrites an address list with only commas as separators, as Nacos and earlier releases require.
/// Fails if the list is empty or an item is not an IP address.
pub fn normalize(addresses: &str) -> Result<String, AddressError> {
    let checked = |text| parse(text).map(|_| text).ok_or_else(|| AddressError(text.to_owned()));
    Ok(list::words_or_whole_input(addresses).map(checked).collect::<Result<Vec<_>, _>>()?.join(","))
}

/// Whether `addresses` contains `client`. Also accepts unnormalized lists from other servers.
pub(super) fn contains_client(addresses: &str, client: &str) -> bool {
    let address = parse(client);
    // Compare parsed addresses only for IPv6, since an IPv4 address has a single spelling.
    let is_equal = |text: &str| {
        (text.contains(':') || client.contains(':')) && address.is_some() && parse(text) == address
    };
    list::words(addresses).any(|text| text == client || is_equal(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_list_matches_any_spelling_of_an_address() {
        for client in ["10.0.0.2", "::ffff:10.0.0.2", "[0:0:0:0:0:0:0:1]", "host"] {
            assert!(contains_client("10.0.0.1, 10.0.0.2，::1\nhost", client), "{client}");
        }
        for client in ["", "10.0.0.22", "::2", "a:b"] {
            assert!(!contains_client("10.0.0.2,,::1,c:d", client), "{client}");
        }
    }
}
