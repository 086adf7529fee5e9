//! Tests how the store handles the AI registry's configs.

use super::*;
use crate::auth::identities::{PermissionAction, Secret};
use crate::auth::resource::for_config;
use crate::auth::{Action, Subject};
use crate::config::rules::ConfigSettings;
use crate::durable::Record;
use crate::durable::answer::CommandReply;
use crate::durable::identity::change::IdentityChange;
use crate::durable::state::ReplicatedState;
use crate::key::ConfigName;
use serde_json::json;

const RECORD: (&str, &str) = (AI_RECORD_GROUP, "prompt.a.json");
const VERSION: (&str, &str) = ("prompt__enc.61__enc.31", "content.json");
const MIRROR: (&str, &str) = ("nacos-ai-prompt", "a.json");

fn key((group, data_id): (&str, &str)) -> ConfigKey {
    ConfigKey::from_valid(ConfigName { data_id, group, namespace: "public" })
}

/// A state whose users `alice` and `bob` have the permission `public:*:*`.
struct Store {
    state: ReplicatedState,
    records: Vec<Record>,
}

impl Store {
    fn new() -> Self {
        let mut store = Self { state: ReplicatedState::new(Arc::default()), records: Vec::new() };
        for name in ["alice", "bob"] {
            let changes = [
                IdentityChange::CreateUser { name, hash: Secret("hash") },
                IdentityChange::AddRole { role: "all", user: name },
                IdentityChange::AddPermission {
                    role: "all",
                    resource: "public:*:*",
                    action: PermissionAction::ReadWrite,
                },
            ];
            changes.into_iter().for_each(|it| _ = store.apply(&Command::Identity(it).encode()));
        }
        store
    }

    /// Applies a command and returns the number of changes that listeners are notified of.
    fn apply(&mut self, command: &[u8]) -> usize {
        let reply = self.state.apply(1, command, &mut self.records);
        assert!(matches!(reply, CommandReply::Done { .. }), "{reply:?}");
        self.state.swap_tables().len()
    }

    fn put(&mut self, name: (&str, &str), content: &str, history_entries_max: u32) -> usize {
        let key = key(name);
        let limits = Limits { history_entries_max, ..ConfigSettings::default().limits() };
        self.apply(&Command::Publish(Publish::new(1, limits, key.name(), content)).encode())
    }

    fn readers(&self, name: (&str, &str)) -> Vec<&'static str> {
        let (identities, key) = (self.state.tables().identities().load_full(), key(name));
        let may_read = |user: &&str| {
            let (subject, resource) = (Subject::from(*user), for_config(&key));
            let decision = identities.authorize(&subject, Action::Read, &resource);
            assert_eq!(
                identities.permissions_of(&subject).authorize(Action::Read, &resource),
                decision
            );
            decision.is_ok()
        };
        ["alice", "bob"].into_iter().filter(may_read).collect()
    }
}

fn resource_record(scope: &str) -> Value {
    json!({
        "name": "a", "enabled": true, "owner": "alice", "scope": scope,
        "labels": {"latest": "1"}, "versions": [{"version": "1", "author": "alice"}],
    })
}

#[test]
fn internal_config_is_hidden_from_lookups_and_listeners() {
    let mut store = Store::new();
    assert_eq!((store.put(RECORD, "{}", 9), store.put(MIRROR, "{}", 9)), (0, 1));
    let (tables, key) = (store.state.tables(), key(RECORD));
    assert!(tables.get(key.name()).is_none() && tables.get_any(key.name()).is_some());
    assert!(tables.slot(key.name().slot()).get(key.name()).is_none());
    assert_eq!((tables.config_names().len(), tables.internal_names().get(0)), (1, Some(key)));
}

#[test]
fn history_is_disabled_only_once_the_cluster_version_supports_it() {
    let mut store = Store::new();
    let mut rows_after = |version, content, entries_max| {
        store.apply(&Command::RaiseVersion { version }.encode());
        store.put(RECORD, content, entries_max);
        store.state.history().row_count(&key(RECORD))
    };
    // Commands from older releases carry a history limit, so replaying them still adds rows.
    assert_eq!([rows_after(3, "1", 9), rows_after(3, "2", 9)], [1, 2]);
    assert_eq!(rows_after(3, "3", Limits::NO_HISTORY), 1);
    assert_eq!(rows_after(4, "4", 9), 2);
    assert_eq!(rows_after(4, "5", Limits::NO_HISTORY), 0);
    assert_eq!(store.state.history().bytes(), 0);
}

#[test]
fn only_the_owner_reads_the_configs_of_a_private_resource() {
    let (mut store, both) = (Store::new(), ["alice", "bob"]);
    store.put(RECORD, &resource_record("PRIVATE").to_string(), 9);
    assert_eq!([VERSION, MIRROR].map(|it| store.readers(it)), [["alice"]; 2]);
    assert_eq!(store.readers(("nacos-ai-prompt", "b.json")), both);

    // The ownership index is rebuilt on load, so it also covers data of older releases.
    store.state.clear();
    let latest: BTreeMap<_, _> =
        store.records.iter().map(|it| ((it.table as u8, it.key.clone()), it.clone())).collect();
    latest.into_values().for_each(|record| store.state.load(record).unwrap());
    store.state.finish_loading();
    assert_eq!(store.readers(VERSION), ["alice"]);

    let mut deleted = resource_record("PRIVATE");
    deleted["pending"] = json!({"retired": [{"version": deleted["versions"][0]}]});
    (deleted["versions"], deleted["labels"]) = (json!([]), json!({}));
    store.put(RECORD, &deleted.to_string(), 9);
    assert_eq!((store.readers(VERSION), store.readers(MIRROR)), (vec!["alice"], both.to_vec()));
    store.put(RECORD, &resource_record("PUBLIC").to_string(), 9);
    assert_eq!(store.readers(VERSION), both);
}

#[test]
fn clearing_the_owner_of_an_ai_resource_keeps_its_record_size() {
    let (mut store, content) = (Store::new(), resource_record("PRIVATE").to_string());
    store.put(RECORD, &content, 9);
    let tables = store.state.tables().clone();
    assert!(
        records_owned_by(&tables, "ali").is_empty() && records_owned_by(&tables, "").is_empty()
    );
    assert_eq!(records_owned_by(&tables, "alice"), [key(RECORD)]);
    store.apply(&clear_owner_command(&tables, &key(RECORD), "alice").unwrap());
    assert!(store.readers(VERSION).is_empty() && records_owned_by(&tables, "alice").is_empty());
    let entry = tables.get_any(key(RECORD).name()).unwrap();
    let released = entry.formal.as_ref().unwrap().content();
    let mut expected = resource_record("PRIVATE");
    expected["owner"] = "".into();
    assert_eq!((released.len(), released.parse().unwrap()), (content.len(), expected));
}
