//! What a client follows of one type, and what it has.

use super::resource::{Resource, Version};
use super::services::Service;
use nacre_proto::xds::istio::{RESOURCE, SERVICE_ENTRY};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

/// The protocol of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// xDS, state of the world: a response replaces all that a client has of some types.
    Whole,
    /// xDS, delta.
    Delta,
    /// Istio's older Mesh Configuration Protocol.
    Mcp,
}

/// A type of resources. Responses are sent in this order: so a client has the endpoints of a
/// cluster before a route leads there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Kind {
    Cluster,
    Endpoints,
    Listener,
    Routes,
    ServiceEntry,
    /// A type that we have no resources of.
    #[default]
    Other,
}

impl Kind {
    pub const ALL: [Self; 6] = [
        Self::Cluster,
        Self::Endpoints,
        Self::Listener,
        Self::Routes,
        Self::ServiceEntry,
        Self::Other,
    ];

    /// Of a type, or of a collection of the Mesh Configuration Protocol.
    pub fn of(url: &str) -> Self {
        match url.strip_prefix("type.googleapis.com/").unwrap_or(url) {
            "envoy.config.cluster.v3.Cluster" => Self::Cluster,
            "envoy.config.endpoint.v3.ClusterLoadAssignment" => Self::Endpoints,
            "envoy.config.listener.v3.Listener" => Self::Listener,
            "envoy.config.route.v3.RouteConfiguration" => Self::Routes,
            "istio/networking/v1alpha3/serviceentries" => Self::ServiceEntry,
            // Versions of Istio differ in that of the type.
            url if url.starts_with("networking.istio.io/") && url.ends_with("/ServiceEntry") => {
                Self::ServiceEntry
            }
            _ => Self::Other,
        }
    }

    /// Whether a response of the state of the world has all resources. A missing one is gone.
    pub fn is_whole(self) -> bool {
        !matches!(self, Self::Endpoints | Self::Routes)
    }

    /// Whether a client may ask for all there are.
    pub fn has_wildcard(self) -> bool {
        self.is_whole()
    }

    /// The full name of the message inside a response.
    pub fn message(self, url: &str, protocol: Protocol) -> String {
        let name = match (self, protocol) {
            (Self::ServiceEntry, Protocol::Delta) => SERVICE_ENTRY,
            (Self::ServiceEntry, _) => RESOURCE,
            _ => return url.to_owned(),
        };
        format!("type.googleapis.com/{name}")
    }
}

/// A resource that a client follows. There may be thousands for each client.
pub struct Entry {
    /// `None` if the name means no service.
    pub service: Option<Rc<Service>>,
    /// What the client has.
    pub sent: Option<Rc<Resource>>,
    /// It is there because the client asked for all.
    pub is_of_all: bool,
    /// To be sent even if the client has it, or to be reported as missing.
    pub is_owed: bool,
}

impl Entry {
    pub fn new(service: Option<Rc<Service>>, is_of_all: bool) -> Self {
        Self { service, sent: None, is_of_all, is_owed: !is_of_all }
    }
}

/// See the head of this file.
#[derive(Default)]
pub struct Watch {
    /// The type as the client writes it.
    pub url: String,
    pub kind: Kind,
    pub is_wildcard: bool,
    /// A request has had names, or `*`. From then on, an empty list no longer means all.
    pub has_named: bool,
    /// By the name that the client asked for, or by the key of a service if it asked for all. In
    /// order, so that streams with the same resources send the same.
    pub entries: BTreeMap<Rc<str>, Entry>,
    /// Further services of entries, where route rules lead.
    pub destinations: HashMap<Rc<str>, Vec<Rc<Service>>, ahash::RandomState>,
    /// Of the names in the latest request.
    pub names_digest: Option<u64>,
    /// Entries to look at.
    pub due: BTreeSet<Rc<str>>,
    /// The client waits for a response, even if there is nothing.
    pub is_owed: bool,
    /// Names of resources that the client has, and that are followed no more.
    pub lost: Vec<Rc<str>>,
    /// What the client has from an earlier stream, by name.
    pub known: HashMap<Rc<str>, Version, ahash::RandomState>,
    /// The version of all that it has from an earlier stream.
    pub known_sum: Option<Version>,
    /// Of the latest response.
    pub nonce: String,
    /// Of all that the client has: the sum of their versions.
    pub sum: Version,
}

impl Watch {
    pub fn new(url: String) -> Self {
        Self { kind: Kind::of(&url), url, ..Self::default() }
    }

    /// Whether the client comes back with what an earlier stream gave it.
    pub fn has_returned(&self) -> bool {
        self.known_sum.is_some() || !self.known.is_empty()
    }

    /// Notes what the client has now of an entry. Returns what it had.
    pub fn set_sent(&mut self, key: &str, sent: Option<Rc<Resource>>) -> Option<Rc<Resource>> {
        let entry = self.entries.get_mut(key)?;
        let number = |of: &Option<Rc<Resource>>| of.as_ref().map_or(0, |of| of.version.0);
        let sum = self.sum.0.wrapping_sub(number(&entry.sent)).wrapping_add(number(&sent));
        self.sum = Version(sum);
        entry.is_owed = false;
        std::mem::replace(&mut entry.sent, sent)
    }

    pub fn remove(&mut self, key: &str) -> Option<Entry> {
        let had = self.set_sent(key, None);
        let entry = self.entries.remove(key)?;
        self.due.remove(key);
        if entry.is_of_all {
            self.lost.extend(had.map(|had| Rc::clone(&had.name)));
        }
        Some(entry)
    }

    /// Looks at everything again.
    pub fn look_at_all(&mut self) {
        self.due.extend(self.entries.keys().cloned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_of_istio_differ_in_their_version() {
        for version in ["v1alpha3", "v1beta1", "v1"] {
            let url = format!("networking.istio.io/{version}/ServiceEntry");
            assert_eq!(Kind::of(&url), Kind::ServiceEntry);
        }
        assert_eq!(Kind::of("networking.istio.io/v1/Gateway"), Kind::Other);
    }

    #[test]
    fn the_sum_is_that_of_what_a_client_has() {
        let mut watch = Watch::default();
        let resource =
            |text: &'static str| Rc::new(Resource::new("a".into(), text.as_bytes().into()));
        watch.entries.insert("a".into(), Entry::new(None, true));
        watch.set_sent("a", Some(resource("1")));
        let first = watch.sum;
        watch.set_sent("a", Some(resource("2")));
        assert_ne!(watch.sum, first);
        watch.set_sent("a", Some(resource("1")));
        assert_eq!(watch.sum, first);
        watch.remove("a");
        assert_eq!((watch.sum, watch.lost.len()), (Version(0), 1));
    }
}
