//! A client's subscription to one resource type, and the resources that it has received.

use super::resource::{Resource, ResourceVersion};
use super::services::WatchedService;
use nacre_proto::xds::istio::{RESOURCE, SERVICE_ENTRY};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// State-of-the-world xDS: for some types, a response replaces all of the client's resources.
    Sotw,
    /// The incremental (delta) variant of xDS.
    Delta,
    /// Istio's older Mesh Configuration Protocol.
    Mcp,
}

/// An xDS resource type. Responses are sent in the order of these variants, so that a client has
/// the endpoints of a cluster before a route refers to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Kind {
    Cluster,
    Endpoints,
    Listener,
    Routes,
    ServiceEntry,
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

    /// Parses a type URL, or a collection name of the Mesh Configuration Protocol.
    pub fn from_url(url: &str) -> Self {
        match url.strip_prefix("type.googleapis.com/").unwrap_or(url) {
            "envoy.config.cluster.v3.Cluster" => Self::Cluster,
            "envoy.config.endpoint.v3.ClusterLoadAssignment" => Self::Endpoints,
            "envoy.config.listener.v3.Listener" => Self::Listener,
            "envoy.config.route.v3.RouteConfiguration" => Self::Routes,
            "istio/networking/v1alpha3/serviceentries" => Self::ServiceEntry,
            // The API version in the type differs between Istio releases.
            url if url.starts_with("networking.istio.io/") && url.ends_with("/ServiceEntry") => {
                Self::ServiceEntry
            }
            _ => Self::Other,
        }
    }

    /// Whether a state-of-the-world response must list all resources, as omitted ones are deleted.
    pub fn needs_full_state(self) -> bool {
        !matches!(self, Self::Endpoints | Self::Routes)
    }

    pub fn supports_wildcard(self) -> bool {
        self.needs_full_state()
    }

    pub fn type_url(self, url: &str, protocol: Protocol) -> String {
        let name = match (self, protocol) {
            (Self::ServiceEntry, Protocol::Delta) => SERVICE_ENTRY,
            (Self::ServiceEntry, _) => RESOURCE,
            _ => return url.to_owned(),
        };
        format!("type.googleapis.com/{name}")
    }
}

/// A resource that a client subscribes to. There may be thousands for each client.
pub struct WatchEntry {
    pub service: Option<Rc<WatchedService>>,
    pub sent: Option<Rc<Resource>>,
    pub is_wildcard: bool,
    /// True if the next response must send the resource (even if unchanged) or report it missing.
    pub must_send: bool,
    /// True if the client already received the resource on an earlier stream.
    pub is_resumed: bool,
}

impl WatchEntry {
    pub fn new(service: Option<Rc<WatchedService>>, is_wildcard: bool) -> Self {
        Self { service, sent: None, is_wildcard, must_send: !is_wildcard, is_resumed: false }
    }
}

#[derive(Default)]
pub struct Watch {
    /// The type URL as the client sent it.
    pub url: String,
    pub kind: Kind,
    pub is_wildcard: bool,
    /// True once a request has named resources or `*`. After that, an empty list means "none".
    pub has_named: bool,
    /// The subscribed resources, keyed by the requested name, or by the service key for a wildcard.
    /// Sorted, so that streams with the same resources send identical responses.
    pub entries: BTreeMap<Rc<str>, WatchEntry>,
    /// The destination services of each entry's route rules.
    pub destinations: HashMap<Rc<str>, Vec<Rc<WatchedService>>, ahash::RandomState>,
    /// A hash of the resource names in the client's latest request.
    pub names_digest: Option<u64>,
    /// The names of the entries that must be checked for changes to send.
    pub dirty: BTreeSet<Rc<str>>,
    /// True if the client expects a response, even an empty one.
    pub must_respond: bool,
    /// Names of resources that the client still has, although they are no longer watched.
    pub removed: Vec<Rc<str>>,
    /// The resource versions that the client received on an earlier stream, by resource name.
    pub initial_versions: HashMap<Rc<str>, ResourceVersion, ahash::RandomState>,
    /// The sum of the resource versions that the client received on an earlier stream.
    pub initial_version_sum: Option<ResourceVersion>,
    /// The nonce of the latest response.
    pub nonce: String,
    /// The sum of the versions of all resources that the client has.
    pub version_sum: ResourceVersion,
}

impl Watch {
    pub fn new(url: String) -> Self {
        Self { kind: Kind::from_url(&url), url, ..Self::default() }
    }

    /// Whether the client reconnected with resources from an earlier stream.
    pub fn is_resumed(&self) -> bool {
        self.initial_version_sum.is_some() || !self.initial_versions.is_empty()
    }

    /// Marks the entries received on an earlier stream. Call it after the first request.
    pub fn mark_resumed_entries(&mut self) {
        for (name, entry) in &mut self.entries {
            entry.is_resumed =
                self.initial_version_sum.is_some() || self.initial_versions.contains_key(name);
        }
    }

    pub fn set_sent(&mut self, key: &str, sent: Option<Rc<Resource>>) -> Option<Rc<Resource>> {
        let entry = self.entries.get_mut(key)?;
        let version = |it: &Option<Rc<Resource>>| it.as_ref().map_or(0, |it| it.version.0);
        let sum =
            self.version_sum.0.wrapping_sub(version(&entry.sent)).wrapping_add(version(&sent));
        self.version_sum = ResourceVersion(sum);
        entry.must_send = false;
        std::mem::replace(&mut entry.sent, sent)
    }

    pub fn remove(&mut self, key: &str) -> Option<WatchEntry> {
        let previous = self.set_sent(key, None);
        let entry = self.entries.remove(key)?;
        self.dirty.remove(key);
        if entry.is_wildcard {
            self.removed.extend(previous.map(|previous| Rc::clone(&previous.name)));
        }
        Some(entry)
    }

    pub fn mark_all_dirty(&mut self) {
        self.dirty.extend(self.entries.keys().cloned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_entry_matches_any_api_version() {
        for version in ["v1alpha3", "v1beta1", "v1"] {
            let url = format!("networking.istio.io/{version}/ServiceEntry");
            assert_eq!(Kind::from_url(&url), Kind::ServiceEntry);
        }
        assert_eq!(Kind::from_url("networking.istio.io/v1/Gateway"), Kind::Other);
    }

    #[test]
    fn version_sum_reflects_the_sent_resources() {
        let mut watch = Watch::default();
        let resource =
            |text: &'static str| Rc::new(Resource::new("a".into(), text.as_bytes().into()));
        watch.entries.insert("a".into(), WatchEntry::new(None, true));
        watch.set_sent("a", Some(resource("1")));
        let first = watch.version_sum;
        watch.set_sent("a", Some(resource("2")));
        assert_ne!(watch.version_sum, first);
        watch.set_sent("a", Some(resource("1")));
        assert_eq!(watch.version_sum, first);
        watch.remove("a");
        assert_eq!((watch.version_sum, watch.removed.len()), (ResourceVersion(0), 1));
    }
}
