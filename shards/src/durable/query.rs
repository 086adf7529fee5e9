//! Queries of the replicated state for data that the shared tables do not contain: history,
//! namespaces, quotas. Handled on the Raft core, which reads history rows from disk.

use crate::auth::resource::for_config;
use crate::auth::{Action, Subject};
use crate::codec::DecodeError;
use crate::config::class::{ConfigClass, is_encoded_group, is_internal_group};
use crate::config::details::PackedDetails;
use crate::config::entry::{Entry, Variant};
use crate::config::gray::{Rule, RuleKind};
use crate::config::md5::Md5;
use crate::durable::baseline::SourceState;
use crate::durable::capacity::Capacity;
use crate::durable::command::Scope;
use crate::durable::history::since::{Lookback, PastConfig, PastQuery, WrittenConfigs};
use crate::durable::history::{ContentLocation, Operation};
use crate::durable::namespace::Namespace;
use crate::durable::record;
use crate::durable::state::ReplicatedState;
use crate::key::{ConfigKey, PUBLIC};
use bytes::Bytes;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StateQuery {
    /// A page of a config's history rows, newest first, without the config contents.
    Page {
        key: ConfigKey,
        number: usize,
        size: usize,
    },
    /// The newest history rows of a namespace, newest first, without the config contents.
    Recent {
        namespace: Box<str>,
        /// If true, returns only the last history row of each deleted config.
        deleted: bool,
        /// Restricts the query to history rows whose number is below this one.
        before: u64,
        size: usize,
        /// Skips the rows that this user may not read. An external database does not.
        reader: Option<Box<Subject>>,
    },
    /// The history row with this number, if it belongs to this config.
    Row {
        key: ConfigKey,
        number: u64,
    },
    /// The newest history row with config ID `id`, or else the newest row numbered below `id`.
    Previous {
        key: ConfigKey,
        id: u64,
    },
    /// The configs of a namespace whose history has a row after a time. `from` is 0, or the `next`
    /// of the previous reply. Only the embedded store supports it.
    WrittenSince {
        namespace: Box<str>,
        lookback: Lookback,
        from: u32,
    },
    /// The state of a config at an earlier time. Only the embedded store supports it.
    Past(Box<PastQuery>),
    Namespaces,
    Baselines {
        namespace: Box<str>,
    },
    /// A read barrier: responds once the tables contain every write committed before the query.
    ReadIndex,
    /// Like [`StateQuery::ReadIndex`] for configs, which may be in an external database. Only the
    /// listed configs have to be current; `None` stands for all.
    SyncConfigs(Option<Vec<ConfigKey>>),
    Capacity {
        scope: Scope,
        id: Box<str>,
    },
}

