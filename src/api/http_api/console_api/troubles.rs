//! Services that need somebody: `/v3/console/nacre/troubles`. All services are looked at once in
//! [`KEPT_US`], however many consoles ask.

use super::nodes::{self, Question};
use super::{Api, Refused, may_read, rows, strange};
use crate::http_api::input::Input;
use arc_swap::ArcSwapOption;
use nacre_shards::auth::{Kind, Resource};
use nacre_shards::key::ServiceKey;
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::inspection::{Inspection, InspectionReply, ServiceRow, Wanted};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long an answer is kept, microseconds.
const KEPT_US: u64 = 5_000_000;

/// Services that a node names; the worst ones.
const NAMED_MAX: usize = 1_000;

/// Services shown of one namespace.
const ROWS_MAX: usize = 100;

/// The latest answers, for all cores.
#[derive(Debug, Default)]
pub struct Kept {
    /// What this node sees.
    own: ArcSwapOption<Answer>,
    /// The same with the subscribers of all nodes.
    all: ArcSwapOption<Answer>,
}

#[derive(Debug)]
struct Answer {
    until_us: u64,
    shown: Arc<Value>,
}

/// The kept answer, or a new one. While that is made, others get the old one.
async fn recent(
    api: &Api,
    kept: &ArcSwapOption<Answer>,
    make: impl Future<Output = Result<Value, Refused>>,
) -> Result<Arc<Value>, Refused> {
    let now_us = api.counted.1.elapsed_us();
    let until_us = now_us + KEPT_US;
    if let Some(last) = kept.load_full() {
        if now_us < last.until_us {
            return Ok(last.shown.clone());
        }
        kept.store(Some(Arc::new(Answer { until_us, shown: last.shown.clone() })));
    }
    let shown = Arc::new(make.await?);
    kept.store(Some(Arc::new(Answer { until_us, shown: shown.clone() })));
    Ok(shown)
}

/// What is wrong with a service; the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    /// It has no healthy instance.
    Down,
    /// All instances are disabled, so clients get an empty list.
    Disabled,
    /// Too few are healthy, so clients are given all of them.
    Protected,
    /// Some instances are unhealthy.
    Weak,
    /// Clients follow a service that nobody offers.
    Missing,
}

impl Trouble {
    fn of(row: &ServiceRow) -> Option<Self> {
        let share = row.healthy as f32 / row.instances.max(1) as f32;
        match (row.instances, row.healthy) {
            (0, _) if !row.watched && row.pollers == 0 => None,
            (0, _) if row.listed => Some(Trouble::Down),
            (0, _) => Some(Trouble::Missing),
            (_, 0) => Some(Trouble::Down),
            _ if !row.any_enabled => Some(Trouble::Disabled),
            (all, healthy) if all == healthy => None,
            _ if share <= row.protect_threshold => Some(Trouble::Protected),
            _ => Some(Trouble::Weak),
        }
    }

    fn text(self) -> &'static str {
        match self {
            Trouble::Down => "down",
            Trouble::Disabled => "disabled",
            Trouble::Protected => "protected",
            Trouble::Weak => "weak",
            Trouble::Missing => "missing",
        }
    }
}

/// What this node sees, with its own subscribers.
pub async fn own(api: &Api) -> Result<Value, Refused> {
    let shown = recent(api, &api.facts.troubles.own, look(api)).await?;
    Ok((*shown).clone())
}

async fn look(api: &Api) -> Result<Value, Refused> {
    let mut found: Vec<(Trouble, ServiceRow)> = Vec::new();
    for core in api.core_query.cores() {
        let mut next = Some(0);
        while let Some(from) = next {
            let look = Inspection::Services {
                from,
                wanted: Wanted { rows: usize::MAX, unwell: true, ..Wanted::default() },
            };
            let InspectionReply::Services { rows, next: more } = api.look(core, look).await? else {
                return Err(strange());
            };
            found.extend(rows.into_iter().filter_map(|row| Some((Trouble::of(&row)?, row))));
            next = more;
        }
    }
    found.sort_by(|(one, of), (other, with)| (one, &of.service).cmp(&(other, &with.service)));
    found.truncate(NAMED_MAX);
    let services: Vec<ServiceKey> = found.iter().map(|(_, row)| row.service.clone()).collect();
    let mut subscribers = subscribers(api, &services).await?;
    for ((_, row), count) in found.iter().zip(&mut subscribers) {
        *count += u64::from(row.pollers);
    }
    let row = |((trouble, row), subscribers): (&(Trouble, ServiceRow), u64)| {
        json!({
            "namespaceId": row.service.namespace(),
            "groupName": row.service.group(),
            "serviceName": row.service.service(),
            "trouble": trouble.text(),
            "rank": *trouble as u8,
            "instances": row.instances,
            "healthy": row.healthy,
            "subscribers": subscribers,
            "changedTime": row.revision,
        })
    };
    // DNS, xDS and consoles watch services, too, but nobody misses an instance there.
    let is_missed =
        |((_, row), count): &(&(Trouble, ServiceRow), u64)| row.instances > 0 || *count > 0;
    let rows: Vec<Value> = found.iter().zip(subscribers).filter(is_missed).map(row).collect();
    Ok(json!({ "rows": rows }))
}

