use super::*;
use crate::config::details::Details;
use crate::config::entry::Draft;
use crate::config::gray::{Rule, RuleKind};
use crate::config::md5::Md5;
use crate::config::rules::{Limits, Quotas};
use crate::durable::command::{GrayDraft, NamespaceDraft, Publish, Remove};
use crate::durable::history::Operation;
use crate::durable::identity::change::Change;
use crate::key::ConfigName;
use crate::naming::fuzzy::NameChange;
use nacre_proto::code::Code;

const NAME: ConfigName<'_> = ConfigName { data_id: "a", group: "g", namespace: "public" };

fn limits() -> Limits {
    Limits { grays_max: 10, history_entries_max: 10, history_bytes_max: 1 << 20, quotas: None }
}

fn publish(content: &str) -> Publish<'_> {
    Publish {
        at_ms: 7,
        limits: limits(),
        name: NAME,
        gray: None,
        cas_md5: "",
        md5: Md5::of(content),
        details: Details { source_user: "me", ..Details::default() },
        content,
        comment: "",
    }
}

fn variant(content: &str, id: u64) -> Variant {
    let (md5, details) = (Md5::of(content), Details::default());
    Variant::new(&Draft { content, md5, id, created_ms: 1, modified_ms: 2, details }, None)
}

fn formal(formal: Option<Variant>) -> StoredRow {
    StoredRow::Config { key: ConfigKey::from_valid(NAME), formal, grays: [].into() }
}

fn there(content: &str) -> StoredRow {
    formal(Some(variant(content, 5)))
}

fn decide(command: &Command<'_>, rows: Vec<StoredRow>) -> Verdict {
    Scratch::default().decide(command, rows, Counted::default()).unwrap()
}

