//! Finds the links that no export supplies, and those that an edit of exports would cut off.

use super::Sharing;
use super::pattern::{contains, intersects};
use super::record::{Export, Header, Kind, Link, LinkSource};
use super::rules::{RuleSet, covers_source};
use std::collections::BTreeSet;
use std::fmt;

/// An export of a mirror's origin to this site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OriginExport {
    pub kind: Kind,
    pub group: String,
    pub pattern: String,
    pub includes_dubbo: bool,
}

impl OriginExport {
    /// Whether it covers the given name, or any name of the given patterns.
    pub fn overlaps(&self, kind: Kind, group: &str, pattern: &str) -> bool {
        self.kind == kind && intersects(&self.group, group) && intersects(&self.pattern, pattern)
    }
}

/// What a link needs, but its source does not export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkProblem<'a> {
    pub exporter: Exporter<'a>,
    pub kind: Kind,
    /// The link's patterns, as `group/name`.
    pub pattern: String,
    /// The services are exported, but their Dubbo metadata is not.
    pub lacks_only_dubbo: bool,
}

/// Who would have to export, and to whom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exporter<'a> {
    Namespace { namespace: &'a str, consumer: &'a str },
    Site { site: &'a str, role: &'a str },
}

impl fmt::Display for LinkProblem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missing = if self.lacks_only_dubbo {
            format!("the Dubbo metadata of {}", self.pattern)
        } else {
            format!("any {} that matches {}", self.kind.name(), self.pattern)
        };

        match self.exporter {
            Exporter::Namespace { namespace, consumer } => {
                write!(f, "namespace {namespace} does not export {missing} to {consumer}")
            }
            Exporter::Site { site, role } => {
                write!(f, "site {site} does not export {missing} to role {role}")
            }
        }
    }
}

/// The users of a namespace's exports.
#[derive(Debug, Default)]
pub struct Dependents {
    /// Each as `namespace/name`.
    pub links: BTreeSet<String>,
    /// The roles of other sites.
    pub roles: BTreeSet<String>,
}

impl Sharing {
    /// What a mirror's origin last exported; `None` until this node has read the origin.
    pub fn origin_exports(&self, mirror: &str) -> Option<&[OriginExport]> {
        self.loaded_mirrors.get(mirror)?.as_deref()
    }

    /// Why `source` cannot supply `link`; `None` if it can, or if its origin's exports are unknown.
    pub fn link_problem<'a>(
        &'a self,
        link: &'a Link,
        source: &'a LinkSource,
    ) -> Option<LinkProblem<'a>> {
        let Header { namespace, kind, group, pattern, .. } = &link.header;
        let group = source.group_for(group);
        let check = |exporter: Exporter<'a>, dubbo_flags: Vec<bool>| {
            let is_exported = !dubbo_flags.is_empty();
            let lacks_dubbo = link.includes_dubbo && !dubbo_flags.contains(&true);
            (!is_exported || lacks_dubbo).then(|| LinkProblem {
                exporter,
                kind: *kind,
                pattern: format!("{group}/{pattern}"),
                lacks_only_dubbo: is_exported,
            })
        };

        let from = &source.namespace;
        let local = self.rules.exports_of(from).iter().filter(|it| covers_source(it, link, source));
        let exporter = Exporter::Namespace { namespace: from, consumer: namespace };
        if let Some(problem) = check(exporter, local.map(|it| it.includes_dubbo.0).collect()) {
            return Some(problem);
        }

        let site = self.rules.sites.sites.get(&self.rules.mirror(from)?.site)?;
        let remote = self.origin_exports(from)?.iter();
        let remote = remote.filter(|it| it.overlaps(*kind, group, pattern));
        let exporter = Exporter::Site { site: &site.name, role: &site.role };
        check(exporter, remote.map(|it| it.includes_dubbo).collect())
    }
}

/// Whether `new` covers every name that both `old` and the patterns `used` cover.
fn replaces(new: &Export, old: &Export, used: [&str; 2], uses_dubbo: bool) -> bool {
    let keeps = |new: &str, old: &str, used: &str| contains(new, old) || contains(new, used);
    let keeps_dubbo =
        new.includes_dubbo.0 && contains(new.mapped_interfaces(), old.mapped_interfaces());

    new.header.kind == old.header.kind
        && keeps(&new.header.group, &old.header.group, used[0])
        && keeps(&new.header.pattern, &old.header.pattern, used[1])
        && (keeps_dubbo || !(old.includes_dubbo.0 && uses_dubbo))
}

impl RuleSet {
    /// Names the links and roles that may lose something if `namespace` had only the exports `new`.
    pub fn cut_dependents(&self, namespace: &str, new: &[&Export]) -> Dependents {
        let mut cut = Dependents::default();
        for old in self.exports_of(namespace).iter().map(|it| &**it).filter(|it| !new.contains(it))
        {
            for link in self.dependent_links(old) {
                let Header { namespace: consumer, name, group, pattern, .. } = &link.header;
                let is_kept = |source: &LinkSource| {
                    let used = [source.group_for(group), pattern];
                    let mut allowing = new.iter().filter(|it| it.allows(consumer));
                    allowing.any(|it| replaces(it, old, used, link.includes_dubbo))
                };
                if !link.sources.iter().filter(|it| covers_source(old, link, it)).all(is_kept) {
                    cut.links.insert(format!("{consumer}/{name}"));
                }
            }

            for role in old.roles() {
                let mut allowing = new.iter().filter(|it| it.roles().any(|other| other == role));
                if !allowing.any(|it| replaces(it, old, ["*", "*"], true)) {
                    cut.roles.insert(role.to_owned());
                }
            }
        }
        cut
    }
}
