//! End-to-end test: one agent runs and configures a real nginx; others run its upstreams.

use crate::agent::support::{BackgroundLoad, child_pids, publish};
use nacre_testkit::agent::{Agent, AgentEnv};
use nacre_testkit::http::get_text;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::skip::has_programs;
use nacre_testkit::wait::until;
use rustix::process::Signal;

/// The nginx config template. Retries are disabled, so a dead upstream causes a failed request.
const TEMPLATE: &str = "
daemon off;
pid nginx.pid;
events {}
http {
    access_log off;
    {% for kind in ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'] %}
    {{ kind }}_temp_path temp;
    {% endfor %}
    {{ configs.extra }}
    upstream orders {
        {% for it in services.orders %}server {{ it.address }} max_fails=0;{% endfor %}
    }
    server {
        listen 127.0.0.1:PORT;
        location / { proxy_pass http://orders; proxy_next_upstream off; }
        location /state {
            return 200 \"$pid {{ services.orders | map(attribute='port') | join(' ') }}\";
        }
    }
}
";

struct Nginx {
    agent: Agent,
    port: u16,
}

impl Nginx {
    fn start(home: &AgentEnv) -> Self {
        let port = free_port();
        home.write("nginx.j2", TEMPLATE.replace("PORT", &port.to_string()));
        let nginx = "nginx -e stderr -p .";
        let agent = home.start(&format!(
            "--config extra --watch orders --template nginx.j2=nginx.conf --on-change SIGHUP \
             --validate '{nginx} -qt -c $NACRE_FILE' --stop-signal SIGQUIT -- {nginx} -c nginx.conf"
        ));
        Self { agent, port }
    }

    /// Also waits until the workers with the old config have exited.
    fn wait_for_upstreams(&self, ports: &[u16]) {
        let ports = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(" ");
        until(&format!("nginx uses {ports}"), || {
            let workers = child_pids(self.agent.pid()).into_iter().flat_map(child_pids);
            let expected: Vec<_> = workers.map(|pid| format!("{pid} {ports}")).collect();
            get_text(self.port, "/state").is_some_and(|state| expected == [state])
        });
    }

    /// Replaces the only upstream. A second SIGTERM cuts the old agent's drain short.
    fn redeploy(&self, home: &AgentEnv, (mut old, old_port): (Agent, u16)) -> (Agent, u16) {
        let (new, port) = home.start_application("--drain 1h");
        self.wait_for_upstreams(&[old_port.min(port), old_port.max(port)]);
        old.signal(Signal::TERM);
        self.wait_for_upstreams(&[port]);
        old.signal(Signal::TERM);
        old.assert_exit(0);
        (new, port)
    }
}

#[test]
fn no_request_fails_during_redeploys_and_cluster_restarts() {
    if !has_programs(&["nginx", "python3"]) {
        return;
    }
    let mut cluster = Nodes::start(3);
    until("the cluster has a leader", || cluster.publish(0, "probe", "1"));
    publish(&cluster.nodes[0], "extra", "# nothing");
    let home =
        AgentEnv::new(&cluster.nodes.iter().map(Server::address).collect::<Vec<_>>().join(","));
    let (nginx, mut upstream) = (Nginx::start(&home), home.start_application("--drain 1h"));
    nginx.wait_for_upstreams(&[upstream.1]);
    let port = nginx.port;
    let load = BackgroundLoad::start(move || {
        assert!(get_text(port, "/").is_some(), "a request has failed")
    });

    for node in &mut cluster.nodes {
        assert!(node.terminate().success());
        node.start_again();
        load.wait_for_progress();
    }
    upstream = nginx.redeploy(&home, upstream);
    cluster.nodes.iter().for_each(Server::send_sigterm);
    for node in &mut cluster.nodes {
        node.wait_exit(nacre_testkit::wait::WAIT).expect("the node stops");
    }
    nginx.agent.wait_status("/live", false);
    load.wait_for_progress();
    cluster.nodes.iter_mut().for_each(Server::respawn);
    cluster.nodes.iter_mut().for_each(Server::wait_ready);
    upstream = nginx.redeploy(&home, upstream);

    let good = home.read("nginx.conf");
    until("the cluster has a leader", || cluster.publish(0, "probe", "2"));
    publish(&cluster.nodes[0], "extra", "no such directive;");
    nginx.agent.wait_for_problem("validation failed");
    upstream.0.signal(Signal::TERM);
    nginx.agent.wait_for_problem("has 0 healthy instances");
    load.finish();
    assert_eq!(home.read("nginx.conf"), good);
    assert_eq!(nginx.agent.event_count("child_started"), 1);
}
