use super::*;
use crate::budget::Budget;
use crate::config::details::Details;
use crate::config::gray::{Labels, Rule, RuleKind};
use crate::config::md5::Md5;
use crate::config::rules::{DefaultQuotas, Limits};
use crate::durable::answer::CommandRejection;
use crate::durable::command::*;
use crate::durable::history::{ContentLocation, Operation};
use crate::durable::query::HistoryRow;
use crate::durable::test_disk::{self, Disk};
use crate::key::ConfigName;
use crate::naming::fuzzy::NameChange;
use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;

const LIMITS: Limits =
    Limits { grays_max: 2, history_entries_max: 1_000, history_bytes_max: 1 << 30, quotas: None };

struct Fixture {
    state: ReplicatedState,
    disk: Disk,
    now_ms: u64,
}

impl Fixture {
    fn new() -> Self {
        let mut state = ReplicatedState::new(Arc::default());
        assert_eq!(*state.finish_loading(), []);
        state.tables().set_ready();
        Self { state, disk: Disk::new(), now_ms: 1_000 }
    }

    fn apply(&mut self, command: Command<'_>) -> CommandReply {
        self.apply_bytes(&command.encode())
    }

    fn apply_bytes(&mut self, command: &[u8]) -> CommandReply {
        let mut records = Vec::new();
        let reply = self.state.apply(1, command, &mut records);
        test_disk::store(&mut self.disk, records);
        reply
    }

    fn build_publish<'a>(&mut self, data_id: &'a str, content: &'a str) -> Publish<'a> {
        self.now_ms += 1;
        let details = Details { config_type: "text", ..Details::default() };
        Publish { details, ..Publish::new(self.now_ms, LIMITS, name(data_id), content) }
    }

    fn publish_config(&mut self, data_id: &str, content: &str) -> CommandReply {
        let draft = self.build_publish(data_id, content);
        self.apply(Command::Publish(draft))
    }

    fn publish_tag(&mut self, data_id: &str, tag: &str, content: &str) -> CommandReply {
        let gray_name = format!("tag_{tag}");
        let rule = Rule { kind: RuleKind::Tag, expression: tag, priority: 1 };
        let draft = self.build_publish(data_id, content);
        let gray = Some(GrayDraft { name: &gray_name, rule });
        self.apply(Command::Publish(Publish { gray, ..draft }))
    }

    fn remove(&mut self, data_id: &str, gray: &str) -> CommandReply {
        self.now_ms += 1;
        self.apply(Command::Remove(Remove {
            at_ms: self.now_ms,
            limits: LIMITS,
            name: name(data_id),
            gray,
            source_user: "u",
            source_ip: "i",
        }))
    }

    fn content(&self, data_id: &str) -> Option<String> {
        let entry = self.state.tables().get(name(data_id))?;
        entry.formal.as_ref().map(|formal| formal.content().into_owned())
    }

    fn content_for_tag(&self, data_id: &str, tag: &str) -> Option<String> {
        let entry = self.state.tables().get(name(data_id))?;
        let gray = entry.match_gray(Labels::new("", Some(tag)))?;
        Some(gray.variant.content().into_owned())
    }

    /// History rows on disk, oldest first: operation, content, id of the config.
    fn history_rows(&self) -> Vec<(Operation, String, u64)> {
        let history = self.disk.iter().filter(|((table, _), _)| *table == Table::History);
        let row = |((_, key), value): (&(Table, Bytes), &Bytes)| {
            let number = record::read_history_key(key).unwrap();
            let entry = HistoryRow::read(number, value, true).unwrap();
            (entry.operation, self.history_content(&entry), entry.id)
        };
        history.map(row).collect()
    }

