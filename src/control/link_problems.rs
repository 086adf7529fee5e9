//! Explains why a link gets nothing from one of its sources.

use nacre_messages::reason;
use nacre_messages::reasons::Reason;
use nacre_shards::config::sharing::Sharing;
use nacre_shards::config::sharing::coverage::Exporter;
use nacre_shards::config::sharing::record::{Link, LinkSource};

/// Why `source` cannot supply `link`; `None` if it can, or if its origin's exports are unknown.
pub fn link_problem(sharing: &Sharing, link: &Link, source: &LinkSource) -> Option<Reason> {
    let problem = sharing.link_problem(link, source)?;
    let kind = if problem.lacks_only_dubbo { "dubbo" } else { problem.kind.name() };
    let pattern = &problem.pattern;

    Some(match problem.exporter {
        Exporter::Namespace { namespace, consumer } => {
            reason!(NamespaceLacksExport, "{problem}", namespace, consumer, kind, pattern)
        }
        Exporter::Site { site, role } => {
            reason!(SiteLacksExport, "{problem}", site, role, kind, pattern)
        }
    })
}

/// Prefixes a problem with its link, which is `name` or `namespace/name`.
pub fn broken_link(link: &str, problem: Reason) -> Reason {
    reason!(LinkBroken, "link {link}: {problem}", link).with_cause(problem)
}
