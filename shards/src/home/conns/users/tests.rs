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
    let mut node = ConfigFixture::new(Settings::default());
    for name in ["bob", "eve"] {
        apply_change(&mut node, IdentityChange::CreateUser { name, hash: Secret("x") });
    }
    apply_change(&mut node, IdentityChange::AddRole { role: "reader", user: "bob" });
    set_permission(&mut node, true);
    node
}

fn apply_change(node: &mut ConfigFixture, change: IdentityChange<'_>) -> Vec<Effect> {
    node.state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
    node.apply_proposals(&[])
}

fn md5(content: &str) -> String {
    String::from_utf8(crate::config::md5::Md5::digest(content).hex_bytes().to_vec()).unwrap()
}

fn set_permission(node: &mut ConfigFixture, is_granted: bool) -> Vec<Effect> {
    let (role, resource, action) = ("reader", RESOURCE, PermissionAction::Read);
    apply_change(
        node,
        match is_granted {
            true => IdentityChange::AddPermission { role, resource, action },
            false => IdentityChange::RemovePermission { role, resource, action },
        },
    )
}

fn authenticate(node: &mut ConfigFixture, conn: ConnKey, user: &str) {
    assert_eq!(node.core.handle(Message::SubscriberIdentity { conn, user: &user.into() }), []);
}

/// Connects a client, logged in as `user`, that listens to config `d` and has its current content.
fn connect_listener(node: &mut ConfigFixture, slot: u32, user: &str) -> ConnKey {
    let conn = node.connect_client(slot);
    authenticate(node, conn, user);
    let md5 = md5("one");
    node.listen(conn, "d", "null", &md5);
    conn
}

fn ack_pushes(node: &mut ConfigFixture, effects: &[Effect]) {
    for push in pushes(effects) {
        assert_eq!(node.core.ack(push.0, request_id(&push), true), []);
    }
}

#[test]
fn notifications_are_withheld_until_permission_returns() {
    let mut node = fixture();
    node.publish("d", "one");
    let conn = connect_listener(&mut node, 1, "bob");
    let effects = node.publish("d", "two");
    assert_eq!(pushes(&effects).len(), 1);
    ack_pushes(&mut node, &effects);

    assert_eq!(pushes(&set_permission(&mut node, false)), []);
    assert_eq!(pushes(&node.publish("d", "three")), []);
    assert_eq!(pushes(&node.publish("d", "four")), []);
    assert_eq!(node.core.home.cx.env.counters.withheld, 1, "checked once, then not again");
    // An unrelated identity change does not resume the pushes.
    assert_eq!(pushes(&apply_change(&mut node, IdentityChange::DeleteUser { name: "eve" })), []);
    assert_eq!(pushes(&node.core.advance(15_000)), [], "no retry without a change of permissions");

    let effects = set_permission(&mut node, true);
    assert_eq!(pushes(&effects).iter().map(|push| push.0).collect::<Vec<_>>(), [conn]);
    ack_pushes(&mut node, &effects);
    assert_eq!(pushes(&set_permission(&mut node, true)), [], "pushed only once");
}

#[test]
fn connection_without_user_is_not_restricted() {
    let mut node = fixture();
    node.publish("d", "one");
    let conn = node.connect_client(1);
    let md5 = md5("one");
    node.listen(conn, "d", "null", &md5);
    set_permission(&mut node, false);
    assert_eq!(pushes(&node.publish("d", "two")).len(), 1);
}

#[test]
fn latest_user_determines_connection_permissions() {
    let mut node = fixture();
    node.publish("d", "one");
    let conn = connect_listener(&mut node, 1, "bob");
    authenticate(&mut node, conn, "eve");
    assert_eq!(pushes(&node.publish("d", "two")), []);
    // Listening as a permitted user creates the subscription again.
    authenticate(&mut node, conn, "bob");
    let md5 = md5("two");
    node.listen(conn, "d", "null", &md5);
    node.core.drain();
    assert_eq!(pushes(&node.publish("d", "three")).len(), 0, "the withheld push is in flight");
    node.core.handle(Message::Disconnected { conn });
    assert!(
        node.core.home.cx.conns.connection_users.users.is_empty(),
        "users are removed with their connections"
    );
}

#[test]
fn subscriber_gets_latest_state_when_permission_returns() {
    let mut node = fixture();
    let service = service(0);
    let conn = node.core.connect_client(1);
    authenticate(&mut node, conn, "bob");
    node.core.subscribe(conn, &service, true);
    node.core.confirm_subscribe(conn, &service, 1);
    let first = node.core.send_first_push(conn, &service);
    ack_pushes(&mut node, &first);
    set_permission(&mut node, false);
    for revision in 2..5 {
        node.core.notify_service_changed(&service, revision);
        assert_eq!(pushes(&node.core.drain()), []);
    }
    assert_eq!(pushes(&node.core.advance(15_000)), []);
    let pushed = set_permission(&mut node, true);
    let pushed = crate::home::fixture::pushes(&pushed);
    assert_eq!(
        pushed.iter().map(|(_, to, revision)| (*to, *revision)).collect::<Vec<_>>(),
        [(conn, 4)]
    );
}

#[test]
fn authorized_request_resumes_withheld_subscription() {
    let mut node = fixture();
    let service = service(0);
    let conn = node.core.connect_client(1);
    authenticate(&mut node, conn, "eve");
    node.core.subscribe(conn, &service, true);
    node.core.confirm_subscribe(conn, &service, 1);
    let first = node.core.advance(600);
    assert_eq!(pushes(&first), [], "the permission is checked again before the first push");
    authenticate(&mut node, conn, "bob");
    node.core.subscribe(conn, &service, true);
    let mut effects = node.core.confirm_subscribe(conn, &service, 1);
    effects.extend(node.core.drain());
    assert_eq!(pushes(&effects), [], "the first push is delayed");
    assert_eq!(pushes(&node.core.advance(600)).len(), 1, "the first push is sent after its delay");
}

#[test]
fn config_and_naming_fuzzy_watches_end_without_permission() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    authenticate(&mut node, conn, "bob");
    let watch = r#"{"groupKeyPattern":"public>>g>>*","watchType":"WATCH","initializing":true}"#;
    node.call(conn, RequestKind::ConfigFuzzyWatch, watch);
    let done = node.core.advance(1_000);
    ack_pushes(&mut node, &done);
    let done = node.core.advance(1_000);
    ack_pushes(&mut node, &done);
    assert_eq!(pushes(&node.publish("a", "x")).len(), 1);
    set_permission(&mut node, false);
    assert_eq!(pushes(&node.publish("b", "x")), []);
    assert_eq!(node.core.home.config_watches.patterns().len(), 0, "ended");

    let naming = node.core.connect_client(2);
    authenticate(&mut node, naming, "eve");
    let watch = r#"{"groupKeyPattern":"public>>*>>*","watchType":"WATCH","initializing":true}"#;
    let sent = node.call(naming, RequestKind::NamingFuzzyWatch, watch);
    let [CoreRequest::Watch { waiter, watch }] = requests(&sent)[..] else { panic!("{sent:?}") };
    let body = crate::response::naming::health_check_response();
    let (waiter, watch, differences) = (*waiter, watch.clone(), Vec::new());
    node.core.deliver_reply(CoreReply::FuzzyWatched { waiter, watch, body, differences });
    let effects = node.core.advance(2_000);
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
