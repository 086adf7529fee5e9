use crate::auth::identities::{PermissionAction, Secret};
use crate::durable::command::Command;
use crate::durable::identity::change::IdentityChange;
use crate::home::config::fixture::{ConfigFixture, pushes, request_id};
use crate::home::fixture::{requests, service};
use crate::home::push::fan_out::{WITHHELD_LIST_MIN, add_withheld};
use crate::key::ConnKey;
use crate::message::effect::Effect;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::settings::Settings;
use nacre_proto::request::Kind as RequestKind;

const RESOURCE: &str = "public:*:*";

/// Creates a node with the users `bob`, who may read `public`, and `eve`, who has no permissions.
fn fixture() -> ConfigFixture {
    let mut centre = ConfigFixture::new(Settings::default());
    for name in ["bob", "eve"] {
        apply_change(&mut centre, IdentityChange::CreateUser { name, hash: Secret("x") });
    }
    apply_change(&mut centre, IdentityChange::AddRole { role: "reader", user: "bob" });
    set_permission(&mut centre, true);
    centre
}

fn apply_change(centre: &mut ConfigFixture, change: IdentityChange<'_>) -> Vec<Effect> {
    centre.state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
    centre.execute(&[])
}

fn md5(content: &str) -> String {
    String::from_utf8(crate::config::md5::Md5::digest(content).hex_bytes().to_vec()).unwrap()
}

fn set_permission(centre: &mut ConfigFixture, is_granted: bool) -> Vec<Effect> {
    let (role, resource, action) = ("reader", RESOURCE, PermissionAction::Read);
    apply_change(
        centre,
        match is_granted {
            true => IdentityChange::AddPermission { role, resource, action },
            false => IdentityChange::RemovePermission { role, resource, action },
        },
    )
}

fn authenticate(centre: &mut ConfigFixture, conn: ConnKey, user: &str) {
    assert_eq!(centre.bench.handle(Message::SubscriberIdentity { conn, user: &user.into() }), []);
}

/// Connects a client as `user` that listens to config `d` and has its current content.
fn connect_listener(centre: &mut ConfigFixture, slot: u32, user: &str) -> ConnKey {
    let conn = centre.client(slot);
    authenticate(centre, conn, user);
    let md5 = md5("one");
    centre.listen(conn, "d", "null", &md5);
    conn
}

fn acknowledge(centre: &mut ConfigFixture, effects: &[Effect]) {
    for push in pushes(effects) {
        assert_eq!(centre.bench.ack(push.0, request_id(&push), true), []);
    }
}

#[test]
fn notifications_are_withheld_until_permission_returns() {
    let mut centre = fixture();
    centre.publish("d", "one");
    let conn = connect_listener(&mut centre, 1, "bob");
    let effects = centre.publish("d", "two");
    assert_eq!(pushes(&effects).len(), 1);
    acknowledge(&mut centre, &effects);

    assert_eq!(pushes(&set_permission(&mut centre, false)), []);
    assert_eq!(pushes(&centre.publish("d", "three")), []);
    assert_eq!(pushes(&centre.publish("d", "four")), []);
    assert_eq!(centre.bench.home.cx.env.counters.withheld, 1, "checked once, then not again");
    // An unrelated identity change does not resume the pushes.
    assert_eq!(pushes(&apply_change(&mut centre, IdentityChange::DeleteUser { name: "eve" })), []);
    assert_eq!(
        pushes(&centre.bench.advance(15_000)),
        [],
        "no retry without a change of permissions"
    );

    let effects = set_permission(&mut centre, true);
    assert_eq!(pushes(&effects).iter().map(|push| push.0).collect::<Vec<_>>(), [conn]);
    acknowledge(&mut centre, &effects);
    assert_eq!(pushes(&set_permission(&mut centre, true)), [], "pushed only once");
}

#[test]
fn connection_without_user_is_not_restricted() {
    let mut centre = fixture();
    centre.publish("d", "one");
    let conn = centre.client(1);
    let md5 = md5("one");
    centre.listen(conn, "d", "null", &md5);
    set_permission(&mut centre, false);
    assert_eq!(pushes(&centre.publish("d", "two")).len(), 1);
}

