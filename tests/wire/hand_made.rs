//! Tests of files and parameters produced by editors, operating systems and tools. Every import
//! route must read them correctly, or reject them with the reason and location.

use crate::wire::config_files::{
    ADMIN, CONFIGS, code_and_data, config_key, content, create_namespace, get_config_detail,
    import, publish_ok,
};
use crate::wire::jobs::zip;
use crate::wire::support::*;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{FORM, Response, send, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const CONSOLE: &str = "/v3/console/cs/config";
const MULTIPART: &str = "content-type: multipart/form-data; boundary=edge\r\n";

/// AppleDouble: the attributes that macOS stores in a second file.
const APPLE_DOUBLE: &[u8] = b"\0\x05\x16\x07\0\x02\0\0Mac OS X        \0\x02\xb0";

fn import_routes(namespace: &str) -> [String; 3] {
    [
        format!("{CONFIGS}?import=true&namespace={namespace}&policy=overwrite"),
        format!("{ADMIN}/import?namespaceId={namespace}&policy=OVERWRITE"),
        format!("{CONSOLE}/import?namespaceId={namespace}&policy=OVERWRITE"),
    ]
}

/// Returns `data.reason`, where v1 puts the details of an error, or else `message`.
fn error_message(response: &Response) -> String {
    let json = response.json();
    let text = json["data"]["reason"].as_str().or_else(|| json["message"].as_str());
    text.unwrap_or_else(|| panic!("{json}")).to_owned()
}

fn post(server: &Server, path: &str, headers: &str, body: &[u8]) -> Response {
    RawConnection::connect(server).request_with("POST", path, headers, body)
}

#[test]
fn export_repacked_on_macos_or_windows_is_imported() {
    let server = shared_server();
    create_namespace(&server, "hand-packed");
    let metadata = b"\xef\xbb\xbf# of the old server\r\nmetadata:\r\n- group: G\r\n  dataId: a.yaml\r\n\
                     \x20 type: yaml  # as before\r\n  desc: |-\r\n    one\r\n    two\r\n  tenant: dev\r\n";
    let macos_zip = zip(&[
        ("export/.metadata.yml", metadata),
        ("export/G/a.yaml", b"a: 1"),
        ("export/G/b.yaml", b"b: \xc4\xe3"),
        ("__MACOSX/export/G/._a.yaml", APPLE_DOUBLE),
    ]);
    let windows_zip = zip(&[(".metadata.yml", metadata), ("G\\a.yaml", b"\xff\xfea\0:\0 \x001\0")]);
    for path in import_routes("hand-packed") {
        for (file, others) in [
            (&macos_zip, &["__MACOSX/export/G/._a.yaml", "export/G/b.yaml"][..]),
            (&windows_zip, &[]),
        ] {
            let config_path = format!("{CONFIGS}?dataId=a.yaml&group=G&tenant=hand-packed");
            send_ok(&server, "DELETE", &config_path);
            let (_, report) = code_and_data(&import(&server, &path, file));
            assert_eq!(report["succCount"], 1, "{path}: {report}");
            let names = report["unrecognizedData"].as_array().cloned().unwrap_or_default();
            let mut names: Vec<_> = names.iter().map(|other| other["itemName"].as_str()).collect();
            names.sort_unstable();
            assert_eq!(names, others.iter().map(|name| Some(*name)).collect::<Vec<_>>(), "{path}");
            assert_eq!(content(&server, "hand-packed", "a.yaml").as_deref(), Some("a: 1"));
            let config = get_config_detail(&server, "hand-packed", "a.yaml");
            assert_eq!((&config["type"], &config["desc"]), (&json!("yaml"), &json!("one\ntwo")));
        }
    }
}

#[test]
fn import_of_the_old_format_infers_types_from_file_extensions() {
    let server = shared_server();
    create_namespace(&server, "hand-old");
    let meta = b"G.one~yaml.app=shop\rG.two~properties.app=till\r";
    let old = zip(&[
        (".meta.yml", meta),
        ("G/one.yaml", b"a: 1"),
        ("G/two.properties", b"a=1"),
        ("G/three.json", b"{}"),
        ("G/four", b"a"),
    ]);
    let [v1, ..] = import_routes("hand-old");
    assert_eq!(code_and_data(&import(&server, &v1, &old)).1["succCount"], 4);
    for (data_id, config_type, application) in [
        ("one.yaml", "yaml", "shop"),
        ("two.properties", "properties", "till"),
        ("three.json", "json", ""),
        ("four", "text", ""),
    ] {
        let config = get_config_detail(&server, "hand-old", data_id);
        let expected = (&json!(config_type), &json!(application));
        assert_eq!((&config["type"], &config["appName"]), expected, "{data_id}");
    }
}

#[test]
fn config_tags_survive_every_export_and_import_route() {
    let server = shared_server();
    for id in ["hand-tags", "hand-tags-to"] {
        create_namespace(&server, id);
    }
    publish_ok(&server, "hand-tags", "a", "1", "config_tags=x,y&type=yaml");
    let to = import_routes("hand-tags-to");
    for (from, to) in [
        format!("{CONFIGS}?exportV2=true&tenant=hand-tags"),
        format!("{ADMIN}/export?namespaceId=hand-tags"),
        format!("{CONSOLE}/export2?namespaceId=hand-tags"),
    ]
    .iter()
    .zip(to)
    {
        let file = send_ok(&server, "GET", from);
        send(&server, "DELETE", &format!("{CONFIGS}?dataId=a&group=G&tenant=hand-tags-to"));
        assert_eq!(code_and_data(&import(&server, &to, &file.body)).1["succCount"], 1, "{from}");
        assert_eq!(get_config_detail(&server, "hand-tags-to", "a")["configTags"], "x,y", "{from}");
    }
}

#[test]
fn invalid_import_file_is_rejected_with_reason_and_location() {
    let server = shared_server();
    create_namespace(&server, "hand-bad");
    let metadata = |text: &'static str| zip(&[(".metadata.yml", text.as_bytes()), ("G/a", b"x")]);
    for path in import_routes("hand-bad") {
        for (file, code, reason) in [
            (b"nonsense".to_vec(), 100_004, "not a zip file"),
            (
                metadata("metadata:\n- {dataId: a, group: G}\n"),
                100_002,
                "config 1 \"a\" has no type",
            ),
            (metadata("metadata:\n- dataId: 'a\n"), 100_002, "line 2"),
            (metadata("metadata: []\n"), 100_005, "G/a: not listed in .metadata.yml"),
            (zip(&[(".metadata.yml", b"\xc4")]), 100_002, "line 1 is not UTF-8"),
        ] {
            let response = import(&server, &path, &file);
            assert_eq!(code_and_data(&response).0, code, "{path}: {}", response.text());
            assert!(error_message(&response).contains(reason), "{path}: {}", response.text());
        }
        let other =
            b"--edge\r\ncontent-disposition: form-data; name=zip; filename=a\r\n\r\nPK\r\n--edge--";
        let response = post(&server, &path, MULTIPART, other);
        assert!(
            error_message(&response).contains("with a part named 'file'"),
            "{}",
            response.text()
        );
        let bare = post(&server, &path, FORM, b"PK\x03\x04\xff\xff");
        assert_eq!(bare.status, 400);
        assert!(bare.text().contains("a file as multipart/form-data"), "{}", bare.text());
    }
    let odd = zip(&[
        (".metadata.yml", b"metadata:\n- {dataId: a b, group: G, type: text}\n"),
        ("G/a b", b"x"),
    ]);
    let (_, report) = code_and_data(&import(&server, &import_routes("hand-bad")[1], &odd));
    let failed = &report["failData"][0];
    assert_eq!((&failed["dataId"], &report["succCount"]), (&json!("a b"), &json!(0)));
    assert!(failed["reason"].as_str().is_some_and(|reason| reason.contains("dataId")), "{report}");
}

/// Tools written for Nacos match on the exact text of these error messages.
#[test]
fn import_reports_unmatched_files_and_metadata_with_nacos_messages() {
    let server = shared_server();
    create_namespace(&server, "hand-words");
    let listed = b"metadata:\n- {dataId: gone, group: G, type: text}\n\
                   - {dataId: a, group: G, type: text}\n";
    let odd = zip(&[(".metadata.yml", listed), ("G/a", b"x"), ("G/more", b"x")]);
    let [v1, v3, console] = import_routes("hand-words");
    let chinese = ["未在文件中找到: G/gone", "未在元数据中找到: G/more"];
    let english = ["Item not found in file: G/gone", "Item not found in metadata: G/more"];
    for (path, names) in [(&v1, chinese), (&v3, english), (&console, english)] {
        send(&server, "DELETE", &format!("{CONFIGS}?dataId=a&group=G&tenant=hand-words"));
        let (_, report) = code_and_data(&import(&server, path, &odd));
        assert_eq!((&report["succCount"], &report["unrecognizedCount"]), (&json!(1), &json!(2)));
        let others = report["unrecognizedData"].as_array().expect("a list");
        let others: Vec<_> = others.iter().map(|other| other["itemName"].as_str()).collect();
        assert_eq!(others, names.map(Some), "{path}");
    }
    let bad = zip(&[(".metadata.yml", b"metadata:\n- {group: G, type: yaml}\n"), ("G/a", b"x")]);
    let json = import(&server, &v1, &bad).json();
    assert_eq!((&json["code"], &json["message"]), (&json!(100_002), &json!("导入的元数据非法")));
}

#[test]
fn config_content_can_be_published_from_a_file() {
    let server = shared_server();
    create_namespace(&server, "hand-content");
    let part = |name: &str, more: &str, content: &[u8]| {
        let head = format!("--edge\r\ncontent-disposition: form-data; name={name}{more}\r\n\r\n");
        [head.as_bytes(), content, b"\r\n"].concat()
    };
    let publish = |path: &str, file: &[u8]| {
        let content = part("content", "; filename*=UTF-8''%E4%BD%A0.yaml", file);
        let group = part("group", "", b"G");
        let body = [content, part("dataId", "", b"a"), group, b"--edge--".to_vec()].concat();
        post(&server, &format!("{path}?tenant=hand-content&groupName=G"), MULTIPART, &body)
    };
    for path in [CONFIGS, "/nacos/v2/cs/config", ADMIN, CONSOLE] {
        for file in [&b"a: 1\n"[..], b"\xef\xbb\xbfa: 1\n", b"\xfe\xff\0a\0:\0 \x001\0\n"] {
            send(&server, "DELETE", &format!("{CONFIGS}?dataId=a&group=G&tenant=hand-content"));
            let response = publish(path, file);
            assert_eq!(response.status, 200, "{path}: {}", response.text());
            assert_eq!(content(&server, "hand-content", "a").as_deref(), Some("a: 1\n"), "{path}");
        }
        let rejected = publish(path, b"a: 1\nb: \xc4\xe3\n");
        assert_eq!(rejected.status, 400);
        assert!(rejected.text().contains("file 'content': line 2 is not UTF-8"), "{rejected:?}");
    }
}

#[test]
fn bodies_with_a_bom_utf16_or_trailing_newline_are_accepted() {
    let server = shared_server();
    let form = "serviceName=hand_form&ip=192.0.2.1&port=80&metadata=%7B%22lane%22%3A%22a%22%7D";
    let utf_16: Vec<u8> =
        "\u{feff}".encode_utf16().chain(form.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    for body in [format!("\u{feff}{form}\r\n").into_bytes(), utf_16] {
        let path = "/nacos/v1/ns/instance";
        let response = post(&server, path, FORM, &body);
        assert_eq!((response.status, response.text()), (200, "ok"));
        let found =
            send_ok(&server, "GET", &format!("{path}?serviceName=hand_form&ip=192.0.2.1&port=80"));
        assert_eq!(found.json()["metadata"], json!({"lane": "a"}));
        send_ok(&server, "DELETE", &format!("{path}?serviceName=hand_form&ip=192.0.2.1&port=80"));
    }
    for id in ["hand-json", "hand-json-to"] {
        create_namespace(&server, id);
    }
    publish_ok(&server, "hand-json", "a", "1", "type=yaml%0A");
    let found = get_config_detail(&server, "hand-json", "a");
    assert_eq!(found["type"], "yaml");
    let path = format!("{ADMIN}/clone?namespaceId=hand-json-to&policy=SKIP");
    let list = format!("\u{feff}{}", json!([{ "configId": found["id"] }]));
    let json = "content-type: application/json\r\n";
    assert_eq!(code_and_data(&post(&server, &path, json, list.as_bytes())).1["succCount"], 1);
    let skipped: Value = code_and_data(&post(&server, &path, json, list.as_bytes())).1;
    assert_eq!(skipped["skipData"], json!([config_key("a")]));
    let rejected = post(&server, &path, json, b"[\n{\"configId\":}]");
    assert!(rejected.status == 400 && rejected.text().contains("line 2 column 13"), "{rejected:?}");
}

#[test]
fn decoding_error_names_the_malformed_parameter() {
    let server = shared_server();
    let path = "/nacos/v1/ns/instance?serviceName=s&ip=192.0.2.1&port=1";
    for (query, reason) in [
        ("metadata={\"lane\":\"a\"}", "query parameter 'metadata' contains the character \""),
        ("metadata=lane=a b", "query parameter 'metadata' contains a space"),
        ("metadata=%C4%E3", "parameter 'metadata' is not UTF-8 at character 1 (byte 0xC4)"),
        ("metadata=100%", "parameter 'metadata' has a % at character 4"),
        ("metadata=a%00", "parameter 'metadata' contains a NUL character"),
    ] {
        let response = RawConnection::connect(&server).request("POST", &format!("{path}&{query}"));
        assert_eq!(response.status, 400, "{query}");
        assert!(response.text().contains(reason), "{query}: {}", response.text());
    }
    for (lines, body) in [
        (FORM, &b"a=1&metadata=x\xc4\xe3"[..]),
        (
            MULTIPART,
            b"--edge\r\ncontent-disposition: form-data; name=metadata\r\n\r\nx\xc4\r\n--edge--",
        ),
    ] {
        let response = post(&server, path, lines, body);
        let reason = "parameter 'metadata' is not UTF-8 at character 2 (byte 0xC4)";
        assert_eq!((response.status, response.text()), (400, reason));
    }
}
