use super::examples::{edits, header, link, put_export_edit};
use super::*;
use crate::config::change::Actor;
use crate::config::change::policy::Policy;
use crate::config::sharing::record::*;
use crate::durable::changes::request::{ChangeCommand, ChangeOperation, ChangeRequest};
use crate::durable::command::NamespaceDraft;
use crate::durable::state::ReplicatedState;
use nacre_proto::code::Code;

struct SharingStore(ReplicatedState);

impl SharingStore {
    /// Namespace `base` exports everything to `dev`.
    fn new() -> Self {
        let mut store = Self(ReplicatedState::new(Arc::default()));
        ["base", "dev", "other"].into_iter().for_each(|id| store.create_namespace(id));
        for kind in Kind::ALL {
            store
                .apply_edit(put_export_edit(
                    header(*kind, ["base", kind.name(), "*", "*"]),
                    &["dev"],
                ))
                .unwrap();
        }
        store
    }

    fn create_namespace(&mut self, id: &str) {
        let draft = NamespaceDraft { at_ms: 1, id, name: id, description: "" };
        self.apply(&Command::CreateNamespace(draft).encode()).unwrap();
    }

    fn apply(&mut self, command: &[u8]) -> Result<u64, Code> {
        match self.0.apply(1, command, &mut Vec::new()) {
            CommandReply::Done { revision } => Ok(revision),
            CommandReply::Rejected(rejection) => Err(rejection.code),
            other => panic!("{other:?}"),
        }
    }

    fn apply_edit(&mut self, apply_edit: Edit) -> Result<u64, Code> {
        self.apply(&edit_command(None, apply_edit))
    }

    fn link(&mut self, link: Link) -> Result<u64, Code> {
        self.apply_edit(Edit::PutLink { link })
    }

    fn set_approval_policy(&mut self, data_id: &str) -> Result<u64, Code> {
        let (approver_roles, bypass_roles, exempt_users) = Default::default();
        let [name, group, data_id] = ["p", "*", data_id].map(str::to_owned);
        let policy = Policy {
            name,
            group,
            data_id,
            approvals: 1,
            approver_roles,
            bypass_roles,
            exempt_users,
            minimum_stages: Vec::new(),
        };
        let request = ChangeRequest {
            cluster: 0,
            finding: None,
            extras: Default::default(),
            closed_bytes_max: 0,
            namespace: "dev".into(),
            at_ms: 1,
            actor: Actor::default(),
            comment: String::new(),
            operation: ChangeOperation::SetPolicy { policy },
        };
        self.apply(&Command::Change(ChangeCommand::new(&request, &[], &mut Vec::new())).encode())
    }
}

fn config_link(name: &str, pattern: &str) -> Link {
    link(header(Kind::Config, ["dev", name, "*", pattern]), &[["base", ""]])
}

#[test]
fn sharing_commands_and_records_match_their_golden_bytes() {
    let export: &[u8] = b"\x01\x06public\x01e\x01\x01A\x02s*\x03why\x03ann\x07";
    let link: &[u8] = b"\x02\x06public\x01l\x01\x01B\x02s*\x03why\x03ann\x07";
    let fixtures: [(_, &[u8], &[u8]); 2] = [
        (export, b"\x01\x06public", b"\x01\x06public\x01e"),
        (link, b"\x01\x00\x06public\x01A\x01\x01\x1e\x00", b"\x02\x06public\x01l"),
    ];
    let mut state = ReplicatedState::new(Arc::default());
    for (revision, ((head, tail, key), edit)) in (1..).zip(fixtures.into_iter().zip(edits())) {
        let request = [&[0], head, &[0], tail].concat();
        let (encoded, mut records) = (edit_command(None, edit), Vec::new());
        assert_eq!(encoded, [&[1, 80, request.len() as u8], &request[..]].concat());
        state.apply(1, &encoded, &mut records);
        let value = [&[1], head, &[revision], tail].concat();
        assert_eq!((&records[0].key[..], records[0].value.as_deref()), (key, Some(&value[..])));
    }
    let deletion = b"\x01\x50\x0f\x01\x09\x03\x01\x06public\x03old";
    assert_eq!(edit_command(Some(9), edits().remove(3)), deletion[..]);
}

