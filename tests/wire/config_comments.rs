//! Tests of the comments that can be attached to a config publish.

use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::{data_dir, run_tool, scratch_dir};
use nacre_testkit::values::url_encode;
use serde_json::{Value, json};

const CONFIG: &str = "/nacos/v3/admin/cs/config?groupName=g&dataId=d";
const GRAY: &str = "/nacos/v3/admin/cs/config/gray?groupName=g&dataId=d&grayName=beta&content=gray\
                    &grayType=beta&grayVersion=1.0.0&grayRuleExp=::1";

fn publish(server: &Server, content: &str, comment: &str) {
    send_ok(server, "POST", &format!("{CONFIG}&content={content}&comment={}", url_encode(comment)));
}

fn get_history(server: &Server) -> Vec<Value> {
    let path = "/nacos/v3/admin/cs/history/list?groupName=g&dataId=d&pageNo=1&pageSize=9";
    send_ok(server, "GET", path).json()["data"]["pageItems"].as_array().expect("rows").clone()
}

fn comments(server: &Server) -> Value {
    get_history(server).iter().map(|row| row["comment"].clone()).collect()
}

#[test]
fn publish_comments_survive_history_trimming_restart_and_restore() {
    let mut server = Server::start_with(&["-D", "nacre.config.history.max-entries=4"]);
    let text = "扩容 \"pool\"\n😀";
    publish(&server, "1", "trimmed");
    publish(&server, "2", text);
    publish(&server, "3", "");
    send_ok(&server, "POST", &format!("{GRAY}&comment=canary"));
    let directory = scratch_dir("comments");
    send_ok(&server, "POST", "/nacos/v1/cs/configs?group=g&dataId=d&content=4&comment=v1");
    let backup = directory.path().join("backup");
    run_tool(&data_dir(&server), &["backup", backup.to_str().unwrap()]).expect_ok();
    server.kill_and_restart();
    let home = Directory::new("comments-restored");
    run_tool(&home.path().join("data"), &["restore", backup.to_str().unwrap()]).expect_ok();
    for server in [server, Server::start_in(home, &[], &[])] {
        assert_eq!(comments(&server), json!(["v1", "canary", null, text]));
        let id = get_history(&server)[3]["id"].as_str().unwrap().to_owned();
        let path = format!("/nacos/v3/console/cs/history/detail?groupName=g&dataId=d&nid={id}");
        let change = send_ok(&server, "GET", &path).json()["data"].take();
        assert_eq!((&change["comment"], &change["updatedContent"]), (&json!(text), &json!("2")));
    }
}

#[test]
fn blank_comment_is_omitted_and_a_long_one_is_rejected() {
    let server = Server::start();
    publish(&server, "1", " ");
    let rejected =
        send(&server, "POST", &format!("{CONFIG}&content=2&comment={}", "x".repeat(513)));
    assert_eq!(rejected.status, 400);
    assert!(rejected.text().contains("too long comment, over 512"), "{rejected:?}");
    assert_eq!(comments(&server), json!([null]));
    let longest = "配".repeat(512);
    publish(&server, "2", &longest);
    assert_eq!(comments(&server), json!([longest, null]));
}
