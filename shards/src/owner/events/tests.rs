use super::*;
use crate::config::details::Details;
use crate::config::md5::Md5;
use crate::config::rules::Limits;
use crate::config::table::Tables;
use crate::durable::command::{Command, Publish, Remove};
use crate::durable::naming::{HealthChange, HealthChanges, ServiceRef};
use crate::durable::state::ReplicatedState;
use crate::key::{ConfigName, ConnKey, CoreMap, ServiceKey};
use crate::message::CoreRequest;
use crate::message::checked_call::CheckedCall;
use crate::message::event::{EventFilter, EventsRequest, Position};
use crate::message::waiter::Purpose;
use crate::naming::host::{IdGenerator, Publication};
use crate::naming::rules::NamingSettings;
use crate::owner::OwnerState;
use crate::owner::SendCredit;
use crate::validate::replicated::register_persistent;
use nacre_proto::naming::Instance;
use std::sync::Arc;

const LOCAL_CORE: Core = Core(0);
const READER: Waiter = Waiter::for_ticket(Home(LOCAL_CORE), 9);
const LIMITS: Limits =
    Limits { grays_max: 2, history_entries_max: 9, history_bytes_max: 1 << 20, quotas: None };

/// An owner core that is the Raft core too, and a reader of its journal.
struct Fixture {
    owner: OwnerState,
    log: ReplicatedState,
    now: Now,
    position: Position,
}

fn key() -> ServiceKey {
    ServiceKey::from_valid("public", "G", "s")
}

fn host(port: i64, weight: f64) -> Host {
    let cluster_name = Some("DEFAULT".into());
    let instance =
        Instance { ip: Some("10.0.0.1".into()), port, weight, cluster_name, ..Instance::default() };
    Host::new(&instance, &key(), &mut IdGenerator::new(LOCAL_CORE), Now { tick_ms: 0, unix_ms: 0 })
}

fn client_waiter(slot: u32, stream: u32) -> Waiter {
    Waiter { conn: ConnKey { home: Home(LOCAL_CORE), slot, generation: 0 }, stream }
}

impl Fixture {
    fn new() -> Self {
        let mut owner =
            OwnerState::new(LOCAL_CORE, CoreMap { cores: 1 }, 7, NamingSettings::default());
        let tables = Arc::new(Tables::default());
        let mut log = ReplicatedState::new(tables.clone());
        log.finish_loading();
        tables.set_ready();
        owner.set_tables(tables);
        let now = Now { tick_ms: 1_000, unix_ms: 1_700_000_001_000 };
        let unset = Position { journal: 0, number: 0 };
        let mut fixture = Self { owner, log, now, position: unset };
        let first = fixture.read_events(None).expect("a new reader gets the end position");
        assert_eq!((first.events.len(), first.is_lost), (0, false));
        fixture.position = first.next;
        fixture
    }

    fn read_events(&mut self, after: Option<Position>) -> Option<EventPage> {
        let read = EventsRequest { after, filter: EventFilter::default() };
        let reply = self.owner.events().on_read(
            self.now,
            (LOCAL_CORE, READER),
            Inspection::Events(read),
        )?;
        Some(expect_event_page(reply))
    }

    /// Returns the events since the last call, as (kind, port or dataId, cause or author).
    fn take_events(&mut self) -> Vec<(Kind, String, String)> {
        let Some(page) = self.read_events(Some(self.position)) else {
            let cancelled = self.owner.events().on_read(
                self.now,
                (LOCAL_CORE, READER),
                Inspection::CancelEvents,
            );
            assert_eq!(cancelled, Some(CoreReply::Confirmed));
            self.owner.drain(self.now, &mut SendCredit::unbounded(1), &mut Vec::new());
            return Vec::new();
        };
        self.position = page.next;
        let summarize = |event: &Arc<Event>| match &event.subject {
            Subject::Instance { host, cause, .. } => {
                (event.kind, host.port().to_string(), format!("{cause:?}"))
            }
            Subject::Config { key, author, .. } => {
                (event.kind, key.name().data_id.to_owned(), author.user.to_string())
            }
        };
        page.events.iter().map(summarize).collect()
    }

    fn publish(&mut self, waiter: Waiter, hosts: &[Host]) {
        let publication = Box::new(Publication::Batch(hosts.into()));
        let request = CoreRequest::Register { waiter, service: key(), publication, age_ms: 0 };
        self.owner.handle(self.now, LOCAL_CORE, request);
    }

    fn withdraw(&mut self, waiter: Waiter) {
        self.owner.handle(self.now, LOCAL_CORE, CoreRequest::Deregister { waiter, service: key() });
    }

    fn apply(&mut self, commands: &[&[u8]]) {
        for command in commands {
            self.log.apply(1, command, &mut Vec::new());
        }
        let removals = self.log.take_removed_configs();
        let changes = self.log.swap_tables();
        self.owner.sync_replicated_state(self.now);
        self.owner.services.event_recorder().record_config_changes(
            self.now,
            &self.owner.env.tables,
            &changes,
            &removals,
        );
    }
}

fn expect_event_page(reply: CoreReply) -> EventPage {
    let CoreReply::ApiReply { result: CallResult::InspectionReply(reply), .. } = reply else {
        panic!("{reply:?}")
    };
    match *reply {
        InspectionReply::Events(page) => page,
        other => panic!("{other:?}"),
    }
}

fn events(all: &[(Kind, &str, &str)]) -> Vec<(Kind, String, String)> {
    all.iter().map(|(kind, subject, cause)| (*kind, (*subject).into(), (*cause).into())).collect()
}