#[test]
fn invalid_links_are_rejected() {
    let mut store = SharingStore::new();
    store.link(config_link("first", "a*")).unwrap();
    let from = |sources: &[[&str; 2]]| link(config_link("l", "*").header, sources);
    for (link, code) in [
        (config_link("l", "a*b*"), Code::ParameterValidateError),
        (config_link("l", "a,b"), Code::ParameterValidateError),
        (config_link("l", ""), Code::ParameterValidateError),
        (config_link("a/b", "*"), Code::ParameterValidateError),
        (config_link("l", "a*"), Code::ResourceConflict),
        (from(&[]), Code::ParameterValidateError),
        (from(&[["base", ""]; 2]), Code::ParameterValidateError),
        (from(&[["base", "G"]]), Code::ParameterValidateError),
        (from(&[["other", ""]]), Code::ParameterValidateError),
        (from(&[["typo", ""]]), Code::NamespaceNotExist),
        (Link { mode: Mode::Merge, ..config_link("l", "*") }, Code::ParameterValidateError),
    ] {
        assert_eq!(store.link(link.clone()), Err(code), "{link:?}");
    }
}

#[test]
fn conditional_sharing_edit_requires_the_current_revision() {
    let mut store = SharingStore::new();
    let put =
        |revision| edit_command(Some(revision), Edit::PutLink { link: config_link("l", "*") });
    let first = store.apply(&put(0)).unwrap();
    assert_eq!(store.apply(&put(0)), Err(Code::ResourceConflict));
    store.apply(&put(first)).unwrap();
    assert_eq!(store.apply(&put(first)), Err(Code::ResourceConflict));
}

#[test]
fn link_may_overlap_an_approval_policy_only_if_it_bypasses_approval() {
    let mut store = SharingStore::new();
    store.set_approval_policy("db*").unwrap();
    assert_eq!(store.link(config_link("l", "*.yaml")), Err(Code::ApprovalRequired));
    store.link(config_link("l", "log*")).unwrap();
    assert_eq!(store.set_approval_policy("*"), Err(Code::ApprovalRequired));
    let mut bypass = Link { bypasses_approval: true, ..config_link("l", "*") };
    store.link(bypass.clone()).unwrap();
    store.set_approval_policy("*").unwrap();
    bypass.header.comment.clear();
    assert_eq!(store.link(bypass), Err(Code::ParameterValidateError));
}

#[test]
fn ai_registry_names_are_never_shared() {
    let mut store = SharingStore::new();
    for kind in Kind::ALL {
        store.link(link(header(*kind, ["dev", kind.name(), "*", "*"]), &[["base", ""]])).unwrap();
    }
    for (kind, group, name, crosses) in [
        (Kind::Service, "G", "s", true),
        (Kind::Service, "mcp-endpoints", "s::1", false),
        (Kind::Service, "agent-endpoints", "s::1", false),
        (Kind::Config, "G", "c", true),
        (Kind::Config, "nacre-ai-record", "c", false),
        (Kind::Config, "mcp-server", "c-mcp-server.json", false),
        (Kind::Config, "agent", "c", false),
        (Kind::Config, "skill_enc.00", "c", false),
    ] {
        store.link(link(header(kind, ["dev", "renamed", "R", "*"]), &[["base", group]])).unwrap();
        let rules = &store.0.kinds.sharing.rules;
        for group in [group, "R"] {
            assert_eq!(rules.sources(kind, ["dev", group, name]).count() == 1, crosses, "{name}");
        }
    }
}

#[test]
fn export_and_consumer_counts_are_limited() {
    let ids: Vec<_> = (0..=CONSUMERS_MAX).map(|at| format!("n{at:04}")).collect();
    let ids: Vec<_> = ids.iter().map(String::as_str).collect();
    let accepted = |per_namespace: usize, consumers: &[&str]| {
        let mut store = SharingStore(ReplicatedState::new(Arc::default()));
        ids.iter().for_each(|id| store.create_namespace(id));
        (0..=RECORDS_MAX).position(|at| {
            let header = header(Kind::Config, [ids[at / per_namespace], &at.to_string(), "*", "*"]);
            store.apply_edit(put_export_edit(header, consumers)) == Err(Code::OverThreshold)
        })
    };
    assert_eq!(accepted(usize::MAX, &ids[..1]), Some(PER_NAMESPACE_MAX));
    assert_eq!(accepted(1, &ids), Some(0));
    assert_eq!(accepted(1, &ids[1..]), Some(ALL_CONSUMERS_MAX / CONSUMERS_MAX));
    assert_eq!(accepted(PER_NAMESPACE_MAX, &ids[..1]), Some(RECORDS_MAX));
}

