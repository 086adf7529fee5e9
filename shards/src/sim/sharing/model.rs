//! What clients should see, restated from `docs/sharing.md` without the server's code.

use crate::config::sharing::record::{Edit, Header, Kind, Link, Mode};
use std::collections::{BTreeMap, BTreeSet};

pub const NAMESPACES: [&str; 3] = ["a", "b", "c"];
pub const GROUPS: [&str; 2] = ["G", "H"];

/// Number of distinct service and config names. An instance's port / 10 is its name's index.
pub const NAMES: usize = 12;

pub fn name_parts(name: usize) -> [&'static str; 3] {
    [NAMESPACES[name / 4], GROUPS[name / 2 % 2], ["x", "y"][name % 2]]
}

#[derive(Debug, Default)]
pub struct SharingModel {
    records: Vec<Edit>,
    /// For each registered port, whether its instance is healthy.
    pub instances: BTreeMap<usize, bool>,
    pub formal: BTreeMap<usize, String>,
    /// The content of each config's beta release, whose rule matches all simulated clients.
    pub beta: BTreeMap<usize, String>,
}

fn covers(header: &Header, kind: Kind, [namespace, group, name]: [&str; 3]) -> bool {
    (header.kind, &*header.namespace) == (kind, namespace)
        && ["*", group].contains(&&*header.group)
        && ["*", name].contains(&&*header.pattern)
}

impl SharingModel {
    pub fn apply_edit(&mut self, edit: Edit) {
        self.records.retain(|other| other.target_record() != edit.target_record());
        self.records.push(edit);
    }

    fn matching_link(&self, kind: Kind, name: usize) -> Option<&Link> {
        let links = self.records.iter().filter_map(|record| match record {
            Edit::PutLink { link } if covers(&link.header, kind, name_parts(name)) => Some(link),
            _ => None,
        });
        links.max_by_key(|link| (link.header.pattern != "*", link.header.group != "*"))
    }

    /// Returns the index of the name, followed by those of the sources that are exported to it.
    pub fn name_and_sources(&self, kind: Kind, name: usize) -> Vec<usize> {
        let ([consumer, group, item], mut layers) = (name_parts(name), vec![name]);
        for source in self.matching_link(kind, name).iter().flat_map(|link| &link.sources) {
            let group = if source.group.is_empty() { group } else { &source.group };
            let source = [&source.namespace, group, item];
            let consents = |record: &Edit| {
                let Edit::PutExport { export } = record else { return false };
                covers(&export.header, kind, source) && export.consumers.contains(&consumer.into())
            };
            if self.records.iter().any(consents) {
                layers.extend((0..NAMES).find(|other| name_parts(*other) == source));
            }
        }
        layers
    }

    pub fn own_ports(&self, name: usize) -> BTreeSet<usize> {
        self.instances.keys().copied().filter(|port| port / 10 == name).collect()
    }

    pub fn expected_ports(&self, name: usize) -> BTreeSet<usize> {
        let fallback =
            self.matching_link(Kind::Service, name).filter(|link| link.mode == Mode::Fallback);
        let mut ports = BTreeSet::new();
        for layer in self.name_and_sources(Kind::Service, name) {
            let healthy = ports.iter().filter(|port| self.instances[*port]).count();
            if fallback.is_none_or(|link| healthy < link.min_available as usize) {
                ports.extend(self.own_ports(layer));
            }
        }
        ports
    }

    pub fn expected_content(&self, name: usize) -> Option<&String> {
        let layers = self.name_and_sources(Kind::Config, name);
        layers.iter().find_map(|layer| self.beta.get(layer).or(self.formal.get(layer)))
    }
}