impl StateQuery {
    /// Returns an empty history reply if the query is about a config that only the AI registry
    /// writes. Such configs have no history, although an older release or an external database may
    /// have stored rows for them.
    pub fn empty_reply_if_internal(&self) -> Option<StateReply> {
        let (key, reply) = match self {
            Self::Page { key, .. } => (key, StateReply::Page { total: 0, rows: Vec::new() }),
            Self::Row { key, .. } | Self::Previous { key, .. } => (key, StateReply::Row(None)),
            _ => return None,
        };
        let group = key.name().group;
        (is_internal_group(group) || is_encoded_group(group.as_bytes())).then_some(reply)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum StateReply {
    Page {
        total: usize,
        rows: Vec<HistoryRow>,
    },
    Recent {
        rows: Vec<HistoryRow>,
        rest: OlderRows,
    },
    Row(Option<Box<HistoryRow>>),
    Written(WrittenConfigs),
    Past(Box<PastConfig>),
    /// All namespaces by ID, `public` first, each with its number of formal (non-gray) configs.
    Namespaces(Vec<(Box<str>, Namespace, usize)>),
    Capacity(Option<Capacity>),
    /// `None` with an external database, whose schema cannot store baselines.
    Baselines(Option<SourceState>),
    /// The response to [`StateQuery::ReadIndex`] and [`StateQuery::SyncConfigs`].
    UpToDate,
    /// The memory budget is too low to load the row's content.
    NoMemory,
    Failed(String),
}

/// Whether rows exist that are older than those in a [`StateReply::Recent`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum OlderRows {
    #[default]
    None,
    /// Older rows may exist; the next search starts below this row number.
    Before(u64),
    /// An external database may have older history rows, but it is not searched.
    Unsearched,
}

#[derive(Debug, Clone, PartialEq)]
pub struct HistoryRow {
    pub number: u64,
    pub operation: Operation,
    /// The time of the change, in Unix milliseconds.
    pub at_ms: u64,
    pub key: ConfigKey,
    pub source_user: Box<str>,
    pub source_ip: Box<str>,
    pub comment: Box<str>,
    pub gray: Option<GrayRuleInfo>,
    pub id: u64,
    pub md5: Md5,
    /// When the stored version was written. An external database only has the time of the row.
    pub modified_ms: u64,
    pub details: PackedDetails,
    /// Where the row's content is stored: the new content for an insert, otherwise the old one.
    pub location: ContentLocation,
    pub content: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrayRuleInfo {
    pub name: Box<str>,
    pub kind: RuleKind,
    pub expression: Box<str>,
    pub priority: i32,
}

impl HistoryRow {
    /// How many copies of a history row's content are needed to decrypt and encode it. The row is
    /// loaded only if all of them fit in the memory budget.
    pub const CONTENT_COPIES: usize = 4;

    pub fn class(&self) -> ConfigClass {
        ConfigClass::new(self.key.name().group, self.key.name().data_id, self.details.unpack().tags)
    }

    pub fn key(number: u64) -> Bytes {
        record::history_key(number)
    }

    /// Decodes a history record. `with_content` also returns the content if it is stored inline.
    pub fn read(number: u64, value: &[u8], with_content: bool) -> Result<Self, DecodeError> {
        let (row, location, _) = record::read_history(value)?;
        let gray = |(name, rule): (&str, Rule<'_>)| GrayRuleInfo {
            name: name.into(),
            kind: rule.kind,
            expression: rule.expression.into(),
            priority: rule.priority,
        };
        Ok(Self {
            number,
            operation: row.operation,
            at_ms: row.at_ms,
            key: ConfigKey::from_valid(row.name),
            source_user: row.source_user.into(),
            source_ip: row.source_ip.into(),
            comment: row.comment.into(),
            gray: row.gray.map(gray),
            id: row.draft.id,
            md5: row.draft.md5,
            modified_ms: row.draft.modified_ms,
            details: PackedDetails::new(&row.draft.details),
            location,
            content: (with_content && location == ContentLocation::Inline)
                .then(|| row.draft.content.to_owned()),
        })
    }

    /// Decodes the separately stored content of a row, from a `Table::HistoryRow` record.
    pub fn read_content(value: &[u8]) -> Result<String, DecodeError> {
        record::read_content(value).map(str::to_owned)
    }

    /// Whether this row and a newer one describe the same variant (formal or gray) of a config.
    pub fn is_same_variant(&self, newer: &HistoryRow) -> bool {
        let name = |row: &Self| row.gray.as_ref().map(|gray| gray.name.clone());
        name(self) == name(newer)
    }

    pub fn matching_variant<'a>(&self, entry: &'a Entry) -> Option<&'a Variant> {
        let variant = match &self.gray {
            None => entry.formal.as_ref(),
            Some(gray) => entry.gray(&gray.name).map(|gray| &gray.variant),
        };
        // A different md5 means that a history row between this one and the config was lost.
        variant.filter(|variant| variant.md5 == self.md5)
    }
}

impl GrayRuleInfo {
    pub const fn rule_version(&self) -> &'static str {
        self.kind.version()
    }
}

