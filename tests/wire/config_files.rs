//! Export, import and cloning of configs (`http-api.md` 2.2; `config.md` 14, 19).

use crate::wire::support::*;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{FORM, Response, send, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

pub const CONFIGS: &str = "/nacos/v1/cs/configs";
pub const ADMIN: &str = "/nacos/v3/admin/cs/config";

pub fn create_namespace(server: &Server, id: &str) {
    let path = format!("/nacos/v1/console/namespaces?customNamespaceId={id}&namespaceName={id}");
    assert_eq!(send_ok(server, "POST", &path).text(), "true");
}

pub fn publish_ok(server: &Server, namespace: &str, data_id: &str, content: &str, more: &str) {
    let path =
        format!("{CONFIGS}?dataId={data_id}&group=G&tenant={namespace}&content={content}&{more}");
    assert_eq!(send_ok(server, "POST", &path).text(), "true");
}

pub fn content(server: &Server, namespace: &str, data_id: &str) -> Option<String> {
    let path = format!("{CONFIGS}?dataId={data_id}&group=G&tenant={namespace}");
    let response = send(server, "GET", &path);
    (response.status == 200).then(|| response.text().to_owned())
}

pub fn get_config_detail(server: &Server, namespace: &str, data_id: &str) -> Value {
    let path = format!("{ADMIN}?dataId={data_id}&groupName=G&namespaceId={namespace}");
    send_ok(server, "GET", &path).json()["data"].clone()
}

/// Uploads the file as multipart form data, as a browser does.
pub fn import(server: &Server, path: &str, file: &[u8]) -> Response {
    let mut body = b"--edge\r\nContent-Disposition: form-data; name=\"file\"; \
                     filename=\"configs.zip\"\r\nContent-Type: application/zip\r\n\r\n"
        .to_vec();
    body.extend_from_slice(file);
    body.extend_from_slice(b"\r\n--edge--\r\n");
    let lines = "content-type: multipart/form-data; boundary=edge\r\n";
    send_with(server, "POST", path, lines, &body)
}

pub fn code_and_data(response: &Response) -> (i64, Value) {
    assert_eq!(response.status, 200, "{}", response.text());
    let json = response.json();
    (json["code"].as_i64().expect("a code"), json["data"].clone())
}

pub fn config_key(data_id: &str) -> Value {
    json!({"dataId": data_id, "group": "G"})
}

#[test]
fn exported_configs_can_be_imported_with_each_conflict_policy() {
    let server = shared_server();
    for id in ["files-from", "files-to"] {
        create_namespace(&server, id);
    }
    publish_ok(
        &server,
        "files-from",
        "a.yaml",
        "a%3A+1",
        "type=yaml&desc=it's+%22a%22&appName=shop",
    );
    publish_ok(&server, "files-from", "b", "%E4%BD%A0", "");
    publish_ok(&server, "files-from", "c", "c", "");
    let file = send_ok(&server, "GET", &format!("{ADMIN}/export?namespaceId=files-from"));
    let name = file.header("content-disposition").expect("a name");
    assert!(name.starts_with("attachment;filename=nacos_config_export_20"), "{name}");
    assert!(name.ends_with(".zip") && file.body.starts_with(b"PK"), "{name}");

    let path = |policy: &str| format!("{ADMIN}/import?namespaceId=files-to&policy={policy}");
    let result = code_and_data(&import(&server, &path("ABORT"), &file.body));
    assert_eq!(result, (0, json!({"succCount": 3, "skipCount": 0})));
    assert_eq!(content(&server, "files-to", "b").as_deref(), Some("\u{4f60}"));
    let imported = get_config_detail(&server, "files-to", "a.yaml");
    assert_eq!((&imported["type"], &imported["desc"]), (&json!("yaml"), &json!("it's \"a\"")));
    assert_eq!(imported["appName"], "shop");

    // Set up the target so that only the file's second config exists, with different content.
    for data_id in ["a.yaml", "c"] {
        let path = format!("{CONFIGS}?dataId={data_id}&group=G&tenant=files-to");
        send_ok(&server, "DELETE", &path);
    }
    publish_ok(&server, "files-to", "b", "changed", "");
    let aborted = code_and_data(&import(&server, &path("ABORT"), &file.body));
    let expected = json!({"succCount": 1, "skipCount": 1, "failData": [config_key("b")],
                          "skipData": [config_key("c")]});
    assert_eq!(aborted, (0, expected));
    assert_eq!(content(&server, "files-to", "c"), None, "ABORT stops at the first conflict");
    let skipped = code_and_data(&import(&server, &path("SKIP"), &file.body));
    let expected = json!({"succCount": 1, "skipCount": 2, "skipData": [config_key("a.yaml"), config_key("b")]});
    assert_eq!(skipped, (0, expected));
    assert_eq!(content(&server, "files-to", "b").as_deref(), Some("changed"));
    let all = code_and_data(&import(&server, &path("OVERWRITE"), &file.body));
    assert_eq!(all, (0, json!({"succCount": 3, "skipCount": 0})));
    assert_eq!(content(&server, "files-to", "b").as_deref(), Some("\u{4f60}"));
}

/// The content is barely compressible, and the server's memory must not grow by the export's size.
#[test]
fn large_export_is_streamed_and_can_be_imported() {
    let server = Server::start();
    for id in ["files-long", "files-long-to"] {
        create_namespace(&server, id);
    }
    let mut state = 9_u64;
    let content: String = std::iter::repeat_with(|| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        format!("{state:016x}")
    })
    .take(6_000)
    .collect();
    let mut http = RawConnection::connect(&server);
    for number in 0..60 {
        let config = format!("dataId=long-{number}&group=G&tenant=files-long&content={content}");
        assert_eq!(http.request_with("POST", CONFIGS, FORM, config.as_bytes()).status, 200);
    }
    let export = format!("{ADMIN}/export?namespaceId=files-long");
    let before = server.anonymous_rss_bytes();
    let file = send_ok(&server, "GET", &export);
    assert_eq!(file.header("transfer-encoding"), Some("chunked"));
    assert_eq!(file.header("content-length"), None);
    assert!(file.body.len() > 2_000_000, "{}", file.body.len());
    // Allow for the current chunk, the zip library's buffers, and pages the allocator retains.
    let grown = server.anonymous_rss_bytes().saturating_sub(before);
    assert!(grown < 16 * 1024 * 1024, "{grown} bytes");
    let path = format!("{ADMIN}/import?namespaceId=files-long-to&policy=ABORT");
    let result = code_and_data(&import(&server, &path, &file.body));
    assert_eq!(result, (0, json!({"succCount": 60, "skipCount": 0})));
    let last = self::content(&server, "files-long-to", "long-59");
    assert!(last.as_deref() == Some(&*content));
    // A client that disconnects during an export must release its export permit.
    for _ in 0..6 {
        let mut http = RawConnection::connect(&server);
        http.send_request("GET", &export, "", b"");
        drop(http);
    }
    until("an export permit is free", || send(&server, "GET", &export).status == 200);
}

