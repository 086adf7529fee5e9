use super::*;
use crate::config::details::Details;
use crate::config::entry::VariantParams;
use crate::config::gray::{Rule, RuleKind};
use crate::config::md5::Md5;
use crate::config::rules::{DefaultQuotas, Limits};
use crate::durable::command::{GrayDraft, NamespaceDraft, Publish, Remove};
use crate::durable::history::Operation;
use crate::durable::identity::change::IdentityChange;
use crate::key::ConfigName;
use crate::naming::fuzzy::NameChange;
use nacre_proto::code::Code;

const NAME: ConfigName<'_> = ConfigName { data_id: "a", group: "g", namespace: "public" };

fn limits() -> Limits {
    Limits { grays_max: 10, history_entries_max: 10, history_bytes_max: 1 << 20, quotas: None }
}

fn build_publish(content: &str) -> Publish<'_> {
    let details = Details { source_user: "me", ..Details::default() };
    Publish { details, ..Publish::new(7, limits(), NAME, content) }
}

fn variant(content: &str, id: u64) -> Variant {
    let (md5, details) = (Md5::digest(content), Details::default());
    Variant::new(&VariantParams { content, md5, id, created_ms: 1, modified_ms: 2, details }, None)
}

fn config_row(formal: Option<Variant>) -> StoredRow {
    StoredRow::Config { key: ConfigKey::from_valid(NAME), formal, grays: [].into() }
}

fn existing_row(content: &str) -> StoredRow {
    config_row(Some(variant(content, 5)))
}

fn evaluate(command: &Command<'_>, rows: Vec<StoredRow>) -> DryRun {
    ScratchState::default().evaluate(command, rows, QuotaUsage::default()).unwrap()
}

#[test]
fn first_publish_adds_config_and_history_row() {
    let DryRun { reply, rows, history } = evaluate(&Command::Publish(build_publish("one")), vec![]);
    assert!(matches!(reply, CommandReply::Done { .. }));
    let [StoredRow::Config { key, formal: Some(formal), .. }] = &rows[..] else {
        panic!("{rows:?}")
    };
    assert_eq!((key.name(), &*formal.content()), (NAME, "one"));
    let [row] = &history[..] else { panic!("{history:?}") };
    assert_eq!(
        (row.operation, row.id, row.content.as_deref()),
        (Operation::Insert, 0, Some("one"))
    );
}

#[test]
fn update_records_replaced_content_in_history() {
    let evaluation = evaluate(&Command::Publish(build_publish("two")), vec![existing_row("one")]);
    let [StoredRow::Config { formal: Some(formal), .. }] = &evaluation.rows[..] else { panic!() };
    assert_eq!((&*formal.content(), formal.id), ("two", 5));
    let [row] = &evaluation.history[..] else { panic!("{:?}", evaluation.history) };
    assert_eq!(
        (row.operation, row.id, row.content.as_deref()),
        (Operation::Update, 5, Some("one"))
    );
}

#[test]
fn scratch_state_rejects_cas_and_quota_violations_and_stores_nothing() {
    let mut scratch = ScratchState::default();
    let old = Md5::digest("zero").hex_bytes();
    let cas = std::str::from_utf8(&old).unwrap();
    let command = Command::Publish(Publish { cas_md5: cas, ..build_publish("two") });
    let evaluation =
        scratch.evaluate(&command, vec![existing_row("one")], QuotaUsage::default()).unwrap();
    let CommandReply::Rejected(rejection) = &evaluation.reply else { panic!("{evaluation:?}") };
    assert_eq!((rejection.code, evaluation.rows.len()), (Code::ResourceConflict, 0));
    // The rejected publish stored nothing: with no existing row, any expected MD5 is accepted.
    let evaluation = scratch.evaluate(&command, vec![], QuotaUsage::default()).unwrap();
    assert!(matches!(evaluation.reply, CommandReply::Done { .. }));
    let quotas = Some(DefaultQuotas { cluster: 3, namespace: 2, content_bytes: 9 });
    let limits = Limits { quotas, ..limits() };
    let command = Command::Publish(Publish { limits, ..build_publish("two") });
    for (usage, code) in [
        (QuotaUsage { total: 3, in_namespace: 0 }, Some(Code::ClusterQuotaReached)),
        (QuotaUsage { total: 2, in_namespace: 2 }, Some(Code::TenantQuotaReached)),
        (QuotaUsage { total: 2, in_namespace: 1 }, None),
    ] {
        let rejection = match scratch.evaluate(&command, vec![], usage).unwrap().reply {
            CommandReply::Rejected(rejection) => Some(rejection.code),
            CommandReply::Done { .. } | CommandReply::Lock(_) => None,
        };
        assert_eq!(rejection, code, "{usage:?}");
    }
}