#[derive(Debug, Default, PartialEq)]
pub struct RowsToRead {
    pub total: usize,
    /// History rows to read, newest first; for [`StateQuery::Row`], down to the requested row.
    /// For [`StateQuery::Past`], oldest first.
    pub numbers: Vec<u64>,
    pub entry: Option<Arc<Entry>>,
    /// Whether older history rows exist. Only used for [`StateQuery::Recent`].
    pub rest: OlderRows,
    /// Whether a deletion just before the config's oldest row may have left the history. Only used
    /// for [`StateQuery::Past`].
    pub may_lack_deletion: bool,
}

#[derive(Debug, PartialEq)]
pub enum Lookup {
    StateReply(StateReply),
    Rows(RowsToRead),
}

impl ReplicatedState {
    /// Evaluates a query as far as possible from memory. Takes a few microseconds.
    pub fn lookup(&self, query: &StateQuery) -> Lookup {
        let newest_first = |key: &ConfigKey| {
            let mut numbers = self.history().row_numbers(key);
            numbers.reverse();
            numbers
        };
        match query {
            StateQuery::Page { key, number, size } => {
                let numbers = newest_first(key);
                let total = numbers.len();
                let from = number.saturating_sub(1).saturating_mul(*size);
                let numbers = numbers.into_iter().skip(from).take(*size).collect();
                Lookup::Rows(RowsToRead { total, numbers, ..RowsToRead::default() })
            }
            StateQuery::Recent { namespace, deleted, before, size, reader } => {
                let is_deleted = |key: &ConfigKey| {
                    self.kinds.configs.entries.get(key.name()).is_none_or(|e| e.formal.is_none())
                };
                let identities = self.tables().identities().load();
                let granted = reader.as_ref().map(|reader| identities.permissions_of(reader));
                let is_readable = |key: &ConfigKey| {
                    let resource = for_config(key);
                    granted.as_ref().is_none_or(|it| it.authorize(Action::Read, &resource).is_ok())
                };

                let filter = |key: &_, is_newest| {
                    (!deleted || is_newest && is_deleted(key)) && is_readable(key)
                };
                let (numbers, next) =
                    self.history().recent_rows(namespace, (*before, *size), filter);
                let rest = next.map_or(OlderRows::None, OlderRows::Before);
                Lookup::Rows(RowsToRead {
                    total: numbers.len(),
                    numbers,
                    rest,
                    ..Default::default()
                })
            }
            StateQuery::Row { key, number } => {
                let mut numbers = newest_first(key);
                let at = numbers.iter().position(|other| other == number);
                numbers.truncate(at.map_or(0, |at| at + 1));
                self.rows_to_read(key, numbers)
            }
            StateQuery::Previous { key, .. } => self.rows_to_read(key, newest_first(key)),
            StateQuery::WrittenSince { namespace, lookback, from } => {
                let written = self.history().written_since(namespace, *lookback, *from);
                Lookup::StateReply(StateReply::Written(written))
            }
            StateQuery::Past(query) => {
                let entry = self.kinds.configs.entries.get(query.key.name()).cloned();
                Lookup::Rows(self.history().rows_since(query, entry))
            }
            // The replica has already waited to catch up before it passes these queries on.
            StateQuery::ReadIndex | StateQuery::SyncConfigs(_) => {
                Lookup::StateReply(StateReply::UpToDate)
            }
            StateQuery::Namespaces => {
                Lookup::StateReply(StateReply::Namespaces(self.all_namespaces()))
            }
            StateQuery::Baselines { namespace } => {
                let baselines = self.kinds.configs.baselines.in_namespace(namespace);
                let applies = self.kinds.configs.applies.in_namespace(namespace);
                Lookup::StateReply(StateReply::Baselines(Some(SourceState { baselines, applies })))
            }
            StateQuery::Capacity { scope, id } => {
                Lookup::StateReply(StateReply::Capacity(self.capacities().get(*scope, id).copied()))
            }
        }
    }