#[test]
fn a_first_publish_adds_a_config_and_its_row_of_history() {
    let Verdict { answer, rows, history } = decide(&Command::Publish(publish("one")), vec![]);
    assert!(matches!(answer, Answer::Done { .. }));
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
fn an_update_remembers_what_it_replaces() {
    let verdict = decide(&Command::Publish(publish("two")), vec![there("one")]);
    let [StoredRow::Config { formal: Some(formal), .. }] = &verdict.rows[..] else { panic!() };
    assert_eq!((&*formal.content(), formal.id), ("two", 5));
    let [row] = &verdict.history[..] else { panic!("{:?}", verdict.history) };
    assert_eq!(
        (row.operation, row.id, row.content.as_deref()),
        (Operation::Update, 5, Some("one"))
    );
}

#[test]
fn refusals_are_those_of_the_log_and_leave_nothing_behind() {
    let mut scratch = Scratch::default();
    let old = Md5::of("zero").hex();
    let cas = std::str::from_utf8(&old).unwrap();
    let command = Command::Publish(Publish { cas_md5: cas, ..publish("two") });
    let verdict = scratch.decide(&command, vec![there("one")], Counted::default()).unwrap();
    let Answer::Refused(refused) = &verdict.answer else { panic!("{verdict:?}") };
    assert_eq!((refused.code, verdict.rows.len()), (Code::ResourceConflict, 0));
    // Without the row, any md5 is accepted: the rejected command has left no state.
    let verdict = scratch.decide(&command, vec![], Counted::default()).unwrap();
    assert!(matches!(verdict.answer, Answer::Done { .. }));
    let quotas = Some(Quotas { cluster: 3, namespace: 2, content_bytes: 9 });
    let limits = Limits { quotas, ..limits() };
    let command = Command::Publish(Publish { limits, ..publish("two") });
    for (counted, code) in [
        (Counted { total: 3, of_namespace: 0 }, Some(Code::ClusterQuotaReached)),
        (Counted { total: 2, of_namespace: 2 }, Some(Code::TenantQuotaReached)),
        (Counted { total: 2, of_namespace: 1 }, None),
    ] {
        let refused = match scratch.decide(&command, vec![], counted).unwrap().answer {
            Answer::Refused(refused) => Some(refused.code),
            Answer::Done { .. } | Answer::Lock(_) => None,
        };
        assert_eq!(refused, code, "{counted:?}");
    }
}

#[test]
fn gray_variants_come_and_go_beside_the_config() {
    let rule = Rule { kind: RuleKind::Beta, expression: "10.0.0.1", priority: 9 };
    let gray = Some(GrayDraft { name: "beta", rule });
    let command = Command::Publish(Publish { gray, ..publish("new") });
    let verdict = decide(&command, vec![there("one")]);
    let [StoredRow::Config { grays, formal: Some(_), .. }] = &verdict.rows[..] else {
        panic!("{verdict:?}")
    };
    let gray = &grays[0];
    assert_eq!((&*gray.variant.content(), gray.rule()), ("new", rule));
    assert_eq!(verdict.history[0].gray.as_ref().map(|gray| &*gray.name), Some("beta"));
    let remove = Remove {
        at_ms: 8,
        limits: limits(),
        name: NAME,
        gray: "beta",
        source_user: "",
        source_ip: "",
    };
    let gone = decide(&Command::Remove(remove), verdict.rows);
    assert_eq!(gone.rows, [there("one")]);
    assert_eq!(gone.history[0].content.as_deref(), Some("new"));
}

#[test]
fn namespaces_and_users_are_decided_on_alone() {
    let draft = NamespaceDraft { at_ms: 7, id: "dev", name: "n", description: "" };
    let created = decide(&Command::CreateNamespace(draft), vec![]);
    assert!(matches!(&created.rows[..], [StoredRow::Namespace { namespace: Some(_), .. }]));
    let again = decide(&Command::CreateNamespace(draft), created.rows.clone());
    assert!(matches!(again.answer, Answer::Refused(_)) && again.rows.is_empty());
    let hash = crate::auth::identities::Secret("h");
    let first = decide(&Command::Identity(Change::FirstAdministrator { hash }), vec![]);
    let [StoredRow::User { name, user: Some(user) }] = &first.rows[..] else { panic!("{first:?}") };
    assert!(**name == *"nacos" && user.is_administrator());
    let again = decide(&Command::Identity(Change::FirstAdministrator { hash }), first.rows);
    assert!(matches!(again.answer, Answer::Refused(_)));
}

#[test]
fn readers_see_rows_and_listeners_are_told_of_new_contents_only() {
    let tables = Arc::<Tables>::default();
    let mut stored = State::of_part(tables.clone(), Part::Database);
    let mut log = State::of_part(tables.clone(), Part::Log);
    stored.take_row(there("one"));
    let told = stored.settle();
    assert!(told[0].told && told[0].presence == Some(NameChange::Added), "{told:?}");
    assert_eq!((tables.configs(), tables.names().len()), (1, 1));
    stored.take_row(there("one"));
    assert!(stored.settle().is_empty());
    stored.take_row(formal(Some(variant("one", 6))));
    assert!(stored.settle().is_empty(), "the same content");
    assert_eq!(tables.get(NAME).unwrap().formal.as_ref().unwrap().id, 6);
    // The log's state has configs of an earlier run, which stay invisible.
    let old = Publish { name: ConfigName { data_id: "b", ..NAME }, ..publish("old") };
    log.apply(1, &Command::Publish(old).encode(), &mut Vec::new());
    assert!(log.settle().is_empty());
    assert_eq!((tables.configs(), tables.names().len()), (1, 1));
    stored.take_row(formal(None));
    assert_eq!(stored.settle()[0].presence, Some(NameChange::Deleted));
    assert_eq!((tables.configs(), tables.get(NAME)), (0, None));
}

#[test]
fn the_signing_key_comes_from_the_log() {
    let tables = Arc::<Tables>::default();
    let mut log = State::of_part(tables.clone(), Part::Log);
    let offer = Command::Identity(Change::OfferKey { key: b"k" });
    assert!(!offer.is_stored());
    log.apply(1, &offer.encode(), &mut Vec::new());
    log.settle();
    assert!(tables.identities().now().signing_key().is_none());
    let mut stored = State::of_part(tables.clone(), Part::Database);
    stored.take_signing_key(log.identities());
    stored.settle();
    assert!(tables.identities().now().signing_key().is_some());
}