#[test]
fn gray_release_is_added_and_removed_without_changing_the_regular_config() {
    let rule = Rule { kind: RuleKind::Beta, expression: "10.0.0.1", priority: 9 };
    let gray = Some(GrayDraft { name: "beta", rule });
    let command = Command::Publish(Publish { gray, ..build_publish("new") });
    let evaluation = evaluate(&command, vec![existing_row("one")]);
    let [StoredRow::Config { grays, formal: Some(_), .. }] = &evaluation.rows[..] else {
        panic!("{evaluation:?}")
    };
    let gray = &grays[0];
    assert_eq!((&*gray.variant.content(), gray.rule()), ("new", rule));
    assert_eq!(evaluation.history[0].gray.as_ref().map(|gray| &*gray.name), Some("beta"));
    let remove = Remove {
        at_ms: 8,
        limits: limits(),
        name: NAME,
        gray: "beta",
        source_user: "",
        source_ip: "",
    };
    let removed = evaluate(&Command::Remove(remove), evaluation.rows);
    assert_eq!(removed.rows, [existing_row("one")]);
    assert_eq!(removed.history[0].content.as_deref(), Some("new"));
}

#[test]
fn namespace_and_user_commands_read_only_their_own_database_rows() {
    let draft = NamespaceDraft { at_ms: 7, id: "dev", name: "n", description: "" };
    let created = evaluate(&Command::CreateNamespace(draft), vec![]);
    assert!(matches!(&created.rows[..], [StoredRow::Namespace { namespace: Some(_), .. }]));
    let again = evaluate(&Command::CreateNamespace(draft), created.rows.clone());
    assert!(matches!(again.reply, CommandReply::Rejected(_)) && again.rows.is_empty());
    let hash = crate::auth::identities::Secret("h");
    let first = evaluate(&Command::Identity(IdentityChange::CreateFirstAdmin { hash }), vec![]);
    let [StoredRow::User { name, user: Some(user) }] = &first.rows[..] else { panic!("{first:?}") };
    assert!(**name == *"nacos" && user.is_administrator());
    let again = evaluate(&Command::Identity(IdentityChange::CreateFirstAdmin { hash }), first.rows);
    assert!(matches!(again.reply, CommandReply::Rejected(_)));
}

#[test]
fn loaded_rows_are_visible_and_only_changed_content_notifies_listeners() {
    let tables = Arc::<Tables>::default();
    let mut stored = ReplicatedState::with_scope(tables.clone(), StateScope::Database);
    let mut log = ReplicatedState::with_scope(tables.clone(), StateScope::Log);
    stored.load_row(existing_row("one"));
    let changes = stored.swap_tables();
    assert!(changes[0].notifies && changes[0].presence == Some(NameChange::Added), "{changes:?}");
    assert_eq!((tables.config_count(), tables.config_names().len()), (1, 1));
    stored.load_row(existing_row("one"));
    assert!(stored.swap_tables().is_empty());
    stored.load_row(config_row(Some(variant("one", 6))));
    assert!(stored.swap_tables().is_empty(), "the same content");
    assert_eq!(tables.get(NAME).unwrap().formal.as_ref().unwrap().id, 6);
    // The Raft log still has configs from before the database was used; they must stay hidden.
    let old = Publish { name: ConfigName { data_id: "b", ..NAME }, ..build_publish("old") };
    log.apply(1, &Command::Publish(old).encode(), &mut Vec::new());
    assert!(log.swap_tables().is_empty());
    assert_eq!((tables.config_count(), tables.config_names().len()), (1, 1));
    stored.load_row(config_row(None));
    assert_eq!(stored.swap_tables()[0].presence, Some(NameChange::Deleted));
    assert_eq!((tables.config_count(), tables.get(NAME)), (0, None));
}

#[test]
fn database_state_copies_the_signing_key_from_the_raft_log() {
    let tables = Arc::<Tables>::default();
    let mut log = ReplicatedState::with_scope(tables.clone(), StateScope::Log);
    let offer = Command::Identity(IdentityChange::InitKey { key: b"k" });
    assert!(!offer.is_in_database());
    log.apply(1, &offer.encode(), &mut Vec::new());
    log.swap_tables();
    assert!(tables.identities().load().signing_key().is_none());
    let mut stored = ReplicatedState::with_scope(tables.clone(), StateScope::Database);
    stored.copy_signing_key(log.identities());
    stored.swap_tables();
    assert!(tables.identities().load().signing_key().is_some());
}
