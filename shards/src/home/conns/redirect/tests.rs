use super::*;
use crate::home::fixture::{Fixture, body_text, pushes, service, setup};
use crate::message::Message;
use crate::settings::Settings;
use std::collections::BTreeMap;

const JAVA: &str = "Nacos-Java-Client:v3.1.1";
const GO: &str = "Nacos-Go-Client:v2.3.5";

fn cluster_node() -> Fixture {
    Fixture::new(Settings { has_peers: true, ..Settings::default() })
}

fn target(ip: &str, share: u64) -> Target {
    let address = ServerAddr { ip: ip.into(), port: "8848".into() };
    Target { address, share }
}

fn set_up(core: &mut Fixture, conn: ConnKey, sdk: &'static str, module: &'static str) {
    let mut setup = setup("sdk", module, false);
    setup.client_version = Some(sdk.into());
    core.handle(Message::Setup { conn, client_ip: "192.0.2.2", setup });
}

fn connect(core: &mut Fixture, slot: u32, sdk: &'static str, module: &'static str) -> ConnKey {
    let conn = core.connect(slot);
    set_up(core, conn, sdk, module);
    conn
}

/// A client whose work is 1 more than `services`.
fn connect_provider(core: &mut Fixture, slot: u32, services: u32) {
    let conn = connect(core, slot, JAVA, "naming");
    (0..services).for_each(|n| _ = core.register(conn, &service(n as usize), "registerInstance"));
}

/// The host that each redirected slot is told to use.
fn named_hosts(effects: &[Effect]) -> BTreeMap<u32, Option<String>> {
    let host = |effect: &Effect| {
        let Effect::Push { conn, body } = effect else { return None };
        let json: serde_json::Value = serde_json::from_str(&body_text(body)).unwrap();
        Some((conn.slot, json["serverIp"].as_str().map(str::to_owned)))
    };
    effects.iter().filter_map(host).collect()
}

fn stop(core: &mut Fixture, targets: Vec<Target>) -> BTreeMap<u32, Option<String>> {
    core.handle(Message::Stopping { targets });
    named_hosts(&core.drain())
}

#[test]
fn a_stopping_node_divides_the_work_by_the_shares() {
    let mut core = cluster_node();
    let services = |slot: u32| if slot.is_multiple_of(2) { 2 } else { 0 };
    (0..40).for_each(|slot| connect_provider(&mut core, slot, services(slot)));

    let hosts = stop(&mut core, vec![target("a", 1), target("b", 3)]);

    let on_a = hosts.iter().filter(|(_, host)| host.as_deref() == Some("a"));
    let work: u32 = on_a.map(|(slot, _)| 1 + services(*slot)).sum();
    assert!(hosts.len() == 40 && hosts.values().all(Option::is_some));
    assert!((18..=22).contains(&work), "{work} of 80");
}

#[test]
fn a_member_is_named_only_to_clients_that_cannot_go_astray() {
    for (sdk, is_proxied, is_named) in
        [(JAVA, false, true), (JAVA, true, false), (GO, false, false), ("Client:v1", false, false)]
    {
        let mut core = cluster_node();
        let conn = core.connect(0);
        if is_proxied {
            core.handle(Message::Proxied { conn, client: "192.0.2.1:80".parse().unwrap() });
        }
        set_up(&mut core, conn, sdk, "config");

        let hosts = stop(&mut core, vec![target("a", 1)]);

        assert_eq!(hosts[&0].is_some(), is_named, "{sdk}, {is_proxied}");
    }
}

#[test]
fn the_address_of_an_operator_is_named_to_any_client() {
    let mut core = cluster_node();
    let conn = connect(&mut core, 0, "Some-Client:v1", "config");

    let to = Destination::Address(target("a", 1).address);
    let effects = core.redirect(RedirectScope::Listed(vec![conn]), to);

    assert_eq!(named_hosts(&effects)[&0].as_deref(), Some("a"));
}

#[test]
fn lock_clients_stay_unless_the_node_cannot_write_or_is_left() {
    let to_member = || Destination::Members(vec![target("a", 1)]);
    for (clients, to, expected) in [
        (RedirectScope::Work { wanted: 9, max: 9 }, to_member(), 0),
        (RedirectScope::Optional, to_member(), 0),
        (RedirectScope::Optional, Destination::NEXT_SERVER, 1),
        (RedirectScope::Any(9), to_member(), 1),
    ] {
        let mut core = cluster_node();
        connect(&mut core, 0, JAVA, "lock");

        assert_eq!(pushes(&core.redirect(clients.clone(), to)).len(), expected, "{clients:?}");
    }
}

#[test]
fn rebalancing_takes_clients_of_each_kind_and_none_that_is_too_large() {
    let mut core = cluster_node();
    connect_provider(&mut core, 0, 100);
    (1..=100).for_each(|slot| connect_provider(&mut core, slot, u32::from(slot > 50)));
    assert_eq!(core.home.cx.env.counters.published, 150);

    let clients = RedirectScope::Work { wanted: 60, max: 61 };
    let slots = named_hosts(&core.redirect(clients, Destination::NEXT_SERVER));

    let (light, heavy) = (slots.range(1..=50).count(), slots.range(51..).count());
    assert!(!slots.contains_key(&0) && light >= 10 && heavy >= 10, "{slots:?}");
    assert!((60..=61).contains(&(light + 2 * heavy)), "{slots:?}");
}