    fn history_content(&self, target: &HistoryRow) -> String {
        match target.location {
            ContentLocation::Inline => target.content.clone().unwrap(),
            ContentLocation::Separate => {
                let value = &self.disk[&(Table::HistoryRow, HistoryRow::key(target.number))];
                HistoryRow::read_content(value).unwrap()
            }
            ContentLocation::After => {
                let all = self.disk.iter().filter(|((table, _), _)| *table == Table::History);
                let rows = all.map(|((_, key), value)| {
                    HistoryRow::read(record::read_history_key(key).unwrap(), value, true).unwrap()
                });
                let newer = |row: &HistoryRow| row.number > target.number && row.key == target.key;
                let next = rows.filter(newer).find(|row| target.is_same_variant(row));
                match next {
                    Some(next) => {
                        assert_eq!(
                            (next.md5, next.location),
                            (target.md5, ContentLocation::Separate)
                        );
                        self.history_content(&next)
                    }
                    None => {
                        let entry =
                            self.state.kinds.configs.entries.get(target.key.name()).unwrap();
                        target.matching_variant(entry).unwrap().content().into_owned()
                    }
                }
            }
        }
    }
}

fn name(data_id: &str) -> ConfigName<'_> {
    ConfigName { data_id, group: "g", namespace: "public" }
}

fn summarize(changes: &[ConfigChange]) -> Vec<(&str, bool, Option<NameChange>)> {
    let change = |change: &ConfigChange| (change.notifies, change.presence);
    changes.iter().map(|it| (it.key.name().data_id, change(it).0, change(it).1)).collect()
}

fn expect_rejection(reply: CommandReply) -> (Code, String) {
    match reply {
        CommandReply::Rejected(CommandRejection { code, text }) => (code, text.into_owned()),
        done => panic!("{done:?}"),
    }
}

#[test]
fn applied_batch_becomes_visible_atomically_with_one_change_per_config() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.publish_config("a", "1"), CommandReply::Done { revision: 1 });
    fixture.publish_config("a", "2");
    fixture.publish_config("b", "1");
    fixture.publish_config("c", "1");
    fixture.remove("c", "");
    assert_eq!(fixture.content("a"), None, "nothing is visible before publishing");
    let changes = fixture.state.swap_tables();
    let added = Some(NameChange::Added);
    assert_eq!(summarize(&changes), [("a", true, added), ("b", true, added), ("c", true, None)]);
    assert_eq!((fixture.content("a").as_deref(), fixture.content("c")), (Some("2"), None));
    fixture.remove("a", "");
    assert_eq!(summarize(&fixture.state.swap_tables()), [("a", true, Some(NameChange::Deleted))]);
    assert_eq!(summarize(&fixture.state.swap_tables()), []);
    assert_eq!(fixture.state.tables().config_count(), 1);
}

/// `config.md` 9: changes to other fields are stored without notifying listeners.
#[test]
fn listeners_are_notified_only_of_content_changes() {
    let mut fixture = Fixture::new();
    fixture.publish_config("a", "1");
    fixture.state.swap_tables();
    let draft = fixture.build_publish("a", "1");
    let details = Details { config_type: "yaml", ..draft.details };
    fixture.apply(Command::Publish(Publish { details, ..draft }));
    assert_eq!(summarize(&fixture.state.swap_tables()), []);
    let entry = fixture.state.tables().get(name("a")).unwrap();
    let formal = entry.formal.as_ref().unwrap();
    assert_eq!(formal.details().config_type, "yaml");
    assert_eq!((formal.created_ms, formal.modified_ms), (1_001, 1_002));
    assert_eq!(fixture.history_rows().len(), 2, "there is a history row anyway");
    // Changing a gray release's rule notifies listeners, as a content change does.
    fixture.publish_tag("a", "t", "x");
    assert_eq!(summarize(&fixture.state.swap_tables()), [("a", true, None)]);
    fixture.publish_tag("a", "t", "x");
    assert_eq!(summarize(&fixture.state.swap_tables()), []);
    let draft = fixture.build_publish("a", "x");
    let rule = Rule { kind: RuleKind::Tag, expression: "other", priority: 1 };
    let gray = Some(GrayDraft { name: "tag_t", rule });
    fixture.apply(Command::Publish(Publish { gray, ..draft }));
    assert_eq!(summarize(&fixture.state.swap_tables()), [("a", true, None)]);
}

