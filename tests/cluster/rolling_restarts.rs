//! Where the clients of a stopping node go, and what their moves cost.

use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::testbed::{Testbed, wait_for, wait_until};
use std::time::{Duration, Instant};

const ALL: [usize; 3] = [0, 1, 2];

/// A client that chooses its servers as the Java SDK does: the named one, or else the next.
struct App {
    number: usize,
    /// It uses only configs if this is 0.
    services: usize,
    client: Client,
    node: usize,
    /// Its position in its list of servers. A named server does not change it.
    position: usize,
    moves: usize,
}

impl App {
    fn start(bed: &Testbed, number: usize, services: usize, node: usize) -> Self {
        let client = Self::connect(bed, node, number, services).expect("a registration");
        Self { number, services, client, node, position: node, moves: 0 }
    }

    fn connect(bed: &Testbed, node: usize, number: usize, services: usize) -> Option<Client> {
        let profile = Profile::for_module(if services == 0 { "config" } else { "naming" });
        let client = Client::connect(bed[node].endpoint().grpc(), profile).ok()?;

        let methods: String =
            (0..100).map(|method| format!("m{}", method * (number + 1))).collect();
        let own = instance("127.0.0.1", 1 + number as u16, &[("methods", &methods)]);
        for service in 0..services {
            client.register(&ServiceName::public(format!("s{service}")), &own).ok()?;
        }
        Some(client)
    }

    fn follow_redirect(&mut self, bed: &Testbed) {
        let pushes = self.client.drain_pushes();
        let Some(push) = pushes.iter().find(|it| it.kind == "ConnectResetRequest") else { return };
        let body: serde_json::Value = serde_json::from_slice(&push.body).expect("JSON");
        let is_named = |node: &usize| body["serverIp"] == bed[*node].endpoint().ip().to_string();
        let mut named = ALL.into_iter().find(is_named);

        (self.client, self.node) = wait_for("a node that accepts the client", || {
            let node = named.take().unwrap_or_else(|| {
                self.position = (self.position + 1) % ALL.len();
                self.position
            });
            let client = Self::connect(bed, node, self.number, self.services);
            client.map(|client| (client, node)).ok_or("no connection")
        });
        self.moves += 1;
    }
}

fn follow_redirects(bed: &Testbed, apps: &mut [App]) {
    apps.iter_mut().for_each(|app| app.follow_redirect(bed));
}

fn stop(bed: &mut Testbed, apps: &mut [App], node: usize) {
    bed[node].signal(rustix::process::Signal::TERM);
    wait_until("the clients have left", || {
        follow_redirects(bed, apps);
        apps.iter().all(|app| app.node != node)
    });
    assert!(bed[node].wait_exit().success());
}

fn restart(bed: &mut Testbed, apps: &mut [App], node: usize) {
    stop(bed, apps, node);
    bed[node].start();
    wait_until("the node is ready", || bed[node].endpoint().is_ready());
}

fn on_each_node(apps: &[App], is_counted: impl Fn(&App) -> bool) -> [usize; 3] {
    ALL.map(|node| apps.iter().filter(|app| app.node == node && is_counted(app)).count())
}

fn wait_for_work(bed: &Testbed, apps: &[App]) {
    for node in ALL {
        let own = apps.iter().filter(|app| app.node == node);
        let work = own.map(|app| 1 + app.services).sum::<usize>() as f64;
        wait_until("the work is counted", || {
            bed[node].endpoint().metric("nacre_client_work") == Some(work)
        });
    }
}

#[test]
fn a_rolling_restart_spreads_the_clients_and_moves_few_twice() {
    let mut bed = Testbed::start_direct_cluster();
    let mut apps = Vec::from_iter((0..90).map(|n| App::start(&bed, n, 1, n % 3)));
    wait_for_work(&bed, &apps);

    for node in ALL {
        restart(&mut bed, &mut apps, node);
        let counts = on_each_node(&apps, |_| true);
        assert!(counts.iter().all(|count| count * 10 <= apps.len() * 7), "{counts:?}");
    }

    let moves: usize = apps.iter().map(|app| app.moves).sum();
    assert!(moves * 10 <= apps.len() * 16, "{moves} moves of {} clients", apps.len());
    for node in ALL {
        wait_until("each is listed once", || bed[node].endpoint().instance_count("s0") == Ok(90));
    }
}

#[test]
fn a_moved_instance_costs_about_as_much_replication_as_a_new_one() {
    let (mut bed, _) = Testbed::start_cluster(&["nacre.cluster.balance=false"]);
    let sent = |bed: &Testbed, node: usize| {
        let series = r#"nacre_distro_bytes_total{path="core_link",direction="sent"}"#;
        bed[node].endpoint().metric(series).expect("a metric")
    };
    let wait_for_replication = |bed: &Testbed, node: usize| {
        wait_until("all instances have arrived", || {
            let metric = |name| bed[node].endpoint().metric(name);
            metric("nacre_instances") == Some(3_000.0)
                && metric("nacre_instances_retained") == Some(0.0)
        });
    };

    let before = sent(&bed, 0);
    let mut apps = Vec::from_iter((0..30).map(|n| App::start(&bed, n, 100, 0)));
    [1, 2].into_iter().for_each(|node| wait_for_replication(&bed, node));
    let new = (sent(&bed, 0) - before) / 2.0;

    let before = sent(&bed, 1) + sent(&bed, 2);
    stop(&mut bed, &mut apps, 0);
    [1, 2].into_iter().for_each(|node| wait_for_replication(&bed, node));
    let moved = sent(&bed, 1) + sent(&bed, 2) - before;

    assert!(moved < 1.5 * new, "{new} bytes for each peer at first, and {moved} after the move");
}

#[test]
fn rebalancing_evens_out_the_work_although_the_connections_are_even() {
    let bed = Testbed::start_direct_cluster();
    let services = |n: usize| if n.is_multiple_of(3) { 9 } else { 0 };
    let mut apps = Vec::new();
    for n in 0..270 {
        apps.push(App::start(&bed, n, services(n), n % 3));
        follow_redirects(&bed, &mut apps);
    }

    // The 90 providers have 900 of 1,080 units of work, of which a node may keep 400.
    let deadline = Instant::now() + Duration::from_secs(120);
    while let counts @ [(47..), ..] = on_each_node(&apps, |app| app.services > 0) {
        assert!(Instant::now() < deadline, "the providers are divided as {counts:?}");
        follow_redirects(&bed, &mut apps);
        std::thread::sleep(Duration::from_millis(20));
    }

    let [_, second, third] = on_each_node(&apps, |app| app.services > 0);
    assert!(second >= 15 && third >= 15, "{second} and {third} providers");
    assert!(apps.iter().all(|app| app.moves <= 1));
    assert!(!bed[0].log().contains("rebalancing has no effect"));
}