    fn rows_to_read(&self, key: &ConfigKey, numbers: Vec<u64>) -> Lookup {
        let entry = self.kinds.configs.entries.get(key.name()).cloned();
        Lookup::Rows(RowsToRead { total: numbers.len(), numbers, entry, ..RowsToRead::default() })
    }

    fn all_namespaces(&self) -> Vec<(Box<str>, Namespace, usize)> {
        let public = Namespace {
            name: PUBLIC.into(),
            description: "Default Namespace".into(),
            created_ms: 0,
            modified_ms: 0,
        };
        let mut all = vec![(Box::from(PUBLIC), public, self.config_count(PUBLIC))];
        all.extend(
            self.namespaces()
                .iter()
                .map(|(id, namespace)| (Box::from(id), namespace.clone(), self.config_count(id))),
        );
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::rules::ConfigSettings;
    use crate::durable::command::{Command, NamespaceDraft};
    use crate::durable::{Record, Table};
    use crate::home::config::fixture::ConfigFixture;
    use crate::key::ConfigName;
    use crate::settings::Settings;
    use crate::time::Now;
    use crate::validate::config::{Caller, publish};
    use nacre_proto::request::{Kind, Request};

    fn key() -> ConfigKey {
        ConfigKey::from_valid(ConfigName { data_id: "a", group: "g", namespace: "public" })
    }

    fn lookup_row_numbers(state: &ReplicatedState, query: &StateQuery) -> (usize, Vec<u64>) {
        match state.lookup(query) {
            Lookup::Rows(RowsToRead { total, numbers, .. }) => (total, numbers),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn pages_are_newest_first_and_rows_belong_to_their_config() {
        let mut fixture = ConfigFixture::new(Settings::default());
        for content in ["one", "two", "three"] {
            fixture.publish("a", content);
        }
        fixture.publish("b", "other");
        let state = &fixture.state;
        let page = |number, size| {
            lookup_row_numbers(state, &StateQuery::Page { key: key(), number, size })
        };
        assert_eq!(page(1, 2), (3, vec![3, 2]));
        assert_eq!(page(2, 2), (3, vec![1]));
        assert_eq!(page(0, 100), (3, vec![3, 2, 1]));
        assert_eq!(page(usize::MAX, usize::MAX), (3, vec![]));
        let row = |number| lookup_row_numbers(state, &StateQuery::Row { key: key(), number }).1;
        assert_eq!((row(2), row(4)), (vec![3, 2], vec![]), "4 belongs to another config");
    }

    #[test]
    fn recent_changes_are_filtered_by_namespace() {
        let mut fixture = ConfigFixture::new(Settings::default());
        for (name, content) in [("a", "1"), ("b", "1"), ("a", "2")] {
            fixture.publish(name, content);
        }
        let recent = |namespace: &str, size| {
            let namespace = namespace.into();
            lookup_row_numbers(
                &fixture.state,
                &StateQuery::Recent {
                    namespace,
                    deleted: false,
                    before: u64::MAX,
                    size,
                    reader: None,
                },
            )
            .1
        };
        assert_eq!((recent("public", 2), recent("public", 9)), (vec![3, 2], vec![3, 2, 1]));
        assert!(recent("other", 9).is_empty());
    }

    #[test]
    fn recent_changes_query_resumes_from_its_cursor() {
        let mut fixture = ConfigFixture::new(Settings::default());
        for name in ["a", "b", "c"] {
            fixture.publish(name, "1");
        }
        let history = fixture.state.history();
        let recent = |before| history.recent_rows("public", (before, 2), |_, _| true);
        assert_eq!((recent(u64::MAX), recent(2)), ((vec![3, 2], Some(2)), (vec![1], None)));
    }

    #[test]
    fn deleted_configs_are_found_by_their_last_row() {
        let mut fixture = ConfigFixture::new(Settings::default());
        let deleted = |fixture: &ConfigFixture, size| {
            let namespace = "public".into();
            lookup_row_numbers(
                &fixture.state,
                &StateQuery::Recent {
                    namespace,
                    deleted: true,
                    before: u64::MAX,
                    size,
                    reader: None,
                },
            )
            .1
        };
        for name in ["a", "b", "c"] {
            fixture.publish(name, "1");
        }
        assert!(deleted(&fixture, 9).is_empty());
        for name in ["a", "b", "c"] {
            fixture.remove(name);
        }
        fixture.publish("b", "2");
        assert_eq!((deleted(&fixture, 9), deleted(&fixture, 1)), (vec![6, 4], vec![6]));
    }

    #[test]
    fn history_record_decodes_to_row() {
        let mut state = ReplicatedState::new(Arc::default());
        let mut records: Vec<Record> = Vec::new();
        for (content, members) in [("one", r#""type":"yaml""#), ("two", r#""betaIps":"::1""#)] {
            let json = format!(
                r#"{{"dataId":"a","group":"g","content":"{content}","additionMap":{{{members}}}}}"#
            );
            let request = Request::parse(Kind::ConfigPublish, json.as_bytes()).unwrap().unwrap();
            let Request::ConfigPublish(request) = request else { panic!("{request:?}") };
            let now = Now { tick_ms: 1, unix_ms: 7 };
            let caller = Caller { client_ip: "::2", user: "me", now };
            let tables = crate::config::table::Tables::default();
            let command =
                publish(&request, None, &tables, &ConfigSettings::default(), caller).unwrap();
            state.apply(1, &command, &mut records);
        }
        let rows: Vec<HistoryRow> = records
            .iter()
            .filter(|record| record.table == Table::History)
            .zip(1..)
            .map(|(record, number)| {
                assert_eq!(record.key, HistoryRow::key(number));
                HistoryRow::read(number, record.value.as_deref().unwrap(), true).unwrap()
            })
            .collect();
        let [plain, gray] = &rows[..] else { panic!("{rows:?}") };
        assert_eq!((plain.operation, plain.at_ms, &plain.key), (Operation::Insert, 7, &key()));
        assert_eq!((&*plain.source_user, &*plain.source_ip), ("me", "::2"));
        assert_eq!((plain.details.unpack().config_type, &plain.content), ("yaml", &None));
        let rule = gray.gray.as_ref().unwrap();
        assert_eq!((&*rule.name, rule.kind, &*rule.expression), ("beta", RuleKind::Beta, "::1"));
        assert_eq!((gray.content.as_deref(), plain.gray.is_none()), (None, true));
        assert_eq!((plain.location, plain.is_same_variant(gray)), (ContentLocation::After, false));
        let entry = state.kinds.configs.entries.get(key().name()).unwrap();
        assert_eq!(plain.matching_variant(entry).map(Variant::content).as_deref(), Some("one"));
        assert_eq!(gray.matching_variant(entry).map(Variant::content).as_deref(), Some("two"));
        assert!(
            HistoryRow::read(1, b"\x01", true).is_err()
                && HistoryRow::read_content(b"\x02x").is_err()
        );
    }

    #[test]
    fn namespace_and_capacity_queries_return_counts_and_quotas() {
        let mut state = ReplicatedState::new(Arc::default());
        let draft = NamespaceDraft { at_ms: 7, id: "dev", name: "n", description: "" };
        state.apply(1, &Command::CreateNamespace(draft).encode(), &mut Vec::new());
        let Lookup::StateReply(StateReply::Namespaces(all)) = state.lookup(&StateQuery::Namespaces)
        else {
            panic!("expected a list of namespaces")
        };
        let summary: Vec<_> =
            all.iter().map(|(id, namespace, count)| (&**id, &*namespace.name, *count)).collect();
        assert_eq!(summary, [("public", "public", 0), ("dev", "n", 0)]);
        let query = StateQuery::Capacity { scope: Scope::Group, id: "g".into() };
        assert_eq!(state.lookup(&query), Lookup::StateReply(StateReply::Capacity(None)));
    }
}