#[test]
fn cas_publish_with_stale_md5_is_rejected() {
    let mut fixture = Fixture::new();
    let hex = |content: &str| String::from_utf8(Md5::digest(content).hex_bytes().to_vec()).unwrap();
    let mut cas = |data_id: &str, md5: &str, content: &str| {
        let draft = fixture.build_publish(data_id, content);
        fixture.apply(Command::Publish(Publish { cas_md5: md5, ..draft }))
    };
    assert!(
        matches!(cas("a", &hex("never"), "1"), CommandReply::Done { .. }),
        "no config yet: inserts"
    );
    assert!(matches!(cas("a", &hex("1"), "2"), CommandReply::Done { .. }));
    let (code, text) = expect_rejection(cas("a", &hex("1"), "3"));
    assert_eq!(text, "Cas publish fail, server md5 may have changed.");
    assert_eq!(code, Code::ResourceConflict);
    assert!(matches!(cas("a", " ", "4"), CommandReply::Done { .. }), "a blank md5 is no condition");
    fixture.state.swap_tables();
    assert_eq!(fixture.content("a").as_deref(), Some("4"));
    fixture.publish_tag("a", "t", "g1");
    let rule = Rule { kind: RuleKind::Tag, expression: "t", priority: 1 };
    let gray = Some(GrayDraft { name: "tag_t", rule });
    let draft = fixture.build_publish("a", "g2");
    let stale = hex("4");
    let (_, text) = expect_rejection(fixture.apply(Command::Publish(Publish {
        gray,
        cas_md5: &stale,
        ..draft
    })));
    assert_eq!(text, "Cas publish gray config fail, server md5 may have changed.");
    let good = hex("g1");
    let done = fixture.apply(Command::Publish(Publish { gray, cas_md5: &good, ..draft }));
    assert!(matches!(done, CommandReply::Done { .. }));
}

#[test]
fn gray_releases_count_toward_usage_and_survive_removal_of_the_main_config() {
    let mut fixture = Fixture::new();
    fixture.publish_config("a", "formal");
    fixture.publish_tag("a", "x", "gx");
    fixture.publish_tag("a", "y", "gy");
    let (code, text) = expect_rejection(fixture.publish_tag("a", "z", "gz"));
    assert_eq!(text, "gray config version is over max count :2");
    assert_eq!(code, Code::GrayOverMaxVersion);
    assert!(
        matches!(fixture.publish_tag("a", "y", "gy2"), CommandReply::Done { .. }),
        "existing variants can be changed"
    );
    fixture.remove("a", "");
    assert_eq!(
        summarize(&fixture.state.swap_tables()),
        [("a", true, None)],
        "created and removed in one batch"
    );
    assert_eq!(fixture.content("a"), None);
    assert_eq!(fixture.content_for_tag("a", "y").as_deref(), Some("gy2"));
    // Remove a gray release by tag, one by name, and one that is already gone. All succeed.
    for gray in ["y", "tag_x", "x"] {
        assert!(matches!(fixture.remove("a", gray), CommandReply::Done { .. }));
    }
    fixture.state.swap_tables();
    assert_eq!(fixture.state.tables().get(name("a")), None);
    assert!(!fixture.disk.keys().any(|(table, _)| matches!(table, Table::Gray | Table::Config)));
}

#[test]
fn removing_absent_config_changes_nothing() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.remove("a", ""), CommandReply::Done { revision: 0 });
    assert_eq!(fixture.remove("a", "beta"), CommandReply::Done { revision: 0 });
    assert_eq!((summarize(&fixture.state.swap_tables()), fixture.disk.len()), (vec![], 0));
}

