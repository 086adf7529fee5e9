//! Caches the latest encoded response body, since after a change most streams send the same one.

use super::resource::Resource;
use super::watch::Protocol;
use bytes::Bytes;
use nacre_proto::standard::Message;
use nacre_proto::xds::Any;
use nacre_proto::xds::discovery::{self, DeltaDiscoveryResponse, DiscoveryResponse};
use nacre_proto::xds::istio::Resources;
use std::cell::RefCell;
use std::rc::Rc;

#[derive(Default)]
pub struct BodyCache(RefCell<Option<CachedBody>>);

struct CachedBody {
    protocol: Protocol,
    /// Part of the cache key, because the same resources can be requested under several type URLs.
    type_url: String,
    resources: Vec<Rc<Resource>>,
    bytes: Bytes,
}

impl BodyCache {
    /// Returns the encoded `resources` field of a response, from the cache if possible.
    pub fn get_or_encode(
        &self,
        protocol: Protocol,
        type_url: String,
        resources: Vec<Rc<Resource>>,
    ) -> Bytes {
        let mut latest = self.0.borrow_mut();
        let is_same = |body: &&CachedBody| {
            let mut pairs = body.resources.iter().zip(&resources);
            body.protocol == protocol
                && body.type_url == type_url
                && body.resources.len() == resources.len()
                && pairs.all(|(cached, current)| Rc::ptr_eq(cached, current))
        };
        if let Some(body) = latest.as_ref().filter(is_same) {
            return body.bytes.clone();
        }
        let bytes: Bytes = encode_resources(protocol, &type_url, &resources).into();
        *latest = Some(CachedBody { protocol, type_url, resources, bytes: bytes.clone() });
        bytes
    }

    pub fn clear(&self) {
        self.0.take();
    }
}

fn encode_resources(protocol: Protocol, url: &str, resources: &[Rc<Resource>]) -> Vec<u8> {
    let any = |item: &Rc<Resource>| Any { type_url: url.to_owned(), value: item.content.clone() };
    match protocol {
        Protocol::Sotw => {
            let resources = resources.iter().map(any).collect();
            DiscoveryResponse { resources, ..DiscoveryResponse::default() }.encode_to_vec()
        }
        Protocol::Delta => {
            let resources = resources.iter().map(|item| discovery::Resource {
                version: item.version.to_hex(),
                resource: Some(any(item)),
                name: (*item.name).to_owned(),
            });
            let resources = resources.collect();
            DeltaDiscoveryResponse { resources, ..DeltaDiscoveryResponse::default() }
                .encode_to_vec()
        }
        Protocol::Mcp => {
            let resources = resources.iter().map(|item| item.content.clone()).collect();
            Resources { resources, ..Resources::default() }.encode_to_vec()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_resource_lists_are_encoded_once() {
        let bodies = BodyCache::default();
        let [a, b] = ["a", "b"].map(|name| Rc::new(Resource::new(name.into(), "x".into())));
        let encode_all = |protocol, all: &[&Rc<Resource>]| {
            let all = all.iter().map(|encode_all| Rc::clone(encode_all)).collect();
            bodies.get_or_encode(protocol, "t".to_owned(), all)
        };
        let first = encode_all(Protocol::Sotw, &[&a, &b]);
        assert_eq!(first.as_ptr(), encode_all(Protocol::Sotw, &[&a, &b]).as_ptr());
        for other in [encode_all(Protocol::Delta, &[&a, &b]), encode_all(Protocol::Delta, &[&a])] {
            assert_ne!(first, other);
        }
        let read =
            DiscoveryResponse::decode(&encode_all(Protocol::Sotw, &[&b])[..]).expect("a response");
        assert_eq!(read.resources.len(), 1);
    }
}