#[test]
fn latest_user_determines_connection_permissions() {
    let mut centre = fixture();
    centre.publish("d", "one");
    let conn = connect_listener(&mut centre, 1, "bob");
    authenticate(&mut centre, conn, "eve");
    assert_eq!(pushes(&centre.publish("d", "two")), []);
    // A request by an allowed user creates the subscription again.
    authenticate(&mut centre, conn, "bob");
    let md5 = md5("two");
    centre.listen(conn, "d", "null", &md5);
    centre.bench.drain();
    assert_eq!(pushes(&centre.publish("d", "three")).len(), 0, "the withheld push is in flight");
    centre.bench.handle(Message::Disconnected { conn });
    assert!(
        centre.bench.home.cx.conns.connection_users.users.is_empty(),
        "users are removed with their connections"
    );
}

#[test]
fn subscriber_gets_latest_state_when_permission_returns() {
    let mut centre = fixture();
    let service = service(0);
    let conn = centre.bench.client(1);
    authenticate(&mut centre, conn, "bob");
    centre.bench.subscribe(conn, &service, true);
    centre.bench.confirm_subscribe(conn, &service, 1);
    let first = centre.bench.first_push(conn, &service);
    acknowledge(&mut centre, &first);
    set_permission(&mut centre, false);
    for revision in 2..5 {
        centre.bench.notify_change(&service, revision);
        assert_eq!(pushes(&centre.bench.drain()), []);
    }
    assert_eq!(pushes(&centre.bench.advance(15_000)), []);
    let pushed = set_permission(&mut centre, true);
    let pushed = crate::home::fixture::pushes(&pushed);
    assert_eq!(
        pushed.iter().map(|(_, to, revision)| (*to, *revision)).collect::<Vec<_>>(),
        [(conn, 4)]
    );
}

#[test]
fn authorized_request_resumes_withheld_subscription() {
    let mut centre = fixture();
    let service = service(0);
    let conn = centre.bench.client(1);
    authenticate(&mut centre, conn, "eve");
    centre.bench.subscribe(conn, &service, true);
    centre.bench.confirm_subscribe(conn, &service, 1);
    let first = centre.bench.advance(600);
    assert_eq!(pushes(&first), [], "the permission is checked again before the first push");
    authenticate(&mut centre, conn, "bob");
    centre.bench.subscribe(conn, &service, true);
    let mut effects = centre.bench.confirm_subscribe(conn, &service, 1);
    effects.extend(centre.bench.drain());
    assert_eq!(pushes(&effects), [], "the first push is delayed");
    assert_eq!(
        pushes(&centre.bench.advance(600)).len(),
        1,
        "the first push is sent after its delay"
    );
}

#[test]
fn forbidden_fuzzy_watches_end_in_both_modules() {
    let mut centre = fixture();
    let conn = centre.client(1);
    authenticate(&mut centre, conn, "bob");
    let watch = r#"{"groupKeyPattern":"public>>g>>*","watchType":"WATCH","initializing":true}"#;
    centre.call(conn, RequestKind::ConfigFuzzyWatch, watch);
    let done = centre.bench.advance(1_000);
    acknowledge(&mut centre, &done);
    let done = centre.bench.advance(1_000);
    acknowledge(&mut centre, &done);
    assert_eq!(pushes(&centre.publish("a", "x")).len(), 1);
    set_permission(&mut centre, false);
    assert_eq!(pushes(&centre.publish("b", "x")), []);
    assert_eq!(centre.bench.home.config_watches.patterns().len(), 0, "ended");

    let naming = centre.bench.client(2);
    authenticate(&mut centre, naming, "eve");
    let watch = r#"{"groupKeyPattern":"public>>*>>*","watchType":"WATCH","initializing":true}"#;
    let sent = centre.call(naming, RequestKind::NamingFuzzyWatch, watch);
    let [CoreRequest::Watch { waiter, watch }] = requests(&sent)[..] else { panic!("{sent:?}") };
    let body = crate::response::naming::health();
    let (waiter, watch, differences) = (*waiter, watch.clone(), Vec::new());
    centre.bench.owner_reply(CoreReply::FuzzyWatched { waiter, watch, body, differences });
    let effects = centre.bench.advance(2_000);
    assert_eq!(pushes(&effects), []);
    assert!(matches!(requests(&effects)[..], [CoreRequest::Unwatch { .. }]), "{effects:?}");
}

#[test]
fn number_of_withheld_pushes_is_bounded() {
    let mut listed = Vec::new();
    for round in 0..10_000 {
        add_withheld(&mut listed, round % 3, 3, |index| *index != 2);
        assert!(listed.len() <= WITHHELD_LIST_MIN);
    }
    assert!(listed.contains(&0) && listed.contains(&1));
}