/// `config.md` 11: an insert row has the new content; update and delete rows have the old one.
#[test]
fn history_rows_record_inserted_or_replaced_content() {
    let mut fixture = Fixture::new();
    fixture.publish_config("a", "one\n");
    fixture.publish_config("a", "two");
    fixture.remove("a", "");
    fixture.publish_config("a", "three");
    fixture.publish_tag("a", "t", "gray");
    use Operation::{Delete, Insert, Update};
    let row = |operation, content: &str, id| (operation, content.to_owned(), id);
    assert_eq!(
        fixture.history_rows(),
        [
            row(Insert, "one\n", 0),
            row(Update, "one\n", 1),
            row(Delete, "two", 1),
            row(Insert, "three", 0),
            row(Insert, "gray", 0),
        ]
    );
    let delete_row = fixture.disk.iter().filter(|((table, _), _)| *table == Table::History).nth(2);
    let (row, ..) = record::read_history(delete_row.unwrap().1).unwrap();
    assert_eq!((row.source_user, row.source_ip, row.gray), ("u", "i", None));
}

#[test]
fn history_is_bounded_by_number_bytes_and_age() {
    let mut fixture = Fixture::new();
    let write = |fixture: &mut Fixture, entries_max, bytes_max| {
        let content = format!("{}", fixture.now_ms);
        let draft = fixture.build_publish("a", &content);
        let limits =
            Limits { history_entries_max: entries_max, history_bytes_max: bytes_max, ..LIMITS };
        fixture.apply(Command::Publish(Publish { limits, ..draft }));
    };
    (0..9).for_each(|_| write(&mut fixture, 5, u64::MAX));
    assert_eq!(fixture.history_rows().len(), 5);
    write(&mut fixture, 5, 1);
    assert_eq!(fixture.history_rows().len(), 1);
    (0..4).for_each(|_| write(&mut fixture, 5, u64::MAX));
    let before_ms = fixture.now_ms - 1;
    fixture.apply(Command::SweepHistory { before_ms });
    assert_eq!(fixture.history_rows().len(), 2);
    assert_eq!(fixture.state.history().len(), 2);
}

/// The quota checks run in the order given in `config.md` 12.
#[test]
fn capacity_is_enforced_when_quotas_are_set() {
    let mut fixture = Fixture::new();
    let quotas = DefaultQuotas { cluster: 4, namespace: 2, content_bytes: 10 };
    let mut publish = |namespace, data_id, content| {
        let draft = fixture.build_publish(data_id, content);
        let name = ConfigName { data_id, group: "g", namespace };
        let limits = Limits { quotas: Some(quotas), ..LIMITS };
        fixture.apply(Command::Publish(Publish { name, limits, ..draft }))
    };
    assert!(matches!(publish("public", "a", "1234567890"), CommandReply::Done { .. }));
    let (code, text) = expect_rejection(publish("public", "b", "12345678901"));
    assert_eq!(code, Code::ContentTooLarge);
    let location = "[group=g, namespaceId=public].";
    assert_eq!(text, format!("Configuration content size limit exceeded {location}"));
    assert_eq!(expect_rejection(publish("public", "a", "12345678901")).0, Code::ContentTooLarge);
    publish("public", "b", "1");
    let (code, text) = expect_rejection(publish("public", "c", "1"));
    assert_eq!(code, Code::TenantQuotaReached);
    assert_eq!(text, format!("Configuration limit exceeded {location}"));
    assert!(
        matches!(publish("public", "b", "2"), CommandReply::Done { .. }),
        "an update adds no config"
    );
    publish("dev", "a", "1");
    publish("dev", "b", "1");
    assert_eq!(expect_rejection(publish("new", "a", "12345678901")).0, Code::ClusterQuotaReached);
    // A quota of the namespace takes precedence over the settings.
    let sizes = CapacityLimits { quota: 3, content_bytes: 20, ..CapacityLimits::default() };
    let draft = CapacityDraft { at_ms: 9, scope: Scope::Namespace, id: "public", sizes };
    fixture.apply(Command::SetCapacity(draft));
    fixture.remove("a", "");
    let draft = fixture.build_publish("c", "12345678901");
    let limits = Limits { quotas: Some(quotas), ..LIMITS };
    let done = fixture.apply(Command::Publish(Publish { limits, ..draft }));
    assert!(matches!(done, CommandReply::Done { .. }), "{done:?}");
}

