//! The AI registry on two nodes that share a database and learn of changes only by polling it.

use crate::database::support::*;
use nacre_testkit::database::DatabaseServer;
use nacre_testkit::server::Server;

fn write_prompt(node: &Server, operation: &str, form: &str) {
    let target = format!("/nacos/v3/admin/ai/prompt{operation}");
    let response = call(node, "POST", &target, &format!("promptKey=p&{form}"));
    assert_eq!(response.status, 200, "{operation} {form}: {}", response.text());
}

pub fn ai_writes_succeed_on_a_node_with_stale_state(engine: &mut DatabaseServer) {
    let nodes = [start_node(engine, &[]), start_node(engine, &[])];
    let assert_latest = |version: &str| {
        let rows = engine.sql("SELECT content FROM config_info WHERE data_id = 'p.json'");
        let is_current = |row: &String| row.contains(&format!("text-{version}"));
        assert!(!rows.is_empty() && rows.iter().all(is_current), "{version}: {rows:?}");
    };
    for (node, version) in nodes.iter().zip(["1", "2"]) {
        write_prompt(node, "", &format!("version={version}&template=text-{version}"));
        assert_latest(version);
    }
    // Each node's stale state makes its write look like a no-op, yet the write must take effect.
    for (node, version) in nodes.iter().zip(["1", "2"]).cycle().take(4) {
        write_prompt(node, "/online", &format!("version={version}"));
        assert_latest(version);
    }
    for (node, version) in nodes.iter().zip(["2", "1"]) {
        let target = format!("/nacos/v3/client/ai/prompt?promptKey=p&version={version}");
        assert_eq!(
            call(node, "GET", &target, "").json()["data"]["template"],
            format!("text-{version}")
        );
    }
}