#[test]
fn instance_changes_are_reported_with_cause() {
    let mut fixture = Fixture::new();
    let one = client_waiter(1, 5);
    fixture.publish(one, &[host(80, 1.0), host(81, 1.0)]);
    let expected = [(Kind::Registered, "80", "Request"), (Kind::Registered, "81", "Request")];
    assert_eq!(fixture.take_events(), events(&expected));
    fixture.publish(one, &[host(80, 1.0), host(81, 1.0)]);
    assert_eq!(fixture.take_events(), [], "nothing has changed");
    fixture.publish(one, &[host(80, 2.0), host(82, 1.0)]);
    let expected = [
        (Kind::Updated, "80", "Request"),
        (Kind::Registered, "82", "Request"),
        (Kind::Removed, "81", "Request"),
    ];
    assert_eq!(fixture.take_events(), events(&expected));
    let id = fixture.owner.services.find(&key()).expect("a service");
    context!(fixture.owner, fixture.now).set_healthy(id, one.conn.into(), false);
    let expected =
        [(Kind::HealthChanged, "80", "Heartbeat"), (Kind::HealthChanged, "82", "Heartbeat")];
    assert_eq!(fixture.take_events(), events(&expected));
    fixture.withdraw(client_waiter(1, 0));
    let expected = [(Kind::Removed, "80", "Disconnect"), (Kind::Removed, "82", "Disconnect")];
    assert_eq!(fixture.take_events(), events(&expected));
}

/// Covers a client that reconnects and registers before its old connection is found dead.
#[test]
fn removing_an_instance_emits_no_event_while_another_connection_has_it() {
    let mut fixture = Fixture::new();
    fixture.publish(client_waiter(1, 5), &[host(80, 1.0)]);
    assert_eq!(fixture.take_events().len(), 1);
    fixture.publish(client_waiter(2, 5), &[host(80, 1.0)]);
    fixture.withdraw(client_waiter(1, 0));
    assert_eq!(fixture.take_events(), []);
    fixture.withdraw(client_waiter(2, 0));
    assert_eq!(fixture.take_events(), events(&[(Kind::Removed, "80", "Disconnect")]));
}

#[test]
fn persistent_instance_events_come_from_raft_log() {
    let mut fixture = Fixture::new();
    let CheckedCall::ProposeIf { approved, .. } =
        register_persistent(key(), &host(80, 1.0), Purpose::Http)
    else {
        panic!("no command")
    };
    fixture.apply(&[&approved.command]);
    assert_eq!(fixture.take_events(), events(&[(Kind::Registered, "80", "Request")]));
    let service = key();
    let health = HealthChange {
        service: ServiceRef::from_key(&service),
        ip: "10.0.0.1",
        port: 80,
        healthy: false,
        revision: fixture.log.revision(),
    };
    let list = HealthChange::encode_list(std::iter::once(health));
    let change =
        crate::durable::naming::NamingChange::SetHealth { changes: HealthChanges::new(&list) };
    fixture.apply(&[&Command::Naming(change).encode()]);
    assert_eq!(fixture.take_events(), events(&[(Kind::HealthChanged, "80", "HealthCheck")]));
}

#[test]
fn config_events_include_author() {
    let mut fixture = Fixture::new();
    let name = |data_id| ConfigName { data_id, group: "g", namespace: "public" };
    let publish = |data_id, content, source_user, at_ms| {
        Command::Publish(Publish {
            at_ms,
            limits: LIMITS,
            name: name(data_id),
            gray: None,
            cas_md5: "",
            md5: Md5::digest(content),
            details: Details { source_user, ..Details::default() },
            content,
            comment: "",
            is_author_verified: false,
        })
        .encode()
    };
    let remove = |data_id, source_user, at_ms| {
        let (name, limits, gray, source_ip) = (name(data_id), LIMITS, "", "10.0.0.9");
        Command::Remove(Remove { at_ms, limits, name, gray, source_user, source_ip }).encode()
    };
    fixture.apply(&[&publish("a", "1", "ada", 1), &publish("b", "1", "bob", 1)]);
    let expected = [(Kind::ConfigChanged, "a", "ada"), (Kind::ConfigChanged, "b", "bob")];
    assert_eq!(fixture.take_events(), events(&expected));
    fixture.apply(&[&publish("a", "1", "eve", 2)]);
    assert_eq!(fixture.take_events(), [], "the same content");
    fixture.apply(&[&remove("a", "bob", 3)]);
    assert_eq!(fixture.take_events(), events(&[(Kind::ConfigRemoved, "a", "bob")]));
    fixture.apply(&[&remove("b", "ada", 4), &publish("b", "2", "bob", 5)]);
    let expected = [(Kind::ConfigRemoved, "b", "ada"), (Kind::ConfigChanged, "b", "bob")];
    assert_eq!(fixture.take_events(), events(&expected));
    fixture.apply(&[&remove("no such", "ada", 6)]);
    assert_eq!(fixture.take_events(), []);
}

#[test]
fn event_journal_is_dropped_when_no_reader_has_polled_recently() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.take_events(), []);
    fixture.now.tick_ms += 10 * crate::limits::JOURNAL_RETENTION_MS;
    fixture.owner.tick(fixture.now);
    fixture.publish(client_waiter(1, 5), &[host(80, 1.0)]);
    assert!(fixture.owner.events().journal.is_none());
    let late = fixture.read_events(Some(fixture.position)).expect("an answer");
    assert!(late.is_lost, "the reader must learn of the lost events");
    assert_eq!(fixture.owner.service_counts().readers_behind, 1);
}