#[test]
fn namespaces_are_created_updated_and_deleted() {
    let mut fixture = Fixture::new();
    let draft = |id, name| NamespaceDraft { at_ms: 5, id, name, description: "d" };
    let create =
        |fixture: &mut Fixture, id| fixture.apply(Command::CreateNamespace(draft(id, "n")));
    assert!(matches!(create(&mut fixture, "dev"), CommandReply::Done { .. }));
    assert_eq!(expect_rejection(create(&mut fixture, "dev")).0, Code::NamespaceAlreadyExist);
    assert_eq!(expect_rejection(create(&mut fixture, "public")).0, Code::NamespaceAlreadyExist);
    let unknown = fixture.apply(Command::UpdateNamespace(draft("test", "n")));
    assert_eq!(expect_rejection(unknown).0, Code::NamespaceNotExist);
    fixture.apply(Command::UpdateNamespace(draft("dev", "Dev")));
    assert_eq!(&*fixture.state.namespaces().get("dev").unwrap().name, "Dev");
    assert_eq!(test_disk::reload(&fixture.disk).namespaces(), fixture.state.namespaces());
    for _ in 0..2 {
        let done = fixture.apply(Command::DeleteNamespace { id: "dev" });
        assert!(matches!(done, CommandReply::Done { .. }));
    }
    assert!(fixture.state.namespaces().is_empty());
}

#[test]
fn malformed_command_is_rejected_and_changes_nothing() {
    let mut fixture = Fixture::new();
    fixture.publish_config("a", "1");
    let disk = fixture.disk.clone();
    for bytes in [&b""[..], b"\x01", b"\x02\x01", b"\x01\xff", b"\x01\x01garbage"] {
        assert_eq!(expect_rejection(fixture.apply_bytes(bytes)).0, Code::ServerError);
    }
    assert_eq!((fixture.disk, fixture.state.revision()), (disk, 1));
}

#[test]
fn invalid_record_errors_name_table_and_reason() {
    let mut state = ReplicatedState::new(Arc::default());
    let mut load = |table, key: &'static [u8], value: &'static [u8]| {
        let (key, value) = (Bytes::from_static(key), Some(Bytes::from_static(value)));
        state.load(Record { table, key, value }).unwrap_err().to_string()
    };
    assert_eq!(load(Table::Config, b"", b""), "a record of Config: truncated data");
    assert_eq!(
        load(Table::Config, b"\x01a\x01g\x01n", b"\x07"),
        "a record of Config: unsupported record version"
    );
    assert_eq!(
        load(Table::History, b"x", b""),
        "a record of History: a history key that is not a number"
    );
    assert_eq!(load(Table::Global, b"x", b""), "a record of Global: unknown global record");
    assert_eq!(load(Table::Instance, b"", b""), "a record of Instance: truncated data");
    assert_eq!(
        load(Table::Metadata, b"\x07\0\0\0", b"\x01\0"),
        "a record of Metadata: unknown metadata record type"
    );
}

#[test]
fn readers_see_the_old_state_until_a_snapshot_load_or_reopen_completes() {
    let mut fixture = Fixture::new();
    fixture.publish_config("a", "1");
    fixture.publish_config("b", "1");
    fixture.state.swap_tables();
    let old = std::mem::take(&mut fixture.disk);
    let mut other = Fixture::new();
    other.publish_config("b", "2");
    other.publish_config("c", "1");
    fixture.state.clear();
    assert_eq!(fixture.content("a").as_deref(), Some("1"));
    test_disk::load_into(&mut fixture.state, &other.disk);
    assert_eq!(fixture.content("a").as_deref(), Some("1"));
    let changes = fixture.state.finish_loading();
    assert_eq!(
        summarize(&changes),
        [
            ("a", true, Some(NameChange::Deleted)),
            ("b", true, None),
            ("c", true, Some(NameChange::Added)),
        ]
    );
    assert_eq!((fixture.content("a"), fixture.content("b").as_deref()), (None, Some("2")));
    assert!(!old.is_empty());
}

