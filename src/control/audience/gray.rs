//! Finds out whom the gray releases of a config reach, and whom a new rule would.

use crate::context::Context;
use crate::query::{NodeQuery, gather};
use futures_lite::future::BoxedLocal;
use nacre_messages::audience::{ConfigAudience, ListenerGroup};
use nacre_node::reactor::scan;
use nacre_runtime::executor::for_each;
use nacre_shards::config::gray::RuleKind;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::inspection::audience::{DraftRule, GrayListener};
use nacre_shards::message::result::CallError;
use nacre_shards::validate::read::check_ready;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};

/// The most addresses that a group lists. Its counts include all listeners.
const ADDRESSES_MAX: usize = 1_000;

/// A rule is evaluated for each listener, on that listener's core.
const EXPRESSION_BYTES_MAX: usize = 16 * 1024;

/// Groups a node's listeners of a config by gray release.
#[derive(Serialize, Deserialize)]
pub struct AudienceQuery {
    pub name: ResourceName,
    /// The type, version and expression of a rule to try.
    pub rule: Option<[String; 3]>,
}

impl AudienceQuery {
    fn parse_rule(&self) -> Result<Option<DraftRule>, CallError> {
        let Some([kind, version, expression]) = &self.rule else { return Ok(None) };
        let invalid = |why: String| CallError::invalid(format!("cannot try the gray rule: {why}"));
        if expression.len() > EXPRESSION_BYTES_MAX {
            return Err(invalid(format!("it is longer than {EXPRESSION_BYTES_MAX} bytes")));
        }

        let kind = RuleKind::from_name(kind, version);
        let kind = kind.ok_or_else(|| invalid("unknown grayType or grayVersion".to_owned()))?;
        kind.validate(expression).map_err(|error| invalid(error.to_string()))?;
        Ok(Some((kind, expression.as_str().into())))
    }
}

impl NodeQuery for AudienceQuery {
    const NAME: &str = "ConfigAudience";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = ConfigAudience;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        check_ready(&cx.tables)?;
        let ResourceName { namespace, group, name: data_id } = &self.name;
        let key = ConfigKey::new(ConfigName { data_id, group, namespace })?;
        let draft = self.parse_rule()?;

        let mut audience = ConfigAudience::default();
        for config in cx.tables.served_names(key.clone()) {
            let mut pages =
                cx.core_query.scan(scan::GrayListeners { config, draft: draft.clone() });
            while let Some(rows) = pages.next_page().await? {
                for_each(rows, |listener| add_listener(&mut audience, &key, &listener)).await;
            }
        }
        Ok(audience)
    }
}

fn add_listener(audience: &mut ConfigAudience, key: &ConfigKey, listener: &GrayListener) {
    let add_to = |group: &mut ListenerGroup| {
        group.count += 1;
        group.current += usize::from(listener.is_current);
        add_address(group, &listener.ip, &listener.app);
    };

    add_to(&mut audience.all);
    if listener.matches_draft {
        add_to(&mut audience.matching);
    }
    // A linked name may have a release of its own with the same name.
    if let Some((config, name)) = &listener.release
        && config == key
    {
        add_to(audience.releases.entry(name.to_string()).or_default());
    }
}

/// Keeps the lowest addresses, so that every node returns the same ones.
fn add_address(group: &mut ListenerGroup, ip: &str, app: &str) {
    let known_app = group.addresses.entry(ip.to_owned()).or_default();
    if app > known_app.as_str() {
        app.clone_into(known_app);
    }

    if group.addresses.len() > ADDRESSES_MAX {
        group.addresses.pop_last();
        group.truncated = true;
    }
}

fn merge_group(group: &mut ListenerGroup, other: &ListenerGroup) {
    group.count += other.count;
    group.current += other.current;
    group.truncated |= other.truncated;
    for (ip, app) in &other.addresses {
        add_address(group, ip, app);
    }
}

/// Queries all nodes. The caller checks the permissions.
///
/// # Errors
/// The rule is invalid, or this node cannot read its own listeners.
pub fn find_audience(
    cx: &Context,
    query: AudienceQuery,
) -> BoxedLocal<Result<ConfigAudience, CallError>> {
    let cx = cx.clone();
    Box::pin(async move {
        query.parse_rule()?;
        let (replies, silent) = gather(&cx, &query).await?.into_parts();

        let mut audience = ConfigAudience { silent, ..ConfigAudience::default() };
        for (_, node) in replies {
            merge_group(&mut audience.all, &node.all);
            merge_group(&mut audience.matching, &node.matching);
            for (name, group) in node.releases {
                merge_group(audience.releases.entry(name).or_default(), &group);
            }
        }
        Ok(audience)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_limited_but_counts_are_not() {
        let mut group = ListenerGroup::default();
        for host in 0..=ADDRESSES_MAX {
            assert!(!group.truncated);
            let addresses = [(format!("fd00::{host}"), String::new())].into();
            merge_group(&mut group, &ListenerGroup { count: 1, addresses, ..Default::default() });
        }

        assert!(group.truncated);
        assert_eq!((group.count, group.addresses.len()), (ADDRESSES_MAX + 1, ADDRESSES_MAX));
    }
}
