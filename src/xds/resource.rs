//! Encoded xDS resources, with versions derived from their content.

use ahash::RandomState;
use bytes::Bytes;
use std::cell::RefCell;
use std::rc::Rc;

/// An encoded xDS resource, shared by all streams that send it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    pub name: Rc<str>,
    pub version: ResourceVersion,
    pub content: Bytes,
}

/// A hash of an xDS resource's name and content, stable across restarts, cores and protocols.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceVersion(pub u64);

impl ResourceVersion {
    fn from_content(name: &str, content: &[u8]) -> Self {
        Self(RandomState::with_seeds(1, 2, 3, 4).hash_one((name, content)))
    }

    pub fn to_hex(self) -> String {
        format!("{:x}", self.0)
    }

    pub fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Self)
    }
}

/// The encoded fields of a resource except its name, which is field 1 in every type that we send.
#[derive(Debug)]
pub struct UnnamedResource {
    fields: Vec<u8>,
    /// The last result of [`Self::with_name`], cached because nearly all clients use the same name.
    cached: RefCell<Option<Rc<Resource>>>,
}

impl UnnamedResource {
    pub fn new(fields: Vec<u8>) -> Self {
        Self { fields, cached: RefCell::new(None) }
    }

    pub fn with_name(&self, name: &Rc<str>) -> Rc<Resource> {
        if let Some(cached) = self.cached.borrow().as_ref().filter(|cached| cached.name == *name) {
            return Rc::clone(cached);
        }
        let mut bytes = Vec::with_capacity(name.len() + self.fields.len() + 4);
        // The protobuf tag of field 1 (the name), with the length-delimited wire type.
        bytes.push(1 << 3 | 2);
        write_varint(&mut bytes, name.len());
        bytes.extend_from_slice(name.as_bytes());
        bytes.extend_from_slice(&self.fields);
        let resource = Rc::new(Resource::new(Rc::clone(name), bytes.into()));
        *self.cached.borrow_mut() = Some(Rc::clone(&resource));
        resource
    }
}

impl Resource {
    pub fn new(name: Rc<str>, content: Bytes) -> Self {
        let version = ResourceVersion::from_content(&name, &content);
        Self { name, version, content }
    }
}

fn write_varint(out: &mut Vec<u8>, mut length: usize) {
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_proto::standard::Message;
    use nacre_proto::xds::envoy::{Cluster, DiscoveryType};

    #[test]
    fn with_name_encodes_the_name_before_the_shared_resource_fields() {
        let cluster = Cluster { discovery_type: DiscoveryType::Eds.into(), ..Cluster::default() };
        let content = UnnamedResource::new(cluster.encode_to_vec());
        for name in ["a", &"b".repeat(300), "a"] {
            let resource = content.with_name(&name.into());
            let read = Cluster::decode(&resource.content[..]).expect("a cluster");
            assert_eq!(read, Cluster { name: name.to_owned(), ..cluster.clone() });
        }
    }

    #[test]
    fn resource_version_depends_on_name_and_content() {
        let version = |name: &str, fields: &[u8]| {
            UnnamedResource::new(fields.to_vec()).with_name(&name.into()).version
        };
        assert_eq!(version("a", &[16, 3]), version("a", &[16, 3]));
        assert_ne!(version("a", &[16, 3]), version("b", &[16, 3]));
        assert_ne!(version("a", &[16, 3]), version("a", &[16, 4]));
        let text = version("a", &[]).to_hex();
        assert_eq!(ResourceVersion::parse(&text), Some(version("a", &[])));
    }
}
