use super::examples::{mirror, put_site};
use super::*;
use crate::config::rules::ConfigSettings;
use crate::config::sharing::record::{Edit, Kind};
use crate::config::sharing::sites::{MIRRORS_MAX, Mirror, SITES_MAX};
use crate::durable::command::Publish;
use crate::durable::naming::{NamingChange, ServiceRef};
use crate::durable::sharing::examples::{header, link, put_export_edit};
use crate::durable::state::ReplicatedState;
use crate::durable::{Record, services, sharing};
use crate::key::{ConfigName, PUBLIC};
use nacre_proto::code::Code;
use std::collections::BTreeMap;

const NAME: ConfigName<'static> = ConfigName { data_id: "d", group: "g", namespace: "m" };

struct Store {
    state: ReplicatedState,
    records: BTreeMap<(Table, Bytes), Record>,
}

impl Store {
    /// Has the site `s`, and its mirror `m` with one config.
    fn new() -> Self {
        let mut store =
            Self { state: ReplicatedState::new(Arc::default()), records: BTreeMap::new() };
        store
            .apply(&Command::RaiseVersion { version: crate::durable::version::OLDEST }.encode())
            .unwrap();
        store.edit(put_site("s")).unwrap();
        store.put_mirror(mirror("m", "s", &[PUBLIC])).unwrap();
        store.apply(&batch(MIRROR_SOURCE)).unwrap();
        store
    }

    fn apply(&mut self, command: &[u8]) -> Result<(), Code> {
        let mut records = Vec::new();
        let reply = self.state.apply(1, command, &mut records);
        self.state.swap_tables();

        self.records.extend(records.into_iter().map(|it| ((it.table, it.key.clone()), it)));
        self.records.retain(|_, record| record.value.is_some());
        match reply {
            CommandReply::Rejected(rejection) => Err(rejection.code),
            _ => Ok(()),
        }
    }

    fn edit(&mut self, edit: SiteEdit) -> Result<(), Code> {
        self.apply(&edit_command(&edit))
    }

    fn put_mirror(&mut self, mirror: Mirror) -> Result<(), Code> {
        self.edit(SiteEdit::PutMirror { mirror })
    }
}

fn publish() -> Bytes {
    Command::Publish(Publish::new(1, ConfigSettings::default().limits(), NAME, "a")).encode()
}

fn batch(source: &str) -> Bytes {
    let mut batch = BatchBuilder::default();
    batch.add_write(None, &publish());
    batch.finish(NAME.namespace, source, None)
}

fn delete_mirror() -> SiteEdit {
    SiteEdit::DeleteMirror { namespace: "m".to_owned(), user: "ann".to_owned(), at_ms: 2 }
}

#[test]
fn only_the_mirror_writes_to_its_namespace() {
    let mut store = Store::new();
    let before = store.records.clone();

    let example = services::examples::example_commands().remove(1);
    let Ok(Command::Naming(NamingChange::Register { service, instance })) =
        Command::decode(&example)
    else {
        panic!()
    };
    let service = ServiceRef { namespace: "m", ..service };
    let register = Command::Naming(NamingChange::Register { service, instance }).encode();
    for command in [publish(), batch(""), batch("git"), register] {
        assert_eq!(store.apply(&command), Err(Code::AccessDenied));
    }

    let header = || header(Kind::Service, ["m", "e", "*", "*"]);
    for command in [
        sharing::edit_command(None, put_export_edit(header(), &["role:third"])),
        sharing::edit_command(None, Edit::PutLink { link: link(header(), &[[PUBLIC, ""]]) }),
        Command::DeleteNamespace { id: "m" }.encode(),
    ] {
        assert_eq!(store.apply(&command), Err(Code::IllegalNamespace));
    }
    assert_eq!(store.records, before);
}

#[test]
fn invalid_edits_change_nothing() {
    let mut store = Store::new();
    let before = store.records.clone();
    let revision = store.state.tables().sharing().rules().mirror("m").unwrap().revision;
    let moved = Mirror { source_namespace: "other".to_owned(), revision, ..mirror("m", "s", &[]) };

    for (mirror, code) in [
        (mirror(PUBLIC, "s", &[]), Code::NamespaceAlreadyExist),
        (mirror("n", "unknown", &[]), Code::ResourceNotFound),
        (mirror("n", "s", &["unknown"]), Code::NamespaceNotExist),
        (mirror("n", "s", &["role:third"]), Code::ParameterValidateError),
        (mirror("a b", "s", &[]), Code::ParameterValidateError),
        (mirror("m", "s", &[]), Code::ResourceConflict),
        (moved, Code::ResourceConflict),
    ] {
        assert_eq!(store.put_mirror(mirror.clone()), Err(code), "{mirror:?}");
    }
    assert_eq!(store.edit(SiteEdit::DeleteSite { name: "s".into() }), Err(Code::ResourceConflict));
    assert_eq!(store.records, before);
}