#[test]
fn snapshot_load_under_a_memory_limit_frees_before_it_allocates() {
    let budget = Budget::new(1_000, || 0, Default::default());
    let mut fixture = Fixture::new();
    assert!(!fixture.state.next_preload_pass(), "an unlimited node loads in one step");
    fixture.state = ReplicatedState::new(Arc::new(Tables::new(Arc::new(budget))));
    fixture.state.tables().set_ready();
    let mut other = Fixture::new();
    for (data_id, old, new) in [("deleted", "1", ""), ("grows", "1", "22"), ("shrinks", "11", "2")]
    {
        fixture.publish_config(data_id, old);
        if !new.is_empty() {
            other.publish_config(data_id, new);
        }
    }
    fixture.publish_tag("grows", "promoted", "22");
    other.publish_config("new", "2");
    fixture.state.swap_tables();
    let records = || {
        let disk = other.disk.clone().into_iter();
        disk.map(|((table, key), value)| Record { table, key, value: Some(value) })
    };
    let visible = |fixture: &Fixture| {
        let contents =
            ["deleted", "grows", "shrinks", "new"].map(|data_id| fixture.content(data_id));
        let has_gray = !fixture.state.tables().get(name("grows")).unwrap().grays.is_empty();
        (contents.map(Option::unwrap_or_default).join("|"), has_gray)
    };
    assert!(fixture.state.next_preload_pass());
    records().for_each(|record| fixture.state.preload_record(&record).unwrap());
    assert!(fixture.state.next_preload_pass());
    assert_eq!(visible(&fixture), ("|1|2|".into(), true));
    records().for_each(|record| fixture.state.preload_record(&record).unwrap());
    assert!(!fixture.state.next_preload_pass());
    assert_eq!(visible(&fixture), ("|22|2|".into(), false));
    fixture.state.clear();
    records().for_each(|record| fixture.state.load(record).unwrap());
    assert_eq!(
        summarize(&fixture.state.finish_loading()),
        [
            ("deleted", true, Some(NameChange::Deleted)),
            ("grows", true, None),
            ("new", true, Some(NameChange::Added)),
            ("shrinks", true, None),
        ]
    );
    assert_eq!(visible(&fixture), ("|22|2|2".into(), false));
}

#[derive(Debug, Clone)]
enum Action {
    Publish(u8, String, bool),
    Tag(u8, u8, String),
    Remove(u8),
    RemoveTag(u8, u8),
    Namespace(u8, bool),
    Sweep(u64),
    PublishState,
    Garbage(Vec<u8>),
}

fn arb_action() -> impl Strategy<Value = Action> {
    let content = || "[a-z\n\"é]{1,20}";
    prop_oneof![
        6 => (0u8..5, content(), any::<bool>())
            .prop_map(|(at, text, cas)| Action::Publish(at, text, cas)),
        3 => (0u8..5, 0u8..4, content()).prop_map(|(at, tag, text)| Action::Tag(at, tag, text)),
        2 => (0u8..5).prop_map(Action::Remove),
        1 => (0u8..5, 0u8..4).prop_map(|(at, tag)| Action::RemoveTag(at, tag)),
        1 => (0u8..3, any::<bool>()).prop_map(|(at, exists)| Action::Namespace(at, exists)),
        1 => (0u64..50).prop_map(Action::Sweep),
        2 => Just(Action::PublishState),
        1 => vec(any::<u8>(), 0..40).prop_map(Action::Garbage),
    ]
}