/// The number of subscribers of each service on this node.
async fn subscribers(api: &Api, services: &[ServiceKey]) -> Result<Vec<u64>, Refused> {
    let mut sums = Vec::with_capacity(services.len());
    for some in services.chunks(INSPECTION_ROWS_MAX) {
        let look = || Inspection::Subscribers { services: some.to_vec() };
        sums.extend(api.core_query.sum(some.len(), look).await);
    }
    Ok(sums)
}

/// All nodes know the same instances, and each its own subscribers.
async fn everywhere(api: &Api) -> Result<Value, Refused> {
    let said = nodes::ask_all(api, &Question::Troubles).await?;
    let mut all: BTreeMap<(String, String, String), Value> = BTreeMap::new();
    for (_, answer) in &said.answers {
        for row in rows(answer) {
            let text = |key: &str| row[key].as_str().unwrap_or_default().to_owned();
            let key = (text("namespaceId"), text("groupName"), text("serviceName"));
            let more = row["subscribers"].as_u64().unwrap_or(0);
            all.entry(key)
                .and_modify(|known| {
                    let sum = known["subscribers"].as_u64().unwrap_or(0) + more;
                    known["subscribers"] = sum.into();
                })
                .or_insert_with(|| row.clone());
        }
    }
    let mut rows: Vec<Value> = all.into_values().collect();
    // Among equals the one that most clients need.
    rows.sort_by_key(|row| {
        let number = |key: &str| row[key].as_u64().unwrap_or(0);
        (number("rank"), u64::MAX - number("subscribers"))
    });
    Ok(json!({ "rows": rows, "silent": said.silent }))
}

/// The troubles of one namespace, and their number in the others, as far as the user may read them.
pub async fn of_namespace(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let wanted = input.get("namespaceId").unwrap_or(nacre_shards::key::PUBLIC);
    let found = recent(api, &api.facts.troubles.all, everywhere(api)).await?;
    let (mut here, mut count) = (Vec::new(), 0);
    let mut elsewhere: BTreeMap<&str, u64> = BTreeMap::new();
    for row in rows(&found) {
        let text = |key: &str| row[key].as_str().unwrap_or_default();
        let (namespace, group) = (text("namespaceId"), text("groupName"));
        let name = text("serviceName");
        let resource = Resource::Item { namespace, group, kind: Kind::Naming, name };
        if !may_read(api, input, &resource) {
            continue;
        }
        if namespace != wanted {
            *elsewhere.entry(namespace).or_default() += 1;
            continue;
        }
        count += 1;
        if here.len() < ROWS_MAX {
            here.push(row);
        }
    }
    Ok(json!({ "count": count, "rows": here, "elsewhere": elsewhere, "silent": found["silent"] }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_is_named_first() {
        let row = |instances, healthy, protect_threshold, watched, listed| ServiceRow {
            service: ServiceKey::new("public", "G", "s").unwrap(),
            instances,
            healthy,
            any_enabled: instances > 0,
            publishers: instances,
            revision: 1,
            persistent: false,
            listed,
            watched,
            pollers: 0,
            protect_threshold,
        };
        for (found, expected) in [
            (row(3, 3, 0.0, true, true), None),
            (row(3, 3, 1.0, true, true), None),
            (row(3, 0, 0.0, false, true), Some(Trouble::Down)),
            (
                ServiceRow { any_enabled: false, ..row(3, 3, 0.0, true, true) },
                Some(Trouble::Disabled),
            ),
            (row(3, 1, 0.5, true, true), Some(Trouble::Protected)),
            (row(3, 2, 0.5, true, true), Some(Trouble::Weak)),
            (row(0, 0, 0.0, true, true), Some(Trouble::Down)),
            (row(0, 0, 0.0, true, false), Some(Trouble::Missing)),
            (row(0, 0, 0.0, false, true), None),
        ] {
            assert_eq!(Trouble::of(&found), expected, "{found:?}");
        }
        assert!(Trouble::Down < Trouble::Protected && Trouble::Weak < Trouble::Missing);
    }
}
