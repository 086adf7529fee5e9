//! Reads individual fields of a protobuf message, which is cheaper than decoding it.

use nacre_proto::fields::{Field, Fields};
use std::hash::BuildHasher;

/// The field number of `resource_names` in a state-of-the-world request.
const NAMES_FIELD: u32 = 3;
/// The field number of `user_agent_name` in a `Node`.
const USER_AGENT_FIELD: u32 = 6;

/// Calls `on_name` for each resource name in a state-of-the-world xDS request, and returns the
/// encoding of its remaining fields.
pub fn split_names<'a>(message: &'a [u8], mut on_name: impl FnMut(&'a [u8])) -> Vec<u8> {
    let (mut rest, mut others) = (message, Vec::new());
    while !rest.is_empty() {
        let mut fields = Fields(rest);
        match fields.next() {
            Ok(Some(Field { number: NAMES_FIELD, bytes })) => on_name(bytes.unwrap_or_default()),
            Ok(_) => others.extend_from_slice(&rest[..rest.len() - fields.0.len()]),
            Err(_) => {
                // The rest is malformed. Pass it on, so that the decoder reports the error.
                others.extend_from_slice(rest);
                break;
            }
        }
        rest = fields.0;
    }
    others
}

/// Like [`split_names`], but also returns an order-independent digest of the names. This avoids
/// decoding them for an ACK, which repeats all subscribed names, often thousands.
pub fn digest_names(message: &[u8], hasher: &impl BuildHasher) -> (Vec<u8>, u64) {
    let mut digest = 0_u64;
    let others = split_names(message, |name| {
        digest = digest.wrapping_add(hasher.hash_one(name));
    });
    (others, digest)
}

fn find_field(message: &[u8], number: u32) -> Option<&[u8]> {
    let mut fields = Fields(message);
    std::iter::from_fn(|| fields.next().ok()?).find(|field| field.number == number)?.bytes
}

/// Whether a request is from a gRPC library. `node` is the field number of the request's `Node`.
pub fn is_from_grpc_library(message: &[u8], node: u32) -> bool {
    let agent = find_field(message, node).and_then(|node| find_field(node, USER_AGENT_FIELD));
    agent.is_some_and(|agent| agent.starts_with(b"gRPC"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ahash::RandomState;
    use nacre_proto::standard::Message;
    use nacre_proto::xds::discovery::DiscoveryRequest;

    fn encode_request(names: &[&str]) -> Vec<u8> {
        let request = DiscoveryRequest {
            version_info: "1".to_owned(),
            resource_names: names.iter().map(|name| (*name).to_owned()).collect(),
            type_url: "t".to_owned(),
            ..DiscoveryRequest::default()
        };
        let mut bytes = request.encode_to_vec();
        // Append unknown fields 9 to 11: a varint, a 64-bit and a 32-bit value.
        bytes.extend(b"\x48\x80\x01\x51\x01\x02\x03\x04\x05\x06\x07\x08\x5d\x01\x02\x03\x04");
        bytes
    }

    #[test]
    fn resource_names_are_split_from_other_fields() {
        let long = "x".repeat(300);
        let (bytes, mut names) = (encode_request(&["a", "", &long]), Vec::new());
        let others = split_names(&bytes, |name| names.push(name));
        assert_eq!(names, [b"a", &b""[..], long.as_bytes()]);
        assert_eq!(others, encode_request(&[]));
        assert!(DiscoveryRequest::decode(&others[..]).is_ok());
    }

    #[test]
    fn extracting_resource_names_keeps_malformed_requests_malformed() {
        let bytes = encode_request(&["a", "b"]);
        for end in 0..=bytes.len() {
            let others = split_names(&bytes[..end], |_| {});
            let is_valid = DiscoveryRequest::decode(&bytes[..end]).is_ok();
            assert_eq!(DiscoveryRequest::decode(&others[..]).is_ok(), is_valid, "{end}");
        }
    }

    #[test]
    fn resource_name_digest_ignores_their_order() {
        let hashes = RandomState::new();
        let digest = |names: &[&str]| digest_names(&encode_request(names), &hashes).1;
        assert_eq!(digest(&["a", "b"]), digest(&["b", "a"]));
        assert_ne!(digest(&["a", "b"]), digest(&["ab"]));
        assert_ne!(digest(&["a", "b"]), digest(&["a"]));
    }

    #[test]
    fn detects_grpc_library_by_user_agent() {
        let node = |agent: &str| {
            let mut node = vec![1 << 3 | 2, 1, b'n', 6 << 3 | 2, agent.len() as u8];
            node.extend(agent.as_bytes());
            [&[2 << 3 | 2, node.len() as u8], &node[..]].concat()
        };
        assert!(is_from_grpc_library(&node("gRPC Go"), 2));
        assert!(!is_from_grpc_library(&node("envoy"), 2));
        assert!(!is_from_grpc_library(&node("gRPC Go"), 1) && !is_from_grpc_library(&[], 2));
    }
}