fn run_action(fixture: &mut Fixture, action: &Action) -> Option<CommandReply> {
    let data_id = |at: &u8| format!("c{at}");
    Some(match action {
        Action::Publish(at, content, cas) => {
            let data_id = data_id(at);
            let draft = fixture.build_publish(&data_id, content);
            let cas_md5 = if *cas { "00000000000000000000000000000000" } else { "" };
            let limits = Limits { history_entries_max: 3, history_bytes_max: 900, ..LIMITS };
            fixture.apply(Command::Publish(Publish { cas_md5, limits, ..draft }))
        }
        Action::Tag(at, tag, content) => {
            fixture.publish_tag(&data_id(at), &format!("t{tag}"), content)
        }
        Action::Remove(at) => fixture.remove(&data_id(at), ""),
        Action::RemoveTag(at, tag) => fixture.remove(&data_id(at), &format!("t{tag}")),
        Action::Namespace(at, true) => {
            let (at_ms, id) = (fixture.now_ms, format!("n{at}"));
            let draft = NamespaceDraft { at_ms, id: &id, name: "n", description: "" };
            fixture.apply(Command::CreateNamespace(draft))
        }
        Action::Namespace(at, false) => {
            fixture.apply(Command::DeleteNamespace { id: &format!("n{at}") })
        }
        Action::Sweep(back) => {
            let before_ms = fixture.now_ms.saturating_sub(*back);
            fixture.apply(Command::SweepHistory { before_ms })
        }
        Action::PublishState => {
            fixture.state.swap_tables();
            return None;
        }
        Action::Garbage(bytes) => fixture.apply_bytes(bytes),
    })
}

fn assert_same_state(a: &ReplicatedState, b: &ReplicatedState) {
    assert!(a.kinds.configs.entries.iter().eq(b.kinds.configs.entries.iter()));
    assert_eq!((a.revision(), &a.kinds.configs.counts), (b.revision(), &b.kinds.configs.counts));
    assert_eq!((a.namespaces(), a.capacities()), (b.namespaces(), b.capacities()));
    assert_eq!((a.history().len(), a.history().bytes()), (b.history().len(), b.history().bytes()));
    for entry in a.kinds.configs.entries.iter() {
        assert_eq!(a.history().row_numbers(&entry.key), b.history().row_numbers(&entry.key));
        assert_eq!(a.tables().get(entry.key.name()), b.tables().get(entry.key.name()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The same commands give the same state, replies and records; the records restore that state.
    #[test]
    fn applying_commands_is_deterministic(actions in vec(arb_action(), 0..60)) {
        let (mut one, mut other) = (Fixture::new(), Fixture::new());
        for act in &actions {
            prop_assert_eq!(run_action(&mut one, act), run_action(&mut other, act));
            prop_assert_eq!(&one.disk, &other.disk);
        }
        one.state.swap_tables();
        other.state.swap_tables();
        assert_same_state(&one.state, &other.state);
        let mut restarted = test_disk::reload(&one.disk);
        assert_same_state(&one.state, &restarted);
        // The restarted state must behave the same from here on.
        std::mem::swap(&mut other.state, &mut restarted);
        for act in &actions {
            prop_assert_eq!(run_action(&mut one, act), run_action(&mut other, act));
            prop_assert_eq!(&one.disk, &other.disk);
        }
    }
}

#[test]
fn a_comment_counts_against_the_size_of_the_history() {
    let history_bytes = |comment: &str| {
        let mut state = ReplicatedState::new(Arc::default());
        let publish = Publish { comment, ..Publish::new(1, LIMITS, name("a"), "x") };
        state.apply(1, &Command::Publish(publish).encode(), &mut Vec::new());
        state.history().bytes()
    };
    // The comment "why" adds its three bytes, plus one byte for its length.
    assert_eq!(history_bytes("why"), history_bytes("") + 4);
}