fn consumer_change(added: &[&str], removed: &[&str]) -> Edit {
    let [added, removed] = [added, removed].map(|all| all.iter().map(|&it| it.into()).collect());
    let [namespace, name, user] = ["base", "config", "bo"].map(str::to_owned);
    let change = ConsumerChange { namespace, name, added, removed, user, modified_ms: 9 };
    Edit::ChangeConsumers { change }
}

fn store_with_consumer_patterns() -> SharingStore {
    let mut store = SharingStore::new();
    store
        .apply(&Command::RaiseVersion { version: crate::durable::version::OLDEST }.encode())
        .unwrap();
    store
}

#[test]
fn consumer_pattern_in_an_old_log_is_rejected() {
    let pattern = put_export_edit(header(Kind::Config, ["base", "e", "*", "*"]), &["dev-*"]);
    assert_eq!(SharingStore::new().apply_edit(pattern), Err(Code::NamespaceNotExist));
}

#[test]
fn consumer_change_and_its_record_match_their_golden_bytes() {
    let command = edit_command(None, consumer_change(&["d*"], &["dev"]));
    assert_eq!(
        command,
        b"\x01\x50\x1b\x00\x04\x04base\x06config\x01\x02d*\x01\x03dev\x02bo\x09"[..]
    );

    let (mut store, mut records) = (store_with_consumer_patterns(), Vec::new());
    store.0.apply(1, &command, &mut records);
    let head: &[u8] = b"\x01\x01\x04base\x06config\x02\x01*\x01*\x03why\x02bo\x09";
    let value = [head, &[store.0.revision() as u8], b"\x01\x02d*"].concat();
    assert_eq!(records[0].value.as_deref(), Some(&value[..]));
}

#[test]
fn consumer_pattern_covers_namespaces_that_are_created_later() {
    let mut store = store_with_consumer_patterns();
    let link_in = |id| link(header(Kind::Config, [id, "l", "*", "*"]), &[["base", ""]]);
    store.apply_edit(consumer_change(&["dev-*"], &[])).unwrap();
    store.create_namespace("dev-ann");
    store.link(link_in("dev-ann")).unwrap();
    assert_eq!(store.link(link_in("other")), Err(Code::ParameterValidateError));

    let before = store.0.kinds.sharing.rules.with_next_epoch(&RuleSet::default());
    assert_eq!(before.dependents(Kind::Config, ["base", "G", "c"]), [["dev-ann", "G", "c"]]);
    assert_eq!(before.dependent_links(before.export("base", "config").unwrap()).count(), 1);
    assert!(before.counts_in_rollouts(["base", "G", "c"], "dev-ann"));

    store.apply_edit(consumer_change(&["other"], &[])).unwrap();
    let widened = store.0.kinds.sharing.rules.with_next_epoch(&before);
    assert!(widened.has_same_sources(&before, "dev-ann"));

    store.apply_edit(consumer_change(&[], &["dev-*"])).unwrap();
    let after = store.0.kinds.sharing.rules.with_next_epoch(&widened);
    assert_eq!(after.sources(Kind::Config, ["dev-ann", "G", "c"]).count(), 0);
    assert!(after.config_sources_changed_since("dev-ann", widened.epoch()));
    assert!(!after.has_same_sources(&widened, "dev-ann"));
}

#[test]
fn invalid_consumer_changes_are_rejected() {
    let mut store = store_with_consumer_patterns();
    store.apply_edit(consumer_change(&["o*"], &[])).unwrap();
    let many: Vec<_> = (0..CONSUMERS_MAX).map(|at| format!("n{at}*")).collect();
    for (edit, code) in [
        (consumer_change(&[], &[]), Code::ParameterValidateError),
        (consumer_change(&["a*b*"], &[]), Code::ParameterValidateError),
        (consumer_change(&["dev.*"], &[]), Code::ParameterValidateError),
        (consumer_change(&["oops"], &[]), Code::NamespaceNotExist),
        (consumer_change(&[], &["other"]), Code::ResourceNotFound),
        (consumer_change(&[], &["dev", "o*"]), Code::ParameterValidateError),
        (consumer_change(&Vec::from_iter(many.iter().map(|it| &**it)), &[]), Code::OverThreshold),
    ] {
        assert_eq!(store.apply_edit(edit.clone()), Err(code), "{edit:?}");
    }
    assert_eq!(
        store.0.kinds.sharing.rules.export("base", "config").unwrap().consumers,
        ["dev", "o*"]
    );
}
