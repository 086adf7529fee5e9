//! The encoded resources of the latest response. After a change most streams of a core send the
//! same resources, so they are encoded for the first stream only.

use super::resource::Resource;
use super::watch::Protocol;
use bytes::Bytes;
use nacre_proto::standard::Message;
use nacre_proto::xds::Any;
use nacre_proto::xds::discovery::{self, DeltaDiscoveryResponse, DiscoveryResponse};
use nacre_proto::xds::istio::Resources;
use std::cell::RefCell;
use std::rc::Rc;

/// Caches the encoded resources of the latest response on this core.
#[derive(Default)]
pub struct Bodies(RefCell<Option<Body>>);

struct Body {
    protocol: Protocol,
    /// The type URL of the resources; it may differ for the same resources.
    message: String,
    resources: Vec<Rc<Resource>>,
    bytes: Bytes,
}

impl Bodies {
    /// Returns the encoded `resources` field of a response, from the cache if possible.
    pub fn of(&self, protocol: Protocol, message: String, resources: Vec<Rc<Resource>>) -> Bytes {
        let mut latest = self.0.borrow_mut();
        let is_same = |body: &&Body| {
            let mut pairs = body.resources.iter().zip(&resources);
            body.protocol == protocol
                && body.message == message
                && body.resources.len() == resources.len()
                && pairs.all(|(known, now)| Rc::ptr_eq(known, now))
        };
        if let Some(body) = latest.as_ref().filter(is_same) {
            return body.bytes.clone();
        }
        let bytes: Bytes = encode(protocol, &message, &resources).into();
        *latest = Some(Body { protocol, message, resources, bytes: bytes.clone() });
        bytes
    }

    pub fn clear(&self) {
        self.0.take();
    }
}

fn encode(protocol: Protocol, message: &str, resources: &[Rc<Resource>]) -> Vec<u8> {
    let any = |of: &Rc<Resource>| Any { type_url: message.to_owned(), value: of.content.clone() };
    match protocol {
        Protocol::Whole => {
            let resources = resources.iter().map(any).collect();
            DiscoveryResponse { resources, ..DiscoveryResponse::default() }.encode_to_vec()
        }
        Protocol::Delta => {
            let resources = resources.iter().map(|of| discovery::Resource {
                version: of.version.text(),
                resource: Some(any(of)),
                name: (*of.name).to_owned(),
            });
            let resources = resources.collect();
            DeltaDiscoveryResponse { resources, ..DeltaDiscoveryResponse::default() }
                .encode_to_vec()
        }
        Protocol::Mcp => {
            let resources = resources.iter().map(|of| of.content.clone()).collect();
            Resources { resources, ..Resources::default() }.encode_to_vec()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_resources_are_encoded_once() {
        let bodies = Bodies::default();
        let [a, b] = ["a", "b"].map(|name| Rc::new(Resource::new(name.into(), "x".into())));
        let of = |protocol, all: &[&Rc<Resource>]| {
            let all = all.iter().map(|of| Rc::clone(of)).collect();
            bodies.of(protocol, "t".to_owned(), all)
        };
        let first = of(Protocol::Whole, &[&a, &b]);
        assert_eq!(first.as_ptr(), of(Protocol::Whole, &[&a, &b]).as_ptr());
        for other in [of(Protocol::Delta, &[&a, &b]), of(Protocol::Delta, &[&a])] {
            assert_ne!(first, other);
        }
        let read = DiscoveryResponse::decode(&of(Protocol::Whole, &[&b])[..]).expect("a response");
        assert_eq!(read.resources.len(), 1);
    }
}