#[test]
fn deleting_a_mirror_leaves_nothing_of_it() {
    let mut store = Store::new();
    store.edit(delete_mirror()).unwrap();
    assert_eq!(store.apply(&batch(MIRROR_SOURCE)), Err(Code::ResourceNotFound), "a late batch");
    store.edit(SiteEdit::DeleteSite { name: "s".into() }).unwrap();

    let tables: Vec<_> = store.records.keys().map(|(table, _)| *table).collect();
    assert_eq!(tables, [Table::Global, Table::Cluster]);
    assert_eq!(store.state.tables().sharing().rules().exports().count(), 0);
}

#[test]
fn sites_and_mirrors_are_limited() {
    let mut store = Store::new();
    (1..SITES_MAX).for_each(|at| store.edit(put_site(&at.to_string())).unwrap());
    (1..MIRRORS_MAX).for_each(|at| store.put_mirror(mirror(&at.to_string(), "s", &[])).unwrap());

    assert_eq!(store.edit(put_site("more")), Err(Code::OverThreshold));
    assert_eq!(store.put_mirror(mirror("more", "s", &[])), Err(Code::OverThreshold));
}

#[test]
fn a_mirror_and_its_exports_load_from_the_records() {
    let store = Store::new();
    let mut loaded = ReplicatedState::new(Arc::default());
    store.records.into_values().rev().for_each(|record| loaded.load(record).unwrap());
    loaded.finish_loading();

    let (rules, expected) =
        (loaded.tables().sharing().rules(), store.state.tables().sharing().rules());
    assert_eq!((&rules.sites, rules.exports_of("m")), (&expected.sites, expected.exports_of("m")));
    assert_eq!(rules.exports_of("m").len(), 2);
    assert!(!format!("{rules:?}").contains("nacre_t_1"), "the token is hidden");
}

#[test]
fn commands_and_records_keep_their_encoding_and_need_version_7() {
    let site = b"\x01\x01s\x01\x16https://localhost:8848\x03pem\x09nacre_t_1\x01r\x03ann\x07";
    let stored = b"\x03\x01m\x01s\x04prod\x01\x06public\x00\x01\x02sh\x02bj\x80\x80\x80\x80\x01\
        \x011\x00\x00\x00\x03ann\x07";
    let put_mirror = SiteEdit::PutMirror { mirror: mirror("m", "s", &[PUBLIC]) };
    for (edit, encoded) in [
        (put_site("s"), [&site[..], b"\x00"].concat()),
        (SiteEdit::DeleteSite { name: "s".into() }, b"\x02\x01s".to_vec()),
        (put_mirror, [&stored[..], b"\x00"].concat()),
        (delete_mirror(), b"\x04\x01m\x03ann\x02".to_vec()),
    ] {
        let command = edit_command(&edit);
        assert_eq!(command, [&[1, 81, encoded.len() as u8], &encoded[..]].concat());
    }

    let records = Store::new().records;
    let value = |key| records[&(Table::Site, Bytes::from_static(key))].value.clone().unwrap();
    assert_eq!(value(b"\x01s"), [b"\x01", &site[..], b"\x01"].concat());
    assert_eq!(value(b"\x02m"), [b"\x01", &stored[..], b"\x03"].concat());
}

#[test]
fn failover_options_extend_the_released_encoding() {
    use crate::config::sharing::record::{Edit, TrailingFlag};
    use crate::config::sharing::sites::{ConfigRelease, DisabledInstance};

    let commands = |is_set: bool| {
        let mut mirror = mirror("m", "s", &[]);
        if is_set {
            let [group, service, ip, data_id] = ["g", "s", "i", "d"].map(str::to_owned);
            mirror.config_releases =
                vec![ConfigRelease { group: group.clone(), data_id, revision: 3 }];
            mirror.disabled_instances = vec![DisabledInstance { group, service, ip, port: 2 }];
        }

        let edits = sharing::examples::edits().into_iter().take(2).map(|mut edit| {
            match &mut edit {
                Edit::PutExport { export } => {
                    export.includes_dubbo = TrailingFlag(is_set);
                    export.dubbo_interfaces.0 = if is_set { "p.*" } else { "" }.to_owned();
                }
                Edit::PutLink { link } => link.includes_dubbo = is_set,
                other => panic!("{other:?}"),
            }
            sharing::edit_command(None, edit)
        });
        Vec::from_iter(edits.chain([edit_command(&SiteEdit::PutMirror { mirror })]))
    };

    let extensions: [&[u8]; 3] =
        [b"\x00\x01\x03p.*", b"\x01", b"\x01\x01g\x01s\x01i\x02\x01\x01g\x01d\x03"];
    for ((old, new), extension) in commands(false).iter().zip(commands(true)).zip(extensions) {
        assert_eq!(new[3..], [&old[3..], extension].concat());
    }
}