/// Four clients that do not read their exports use all export permits, but block nothing else.
#[test]
fn slow_export_readers_do_not_block_searches() {
    let server = Server::start_with(&["--cores", "0"]);
    create_namespace(&server, "files-slow");
    // Even compressed to 75 %, this content overflows the socket buffer of a stalled client.
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut state = 7_u64;
    let mut letter = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(LETTERS[(state >> 58) as usize])
    };
    let content: String = (0..1_000_000).map(|_| letter()).collect();
    let mut http = RawConnection::connect(&server);
    for number in 0..7 {
        let config = format!("dataId=slow-{number}&group=G&tenant=files-slow&content={content}");
        assert_eq!(http.request_with("POST", CONFIGS, FORM, config.as_bytes()).status, 200);
    }
    let export = format!("{ADMIN}/export?namespaceId=files-slow");
    let mut readers: Vec<RawConnection> = (0..4).map(|_| RawConnection::connect(&server)).collect();
    readers.iter_mut().for_each(|reader| reader.send_request("GET", &export, "", b""));
    until_metric(&server, "nacre_config_exports", 4.0);
    let rejected = send(&server, "GET", &export);
    let message = "Too many concurrent exports, please try again later.";
    assert_eq!((rejected.status, &rejected.json()["data"]), (503, &message.into()));
    until_metric(&server, r#"nacre_limit_reached_total{limit="exports"}"#, 1.0);
    // Content searches also run on background threads, but have their own permits.
    for _ in 0..6 {
        let search = format!("{ADMIN}/list?pageNo=1&pageSize=9&search=blur&configDetail=nobody");
        assert_eq!(send(&server, "GET", &search).status, 200);
    }
    assert_eq!(metric(&server, r#"nacre_limit_reached_total{limit="searches"}"#), 0.0);
    assert_eq!(metric(&server, "nacre_config_exports"), 4.0, "the exports are still stalled");
    let last = readers.pop().and_then(|mut reader| reader.response()).expect("the complete export");
    assert!(last.status == 200 && last.body.len() > 5_000_000, "{}", last.body.len());
    drop(readers);
    until("all permits are free", || metric(&server, "nacre_config_exports") == 0.0);
}

#[test]
fn configs_are_exported_and_imported_through_v1_and_console_routes() {
    let server = shared_server();
    for id in ["files-v1", "files-v1-to"] {
        create_namespace(&server, id);
    }
    publish_ok(&server, "files-v1", "a.yaml", "a", "appName=shop&type=yaml&config_tags=x,y");
    publish_ok(&server, "files-v1", "b", "b", "");
    let v2 = send_ok(&server, "GET", &format!("{CONFIGS}?exportV2=true&tenant=files-v1&dataId=a*"));
    let to = format!("{CONFIGS}?import=true&namespace=files-v1-to&policy=OVERWRITE");
    assert_eq!(
        code_and_data(&import(&server, &to, &v2.body)),
        (200, json!({"succCount": 1, "skipCount": 0}))
    );
    let imported = get_config_detail(&server, "files-v1-to", "a.yaml");
    assert_eq!((&imported["configTags"], &imported["type"]), (&json!("x,y"), &json!("yaml")));
    let old = send_ok(&server, "GET", &format!("{CONFIGS}?export=true&tenant=files-v1"));
    assert_eq!(
        code_and_data(&import(&server, &to, &old.body)),
        (200, json!({"succCount": 2, "skipCount": 0}))
    );
    assert_eq!(get_config_detail(&server, "files-v1-to", "a.yaml")["appName"], "shop");
    let ids = [get_config_detail(&server, "files-v1", "b")["id"].clone()];
    let ids = ids[0].as_str().expect("an id");
    let path = format!("/v3/console/cs/config/export2?namespaceId=files-v1&ids={ids}");
    let one = send_ok(&server, "GET", &path);
    let to = "/v3/console/cs/config/import?namespaceId=files-v1-to&policy=SKIP";
    let expected = json!({"succCount": 0, "skipCount": 1, "skipData": [config_key("b")]});
    assert_eq!(code_and_data(&import(&server, to, &one.body)), (0, expected));
}

#[test]
fn invalid_imports_are_rejected_with_nacos_error_codes() {
    let server = shared_server();
    let path = format!("{ADMIN}/import?namespaceId=public");
    let code = |path: &str, file: &[u8]| code_and_data(&import(&server, path, file)).0;
    assert_eq!(code(&path, b"nonsense"), 100_004);
    assert_eq!(code(&path, b""), 100_005);
    assert_eq!(code(&format!("{ADMIN}/import?namespaceId=nowhere"), b"x"), 22_001);
    assert_eq!(code(&format!("{CONFIGS}?import=true&namespace=nowhere"), b"x"), 100_001);
    publish_ok(&server, "", "files-old", "x", "appName=shop");
    let old = send_ok(&server, "GET", &format!("{CONFIGS}?export=true&dataId=files-old"));
    assert_eq!(code(&path, &old.body), 100_002, "v3 rejects the old export format");
    let policy = import(&server, &format!("{path}&policy=ALL"), &old.body);
    assert_eq!((policy.status, &policy.json()["code"]), (400, &json!(20_002)));
    let lines = "content-type: multipart/form-data; boundary=edge\r\n";
    let response = send_with(&server, "POST", &path, lines, b"--edge");
    assert_eq!(response.status, 400);
    send_ok(&server, "DELETE", &format!("{CONFIGS}?dataId=files-old&group=G"));
}

#[test]
fn configs_are_cloned_through_v1_admin_and_console_routes() {
    let server = shared_server();
    for id in ["clone-from", "clone-to"] {
        create_namespace(&server, id);
    }
    publish_ok(&server, "clone-from", "a", "one", "type=json&desc=about");
    publish_ok(&server, "clone-from", "b", "two", "");
    let id = |data_id: &str| {
        let detail = get_config_detail(&server, "clone-from", data_id);
        detail["id"].as_str().expect("an id").to_owned()
    };
    let post = |path: &str, body: &Value| {
        let lines = "content-type: application/json\r\n";
        send_with(&server, "POST", path, lines, body.to_string().as_bytes())
    };
    let v1 = format!("{CONFIGS}?clone=true&tenant=clone-to&policy=ABORT");
    let body = json!([{"cfgId": id("a"), "dataId": "", "group": ""},
                      {"cfgId": id("b"), "dataId": "b2", "group": "G"}]);
    assert_eq!(code_and_data(&post(&v1, &body)), (200, json!({"succCount": 2, "skipCount": 0})));
    assert_eq!(content(&server, "clone-to", "b2").as_deref(), Some("two"));
    let cloned = get_config_detail(&server, "clone-to", "a");
    assert_eq!((&cloned["type"], &cloned["desc"]), (&json!("json"), &json!("about")));
    let admin = format!("{ADMIN}/clone?namespaceId=clone-to&policy=SKIP");
    let body = json!([{"configId": id("a"), "targetDataId": "a", "targetGroupName": "G"}]);
    let expected = json!({"succCount": 0, "skipCount": 1, "skipData": [config_key("a")]});
    assert_eq!(code_and_data(&post(&admin, &body)), (0, expected));
    let console = "/v3/console/cs/config/clone?targetNamespaceId=clone-to&policy=OVERWRITE";
    let body = json!([{"cfgId": id("b"), "dataId": "a", "group": null}]);
    assert_eq!(code_and_data(&post(console, &body)), (0, json!({"succCount": 1, "skipCount": 0})));
    assert_eq!(content(&server, "clone-to", "a").as_deref(), Some("two"));
    let md5 = |data_id| get_config_detail(&server, "clone-from", data_id)["md5"].take();
    let reviewed = |target: &str, source_md5: Value, cas_md5: Value| {
        let item =
            json!({"cfgId": id("a"), "dataId": target, "sourceMd5": source_md5, "casMd5": cas_md5});
        post(console, &json!([item]))
    };
    assert_eq!(reviewed("a", md5("b"), md5("b")).status, 409, "the source has changed");
    for (target, cas, count) in [("a", "a", 0), ("deleted", "b", 0), ("a", "b", 1)] {
        assert_eq!(
            code_and_data(&reviewed(target, md5("a"), md5(cas))).1["succCount"],
            count,
            "{target}"
        );
    }
    assert_eq!(code_and_data(&post(&admin, &json!([]))).0, 100_006);
    assert_eq!(code_and_data(&post(&admin, &json!([{"configId": 999_999_999}]))).0, 100_005);
    let nowhere = format!("{ADMIN}/clone?namespaceId=nowhere");
    assert_eq!(code_and_data(&post(&nowhere, &body)).0, 22_001);
    assert_eq!(post(&admin, &json!({"not": "a list"})).status, 400);
}

#[test]
fn config_ids_are_looked_up_in_the_named_namespace() {
    let server = Server::start();
    let [public, dev, prod] = ["public", "dev", "prod"].map(|namespace| {
        if namespace != "public" {
            create_namespace(&server, namespace);
        }
        publish_ok(&server, namespace, "a", namespace, "");
        get_config_detail(&server, namespace, "a")["id"].as_str().expect("an id").to_owned()
    });

    let console = "/v3/console/cs/config/clone?namespaceId=dev&targetNamespaceId";
    let admin = format!("{ADMIN}/clone?sourceNamespaceId=dev&namespaceId");
    for (name, route) in [("console", console), ("admin", &admin)] {
        let clone = |id: &str| {
            let body = json!([{"cfgId": id, "dataId": name}]).to_string();
            let lines = "content-type: application/json\r\n";
            send_with(&server, "POST", &format!("{route}="), lines, body.as_bytes()).code()
        };
        assert_eq!((clone(&prod), clone(&dev)), (100_005, 0), "{name}");
        assert_eq!(content(&server, "public", name).as_deref(), Some("dev"), "an empty target");
    }

    let remaining = || ["public", "dev", "prod"].map(|it| content(&server, it, "a").is_some());
    let delete = format!("{ADMIN}/batch?ids={public},{dev},{prod}");
    send_ok(&server, "DELETE", &format!("{delete}&namespaceId=dev"));
    assert_eq!(remaining(), [true, false, true]);
    send_ok(&server, "DELETE", &format!("{delete}&namespaceId="));
    assert_eq!(remaining(), [false, false, true]);
    // Maintainer SDKs before 3.2.3 send no namespace.
    send_ok(&server, "DELETE", &delete);
    assert_eq!(remaining(), [false; 3]);
}
