//! Parses member lists: `nacos.member.list`, `cluster.conf` and the address server's response.

use super::text::{escape_invisible, is_invisible};
use nacre_proto::charset::{LossyText, TextError};
use std::collections::BTreeSet;
use std::net::Ipv6Addr;

const DEFAULT_PORT: u16 = 8_848;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid member '{0}'; allowed: HOST or HOST:PORT, separated by commas, spaces or line breaks"
)]
pub struct MemberError(String);

/// Decodes a list, whose comments may be in any encoding.
pub fn decode_member_list(bytes: &[u8]) -> Result<String, TextError> {
    let file = LossyText::decode(bytes)?;
    file.check(|_, start| start.contains('#'))?;
    Ok(file.text.into_owned())
}

/// The members as `host:port`. Entries are `host[:port][?metadata]`, and `#` starts a comment.
///
/// # Errors
/// Fails on the first invalid entry, because skipping it could split the cluster.
pub fn parse(text: &str) -> Result<BTreeSet<String>, MemberError> {
    let lines = text.split(['\n', '\r']).filter_map(|line| line.split('#').next());
    // Docker keeps the quotes of a value in an env file.
    let is_separator = |character| is_invisible(character) || ",;，；、\"'".contains(character);
    let entries = lines.flat_map(|line| line.split(is_separator));
    entries.filter(|entry| !entry.is_empty()).map(parse_member).collect()
}

fn parse_member(entry: &str) -> Result<String, MemberError> {
    let address = entry.split('?').next().unwrap_or_default();
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
    match address.rsplit_once(':') {
        Some((host, port)) if is_host(host) && is_port(port) => Ok(address.to_owned()),
        _ if is_host(address) || is_ipv6(address) => Ok(format!("{address}:{DEFAULT_PORT}")),
        _ => Err(MemberError(escape_invisible(entry))),
    }
}

pub(super) fn is_host(host: &str) -> bool {
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => is_ipv6(address),
        None => {
            host.starts_with(|first: char| first.is_ascii_alphanumeric())
                && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        }
    }
}

fn is_ipv6(address: &str) -> bool {
    address.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_list_accepts_all_common_separators() {
        let expected = ["[::1]:2", "a:1", "b_c.d:8848"].map(str::to_owned).into();
        for separator in [",", " ", ";", "\n", "\r\n", "\t", ", ", "，", "\u{A0}", " # note\n"] {
            let list = ["a:1?raft_port=7", "b_c.d", "[::1]:2"].join(separator);
            assert_eq!(parse(&list).as_ref(), Ok(&expected), "{separator:?}");
            assert_eq!(parse(&format!("\"{list}\"\n")).as_ref(), Ok(&expected), "{separator:?}");
        }
    }

    #[test]
    fn only_comments_may_be_in_another_encoding() {
        let list = decode_member_list(b"# \xC5\xE4\r\na:1 # caf\xE9\r\n").unwrap();
        assert_eq!(parse(&list), Ok(["a:1".to_owned()].into()));

        let error = decode_member_list(b"# \xC5\xE4\r\na:1\xA3\xACb:1").unwrap_err();
        assert_eq!(error, TextError::Invalid { line: 2, encoding: "UTF-8" });
    }

    #[test]
    fn invalid_member_address_is_an_error() {
        for list in ["a:1|b:1", "a:88x", "a:0", "http://a:1", "a:1\\nb:1", "- a:1", "[a:1,b:1]"] {
            assert!(parse(list).is_err(), "{list}");
        }
    }
}
