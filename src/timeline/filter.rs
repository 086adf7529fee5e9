//! Selects records.

use crate::record::{Category, Kind, RecordView, Scope, host_of};
use nacre_messages::timeline::TimelineRequest;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};

/// The kind of a row that consists of registrations and removals.
pub(crate) const DEPLOYMENT: &str = "deployment";

/// An empty text or list of namespaces matches everything.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Filter {
    pub since: u64,
    /// Exclusive.
    pub until: u64,
    pub kinds: KindSet,
    pub namespaces: Vec<String>,
    pub group: String,
    pub service: String,
    pub config: String,
    pub address: String,
    pub user: String,
    /// Selects the config changes that one of these sorted, hashed hosts may have received.
    pub listeners: Option<Vec<u32>>,
    /// Selects only these sorted services or configs.
    pub names: Vec<ResourceName>,
    /// The user who reads. One who is on call may read their own actions, whatever their scope.
    #[serde(skip)]
    pub reader: String,
}

/// One bit for each kind, so that a node never returns a kind that the requester does not know.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct KindSet(u64);

impl KindSet {
    pub fn of(kinds: &[Kind]) -> Self {
        Self(kinds.iter().fold(0, |bits, kind| bits | (1 << *kind as u8)))
    }

    /// Parses names of kinds and categories. Without a name, all events are selected.
    pub fn parse<T: AsRef<str>>(names: &[T]) -> Result<Self, String> {
        let events = || Kind::ALL.iter().copied().filter(|kind| *kind != Kind::Availability);
        let mut kinds = Vec::from_iter(events().filter(|_| names.is_empty()));

        for name in names.iter().map(AsRef::as_ref) {
            let count = kinds.len();
            kinds.extend(events().filter(|kind| has_name(*kind, name)));
            if kinds.len() == count {
                return Err(format!(
                    "invalid kind {name:.64}: expected instance, outage, config, operator, node, \
                     gap, {DEPLOYMENT}, or a single kind such as instance-removed"
                ));
            }
        }
        Ok(Self::of(&kinds))
    }

    pub(crate) fn contains(self, kind: Kind) -> bool {
        self.0 & (1 << kind as u8) != 0
    }

    /// Such a query must read all files, to find the damaged ones.
    pub(crate) fn has_only_gaps(self) -> bool {
        self == Self::of(&[Kind::Gap])
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Kind> {
        Kind::ALL.iter().copied().filter(move |kind| self.contains(*kind))
    }
}

fn has_name(kind: Kind, name: &str) -> bool {
    match name {
        DEPLOYMENT => matches!(kind, Kind::Registered | Kind::Removed),
        // The names in the stream of `nacre events`.
        "config-changed" => kind == Kind::ConfigPublished,
        "instance-health" => matches!(kind, Kind::Healthy | Kind::Unhealthy),
        "instance-updated" => matches!(kind, Kind::Disabled | Kind::Enabled | Kind::Weight),
        _ => name == kind.name() || name == Category::NAMES[kind.category() as usize],
    }
}

impl Filter {
    /// Returns the filter of a request, which always selects gaps, or why it is invalid.
    pub fn from_request(request: &TimelineRequest) -> Result<Self, String> {
        let until = request.until.unwrap_or(u64::MAX);
        if until <= request.since {
            return Err("invalid period: expected `until` to be later than `since`".to_owned());
        }

        Ok(Self {
            since: request.since,
            until,
            kinds: KindSet(KindSet::parse(&request.kinds)?.0 | KindSet::of(&[Kind::Gap]).0),
            namespaces: request.namespaces.clone(),
            group: request.group.clone(),
            service: request.service.clone(),
            config: request.config.clone(),
            address: request.address.clone(),
            user: request.user.clone(),
            listeners: None,
            names: Vec::new(),
            reader: String::new(),
        })
    }

    #[inline]
    pub(crate) fn matches(&self, record: &RecordView<'_>) -> bool {
        (self.since..self.until).contains(&record.time)
            && self.kinds.contains(record.kind)
            && self.matches_name(record)
            && (self.user.is_empty() || self.user.as_bytes() == record.user)
            && (self.address.is_empty() || self.matches_address(record))
            && (self.listeners.is_none() || self.matches_listeners(record))
    }

    fn matches_name(&self, record: &RecordView<'_>) -> bool {
        let [namespace, group, name] = record.name;
        let has_name = match record.scope {
            _ if self.service.is_empty() && self.config.is_empty() => true,
            Scope::Service => self.service.as_bytes() == name,
            Scope::Config => self.config.as_bytes() == name,
            _ => false,
        };

        // What happens to the cluster affects every namespace.
        let is_global = namespace.is_empty() && record.scope != Scope::Administrator;
        let compare = |it: &ResourceName| it.parts().map(str::as_bytes).cmp(&record.name);
        has_name
            && (self.names.is_empty() || self.names.binary_search_by(compare).is_ok())
            && (self.group.is_empty() || self.group.as_bytes() == group)
            && (self.namespaces.is_empty()
                || is_global
                || self.namespaces.iter().any(|it| it.as_bytes() == namespace))
    }

    fn matches_address(&self, record: &RecordView<'_>) -> bool {
        let wanted = self.address.as_bytes();
        let is_wanted = |address: &[u8]| address == wanted || host_of(address) == wanted;
        let is_named =
            || record.to_record().action().addresses.iter().any(|it| is_wanted(it.as_bytes()));

        is_wanted(record.address)
            || record.source == wanted
            || record.kind == Kind::OperatorAction && is_named()
    }

    fn matches_listeners(&self, record: &RecordView<'_>) -> bool {
        let details = record.details();
        details.has_more_listeners || self.has_listener(&details.listeners)
    }

    pub(crate) fn has_listener(&self, hosts: &[u32]) -> bool {
        let wanted = self.listeners.as_deref().unwrap_or_default();
        hosts.iter().any(|host| wanted.binary_search(host).is_ok())
    }
}
