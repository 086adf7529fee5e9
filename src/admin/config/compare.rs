//! Compares the configs of two namespaces (`/v3/console/nacre/compare`).
//!
//! Both namespaces are scanned in name order, on the core's helper thread. One response covers a
//! bounded range; `next` is the cursor for the following request.

use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::search::capped_page;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_messages::configs::{ComparedConfig, Comparison, ConfigDifference};
use nacre_messages::requests::{CompareNamespaces, PageParams};
use nacre_node::hooks::encryption;
use nacre_node::jobs;
use nacre_shards::auth::ResourceKind;
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::names::{NameIndex, NameIter};
use nacre_shards::config::table::Tables;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::CallError;
use nacre_shards::validate::read::check_ready;
use std::cmp::Ordering;
use std::sync::Arc;

/// Maximum configs compared per response, which takes some tens of milliseconds.
const COMPARED_MAX: usize = 50_000;

struct NamespaceComparison {
    tables: Arc<Tables>,
    reader: ReadAccess,
    namespaces: [String; 2],
    group: Option<String>,
    rows_max: usize,
}

enum Compared {
    /// The config is internal, or the user may not read it.
    Hidden,
    Same,
    Different(Box<ConfigDifference>),
}

pub async fn compare(
    api: &Api,
    input: &Input<'_>,
    request: CompareNamespaces,
) -> HandlerResult<Encoded<Comparison>> {
    let reader = ReadAccess::new(api, input);
    reader.require_configs(input, request.namespace.id())?;
    let namespaces = [request.namespace.id().to_owned(), request.with.trim().to_owned()];
    reader.require_configs(input, &namespaces[1])?;
    let (_, rows_max) = capped_page(&PageParams::first(request.page_size))?;
    let from = request.from.as_deref().map(|from| {
        let parts = from.split_once('/').map(|(group, name)| (group.to_owned(), name.to_owned()));
        parts.ok_or_else(|| {
            CallError::invalid(format!(
                "invalid cursor 'from': expected the 'next' value of a previous response, got \
                 {from}"
            ))
        })
    });
    let from = from.transpose()?;
    check_ready(&api.tables)?;
    let group = request.group_name.as_deref().map(|group| group.trim().to_owned());
    let _searching = api.searches.acquire()?;
    let comparison =
        NamespaceComparison { tables: api.tables.clone(), reader, namespaces, group, rows_max };
    let result = jobs::run("search", move || comparison.compare_page(from)).await??;
    Ok(Encoded::buffered(result))
}

struct NameCursor<'a> {
    scan: NameIter<'a>,
    remaining: usize,
    current: Option<ConfigKey>,
}

impl NameCursor<'_> {
    fn advance(&mut self) {
        self.current = match self.remaining {
            0 => None,
            _ => self.scan.next_name().map(|name| name.key()),
        };
        self.remaining = self.remaining.saturating_sub(1);
    }
}

impl NamespaceComparison {
    fn open_cursor<'n>(
        &self,
        names: &'n NameIndex,
        at: usize,
        from: Option<&(String, String)>,
    ) -> NameCursor<'n> {
        let namespace = &self.namespaces[at];
        let all = match &self.group {
            Some(group) => names.group_range(namespace, group),
            None => names.namespace_range(namespace),
        };
        let locate = |(group, name): &(String, String)| names.data_id_range(namespace, group, name);
        let start = from.map_or(all.start, |from| locate(from).start.clamp(all.start, all.end));
        let mut side =
            NameCursor { scan: names.scan(start), remaining: all.end - start, current: None };
        side.advance();
        side
    }

    fn compare_page(&self, from: Option<(String, String)>) -> Result<Json<Comparison>, CallError> {
        let names = self.tables.config_names();
        let [mut left, mut right] = [0, 1].map(|at| self.open_cursor(&names, at, from.as_ref()));
        let (mut rows, mut same, mut next) = (Vec::new(), 0, None);
        for compared in 0.. {
            let (order, key) = match (&left.current, &right.current) {
                (None, None) => break,
                (Some(left), Some(right)) => {
                    let order = group_and_data_id(left).cmp(&group_and_data_id(right));
                    (order, if order == Ordering::Greater { right } else { left })
                }
                (Some(left), None) => (Ordering::Less, left),
                (None, Some(right)) => (Ordering::Greater, right),
            };
            // The cursor reveals a config name, so stop only at a config that the user may read.
            let is_full = compared >= COMPARED_MAX || rows.len() == self.rows_max;
            if is_full && self.reader.may_read_config(key) {
                next = Some(<[&str; 2]>::from(group_and_data_id(key)).join("/"));
                break;
            }
            match self.compare_config(group_and_data_id(key))? {
                Compared::Hidden => {}
                Compared::Same => same += 1,
                Compared::Different(row) => rows.push(*row),
            }
            if order != Ordering::Greater {
                left.advance();
            }
            if order != Ordering::Less {
                right.advance();
            }
        }
        Ok(Json::new(&Comparison { items: rows, same, next }))
    }

    /// Compares one config in both namespaces.
    fn compare_config(&self, (group, data_id): (&str, &str)) -> Result<Compared, CallError> {
        let [left, right] = [0, 1].map(|at| {
            ConfigKey::new(ConfigName { data_id, group, namespace: &self.namespaces[at] })
        });
        let (Ok(left), Ok(right)) = (left, right) else {
            return Ok(Compared::Hidden);
        };
        let may_read = |key: &ConfigKey| {
            let name = key.name();
            self.reader.may_read(ResourceKind::Config, [name.namespace, group, data_id])
        };
        if !may_read(&left) || !may_read(&right) {
            return Ok(Compared::Hidden);
        }
        let [left, right] = [left, right].map(|key| self.tables.get(key.name()));
        if [&left, &right].into_iter().flatten().any(|entry| !entry.class().is_user()) {
            return Ok(Compared::Hidden);
        }
        let [left, right] = [&left, &right].map(|entry| formal_version(entry.as_deref()));
        if has_same_content(data_id, left, right)? {
            return Ok(Compared::Same);
        }

        Ok(Compared::Different(Box::new(ConfigDifference {
            group_name: group.to_owned(),
            data_id: data_id.to_owned(),
            here: left.map(summarize),
            there: right.map(summarize),
        })))
    }
}

fn group_and_data_id(key: &ConfigKey) -> (&str, &str) {
    let name = key.name();
    (name.group, name.data_id)
}

fn formal_version(entry: Option<&Entry>) -> Option<&Variant> {
    entry?.formal.as_ref()
}

/// Compares two contents. Encrypted ones are decrypted first, because each has its own key.
fn has_same_content(
    data_id: &str,
    left: Option<&Variant>,
    right: Option<&Variant>,
) -> Result<bool, CallError> {
    let (Some(left), Some(right)) = (left, right) else {
        return Ok(left.is_none() == right.is_none());
    };
    let is_encrypted = |variant: &Variant| !variant.details().encrypted_data_key.is_empty();
    let plaintext = |variant| encryption::try_plaintext(data_id, variant);
    Ok(left.details().config_type == right.details().config_type
        && (left.md5 == right.md5 || is_encrypted(left) && plaintext(left)? == plaintext(right)?))
}

fn summarize(formal: &Variant) -> ComparedConfig {
    let details = formal.details();
    ComparedConfig {
        md5: formal.md5.to_hex(),
        r#type: details.config_type.to_string(),
        modify_time: formal.modified_ms,
        src_user: details.source_user.to_string(),
    }
}
