//! Skills: drafts, uploads, downloads, visibility and discovery.

mod archives;
mod cli;

use crate::ai::mcp::field_values;
use crate::ai::support::*;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::io::{Cursor, Read, Write};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

const ADMIN: &str = "/v3/admin/ai/skills";
const CLIENT: &str = "/v3/client/ai/skills";

fn url(suffix: &str) -> String {
    format!("{ADMIN}/{suffix}")
}

/// Builds an uncompressed zip archive. Files that end with `.sh` are executable.
pub fn zip_archive(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        let options = SimpleFileOptions::default()
            .compression_method(CompressionMethod::Stored)
            .unix_permissions(if name.ends_with(".sh") { 0o755 } else { 0o644 });
        zip.start_file(*name, options).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn unzip(reply: &Response) -> BTreeMap<String, Vec<u8>> {
    assert_eq!(reply.status, 200, "{}", reply.text());
    let mut zip = ZipArchive::new(Cursor::new(&reply.body)).unwrap();
    let read = |index| {
        let (mut entry, mut bytes) = (zip.by_index(index).unwrap(), Vec::new());
        entry.read_to_end(&mut bytes).unwrap();
        let name = entry.name().unwrap().into_owned();
        assert_eq!(entry.unix_mode().unwrap() & 0o100 != 0, name.ends_with(".sh"), "{name}");
        (name, bytes)
    };
    (0..ZipArchive::new(Cursor::new(&reply.body)).unwrap().len()).map(read).collect()
}

/// Builds a `SKILL.md`. `more` holds additional front matter lines.
fn skill_md(name: &str, more: &str) -> Vec<u8> {
    format!("---\nname: {name}\ndescription: About {name}\n{more}---\n# Rules\n").into_bytes()
}

fn upload(http: &Http, fields: &[(&str, &str)], archive: &[u8]) -> Response {
    http.upload(&url("upload"), fields, "skill.zip", archive)
}

fn publish_skill(http: &Http, name: &str, files: &[(&str, &[u8])]) {
    let main = skill_md(name, "");
    let archive = zip_archive(&[&[("SKILL.md", &main[..])], files].concat());
    assert_eq!(upload(http, &[], &archive).data(), name);
    http.post(&url("submit"), &[("skillName", name)]).data();
}

fn set_public(http: &Http, name: &str) {
    http.put(&url("scope"), &[("skillName", name), ("scope", "PUBLIC")]).data();
}

#[test]
fn download_has_nacos_headers_and_supports_conditional_requests() {
    let (http, name) = (shared_node().admin(0), ("name", "headers"));
    let missing = http.get(CLIENT, &[name]);
    assert_eq!((missing.status, missing.code()), (404, 20004));
    publish_skill(&http, "headers", &[("scripts/run.sh", b"one")]);
    let reply = http.get(CLIENT, &[name]);
    assert_eq!(unzip(&reply)["headers/scripts/run.sh"], b"one");
    let md5 = reply.header("x-nacos-skill-md5").unwrap();
    let etag = format!("\"{md5}\"");
    for (header, expected) in [
        ("content-type", "application/zip"),
        ("etag", &etag),
        ("x-nacos-skill-resolved-version", "0.0.1"),
        (
            "content-disposition",
            "attachment; filename=\"headers.zip\"; filename*=UTF-8''headers.zip",
        ),
    ] {
        assert_eq!(reply.header(header), Some(expected));
    }
    let by_etag = shared_node().admin(0).with_header("if-none-match", &etag).get(CLIENT, &[name]);
    for reply in [http.get(CLIENT, &[name, ("md5", md5)]), by_etag] {
        assert_eq!((reply.status, reply.body.len()), (304, 0));
        assert_eq!(reply.header("etag"), Some(etag.as_str()));
        assert_eq!(reply.header("x-nacos-skill-md5"), Some(md5));
        assert_eq!(reply.header("x-nacos-skill-resolved-version"), None);
    }

    publish_skill(&http, "headers", &[("scripts/run.sh", b"two")]);
    let script = |fields: &[(&str, &str)]| {
        unzip(&http.get(CLIENT, fields)).remove("headers/scripts/run.sh").unwrap()
    };
    assert_eq!(script(&[name, ("md5", md5)]), b"two");
    assert_eq!(script(&[name, ("version", "0.0.1")]), b"one");
    assert_eq!(http.get(CLIENT, &[name, ("version", "0.0.3")]).code(), 20004);
}

#[test]
fn published_skill_versions_are_stored_in_nacos_layout() {
    let http = shared_node().admin(0);
    publish_skill(&http, "ab", &[("a/b", b"text"), ("cipher-aes-x", b"plain"), ("bin", b"\xff")]);
    let config = |data_id| http.read_config("skill_enc.6162__enc.302e302e31", data_id);
    assert_eq!(config("SKILL.md").unwrap().as_bytes(), skill_md("ab", ""));
    assert_eq!(config("enc.612f62").as_deref(), Some("text"));
    assert_eq!(config("enc.6369706865722d6165732d78").as_deref(), Some("plain"));
    assert_eq!(config("bin").as_deref(), Some("/w=="));
    let index = || http.read_config("skill_ab", "skill_index.json");
    let files = ["SKILL.md", "a/b", "bin", "cipher-aes-x"];
    let expected = json!({"labels": {"latest": "0.0.1"}, "versions": {"0.0.1": files}});
    assert_eq!(serde_json::from_str::<Value>(&index().unwrap()).unwrap(), expected);
    http.post(&url("offline"), &[("skillName", "ab"), ("scope", "skill")]).data();
    assert_eq!((index(), http.get(CLIENT, &[("name", "ab")]).status), (None, 404));
    http.delete(ADMIN, &[("skillName", "ab")]).data();
    assert_eq!((config("SKILL.md"), config("bin")), (None, None));
}

#[test]
fn upload_is_assigned_the_first_unused_candidate_version() {
    let (http, name) = (shared_node().admin(0), ("skillName", "versions"));
    let archive = |front: &str, meta: &str| {
        zip_archive(&[("SKILL.md", &skill_md("versions", front)), ("_meta.json", meta.as_bytes())])
    };
    let meta = r#"{"version":"3.0.0"}"#;
    let all = archive("version: 1.10\nmetadata:\n  version: '2.0.0'\n", meta);
    for expected in ["1.10.0", "2.0.0", "3.0.0", "4.0.0", "4.0.1"] {
        upload(&http, &[("targetVersion", "4.0.0")], &all).data();
        assert_eq!(http.post(&url("submit"), &[name]).data(), expected);
    }
    assert_eq!(upload(&http, &[("targetVersion", "next")], &all).status, 400);
    assert_eq!(upload(&http, &[("uploadAction", "OVERWRITE_DRAFT")], &all).status, 409);

    upload(&http, &[], &all).data();
    assert_eq!(upload(&http, &[], &archive("", "{}")).status, 409);
    for (front, expected) in [("", "4.0.2"), ("version: 5.0.0\n", "5.0.0")] {
        upload(&http, &[("overwrite", "true")], &archive(front, "{}")).data();
        let meta = http.get(ADMIN, &[name]).data();
        assert_eq!(meta["editingVersion"], expected);
        assert_eq!(meta["versions"].as_array().unwrap().len(), 6);
        let files = unzip(&http.get(&url("version/download"), &[name, ("version", expected)]));
        assert_eq!(files["versions/_meta.json"], b"{}");
    }
}

#[test]
fn editing_skill_card_keeps_resource_files() {
    let (http, name) = (shared_node().admin(0), ("skillName", "cards"));
    publish_skill(
        &http,
        "cards",
        &[("a/b.sh", b"1"), ("a_b.sh", b"2"), ("logo", b"\0\xff"), ("e", b"")],
    );
    let before = unzip(&http.get(CLIENT, &[("name", "cards")]));
    assert_eq!(http.post(&url("draft"), &[name, ("basedOnVersion", "0.0.1")]).data(), "0.0.2");
    let mut card = http.get(&url("version"), &[name, ("version", "0.0.2")]).data();
    assert_eq!(card["resource"]["a_b__sh"]["type"], "a");
    assert_eq!(card["resource"]["logo"]["metadata"]["encoding"], "base64");
    card["skillMd"] = "Only a body".into();
    let update = |card: &Value| http.put(&url("draft"), &[("skillCard", &card.to_string())]);
    update(&card).data();
    for (pointer, value, cause) in [
        ("/resource/e/type", "..", "'..'"),
        ("/resource/e/name", "SKILL.md", "duplicate"),
        ("/resource/logo/content", "?", "Base64"),
        ("/skillMd", "---\nname: other\ndescription: d\n---\n", "has the name"),
    ] {
        let mut card = card.clone();
        *card.pointer_mut(pointer).unwrap() = value.into();
        let reply = update(&card);
        assert!(reply.status == 400 && reply.text().contains(cause), "{}", reply.text());
    }
    http.post(&url("submit"), &[name]).data();
    let mut expected = before;
    let main = "---\nname: \"cards\"\ndescription: \"About cards\"\n---\n\nOnly a body";
    expected.insert("cards/SKILL.md".into(), main.into());
    assert_eq!(unzip(&http.get(CLIENT, &[("name", "cards")])), expected);
}

#[test]
fn batch_upload_stores_valid_entries_and_reports_the_rest() {
    let http = shared_node().admin(0);
    upload(&http, &[], &zip_archive(&[("SKILL.md", &skill_md("batch-draft", ""))])).data();
    let archive = zip_archive(&[
        ("repo/LICENSE", b"text"),
        ("repo/.git/HEAD", b"text"),
        ("repo/docs/a/index.txt", b"text"),
        ("repo/s/a/SKILL.md", &skill_md("batch-good", "")),
        ("repo/s/a/example/SKILL.md", b"not a skill of its own"),
        ("repo/s/b/SKILL.md", b"no front matter"),
        ("repo/s/c/SKILL.md", &skill_md("batch-draft", "")),
        ("repo/s/d/SKILL.md", &skill_md("batch-short", "version: 2\n")),
        ("repo/s/e/SKILL.md", &skill_md("batch-good", "")),
    ]);
    let names = || {
        let list = http.get(&url("list"), &[("skillName", "batch-"), ("search", "blur")]).data();
        field_values(&list["pageItems"], "name")
    };
    let checked = http.upload(&url("upload/precheck"), &[], "all.zip", &archive).data();
    let invalid = "INVALID_SKILL";
    let codes = ["NOT_A_SKILL", "READY", invalid, "DRAFT_EXISTS", "VERSION_ADJUSTED", invalid];
    assert_eq!(field_values(&checked, "precheckCode"), json!(codes));
    assert_eq!([&checked[4]["entryPath"], &checked[4]["targetVersion"]], ["repo/s/d/", "2.0.0"]);
    assert_eq!(names(), json!(["batch-draft"]));

    let result = http.upload(&url("upload/batch"), &[], "all.zip", &archive).data();
    assert_eq!(result["succeeded"], json!(["batch-good", "batch-short"]));
    let failed = ["repo/docs", "repo/s/b", "batch-draft", "repo/s/e"];
    assert_eq!(field_values(&result["failed"], "name"), json!(failed));
    let codes = json!(["NOT_A_SKILL", null, invalid, "UPLOAD_FAILED", null, invalid]);
    assert_eq!(field_values(&result["results"], "errorCode"), codes);
    assert_eq!(names(), json!(["batch-draft", "batch-good", "batch-short"]));
}

#[test]
fn private_skill_is_not_found_for_other_users() {
    let fixture = TestCluster::start_node(&["nacos.plugin.auth.nacos.anonymous.ai.enabled=true"]);
    let owner = fixture.create_user(0, "owner", &[("public:*:ai/*", "rw")]);
    let other = fixture.create_user(0, "other", &[("public:*:ai/*", "rw")]);
    let reader = fixture.create_user(0, "reader", &[("public:*:ai/*", "r")]);
    let (anonymous, name) = (fixture.anonymous_client(0), [("name", "secret")]);
    let missing = other.get(CLIENT, &name);
    publish_skill(&owner, "secret", &[]);
    assert_eq!(owner.get(CLIENT, &name).status, 200);
    for http in [&other, &anonymous] {
        let reply = http.get(CLIENT, &name);
        assert_eq!((reply.status, reply.text()), (404, missing.text()));
        assert_eq!(http.get(&url("list"), &[]).data()["totalCount"], 0);
    }
    assert_eq!(other.get(&url("version/download"), &[("skillName", "secret")]).status, 404);
    assert_eq!(other.get("/v3/client/ai/skills/search", &[]).data()["totalCount"], 0);
    assert_eq!(other.get("/v3/client/ai/resources/search", &[]).data()["items"], json!([]));
    for (http, name) in [(&other, "secret"), (&reader, "new")] {
        let archive = zip_archive(&[("SKILL.md", &skill_md(name, ""))]);
        assert_eq!(upload(http, &[("overwrite", "true")], &archive).status, 403);
        assert_eq!(upload(&anonymous, &[], &archive).status, 403);
        let checked = http.upload(&url("upload/precheck"), &[], "a.zip", &archive).data();
        assert_eq!(checked[0]["precheckCode"], "NO_PERMISSION");
    }

    set_public(&owner, "secret");
    for http in [&other, &reader, &anonymous] {
        assert_eq!(http.get(CLIENT, &name).status, 200);
        assert_eq!(http.get(&url("list"), &[]).data()["totalCount"], 1);
    }
    assert_eq!(
        fixture.anonymous_client(0).with_header("accessToken", "wrong").get(CLIENT, &name).status,
        403
    );
    assert_eq!(shared_node().anonymous_client(0).get(CLIENT, &name).status, 403);
}

#[test]
fn discovery_serves_public_online_skills() {
    let (http, registry) = (shared_node().admin(0), shared_node().mcp_registry_client(0));
    publish_skill(&http, "wk-files", &[("docs/说明 1.html", b"<script>"), ("logo", b"\xff")]);
    for name in ["wk-single", "wk-private", "wk-disabled"] {
        publish_skill(&http, name, &[]);
    }
    for name in ["wk-draft", "wk-single"] {
        let main = format!("---\nname: {name}\ndescription: Unpublished\n---\n");
        upload(&http, &[], &zip_archive(&[("SKILL.md", main.as_bytes())])).data();
    }
    for name in ["wk-files", "wk-single", "wk-disabled", "wk-draft"] {
        set_public(&http, name);
    }
    http.post(&url("offline"), &[("skillName", "wk-disabled")]).data();

    let get = |suffix: &str| registry.get(&format!("/registry/public/.well-known/{suffix}"), &[]);
    let own_skills = |mut index: Value| {
        let skills = index["skills"].as_array_mut().unwrap();
        skills.retain(|skill| skill["name"].as_str().unwrap().starts_with("wk-"));
        index["skills"].take()
    };
    let skills = own_skills(get("agent-skills/index.json").json());
    assert_eq!(field_values(&skills, "url"), json!(["wk-files.zip", "wk-single/SKILL.md"]));
    assert_eq!(field_values(&skills, "type"), json!(["archive", "skill-md"]));
    assert_eq!(skills[1]["description"], "About wk-single");
    for skill in skills.as_array().unwrap() {
        let reply = get(&format!("agent-skills/{}", skill["url"].as_str().unwrap()));
        assert_eq!(skill["digest"], format!("sha256:{}", hex::encode(Sha256::digest(&reply.body))));
    }
    // Digests are stored at upload, so future nacre releases must build an identical archive.
    assert_eq!(
        skills[0]["digest"],
        "sha256:4a149d8a2de1f53878abe2a102f3e01e58ce909dbd96e5477a8fd1c539261ea4"
    );
    let files = json!(["SKILL.md", "docs/说明 1.html", "logo"]);
    assert_eq!(json!(unzip(&get("agent-skills/wk-files.zip")).keys().collect::<Vec<_>>()), files);
    assert_eq!(own_skills(get("skills/index.json").json())[0]["files"], files);
    assert_eq!(get("skills/wk-files/logo").body, b"\xff");
    let page = get("skills/wk-files/docs/%E8%AF%B4%E6%98%8E%201.html");
    assert_eq!(page.body, b"<script>");
    assert_eq!(page.header("content-type"), Some("text/plain;charset=UTF-8"));
    for file in ["wk-private.zip", "wk-disabled/SKILL.md", "wk-draft/SKILL.md", "wk-files/none"] {
        assert_eq!(get(&format!("agent-skills/{file}")).status, 404, "{file}");
    }
    let found = registry.get("/registry/public/api/search", &[("q", "wk-")]).json();
    assert_eq!(field_values(&found["skills"], "id"), json!(["wk-files", "wk-single"]));
}

#[test]
fn a_resource_search_pages_through_all_types() {
    let http = shared_node().admin(0);
    publish_skill(&http, "needle-a", &[]);
    publish_skill(&http, "needle-b", &[]);
    upload(&http, &[], &zip_archive(&[("SKILL.md", &skill_md("needle-draft", ""))])).data();
    http.put(&url("biz-tags"), &[("skillName", "needle-b"), ("bizTags", "x,y")]).data();
    let prompt = [("promptKey", "needle-p"), ("version", "1"), ("template", "text")];
    http.post("/v3/admin/ai/prompt", &prompt).data();
    let search = |fields: &[(&str, &str)]| {
        http.get("/v3/client/ai/resources/search", &[&[("query", "NEEDLE")], fields].concat())
    };
    let first = search(&[("limit", "2")]).data();
    assert_eq!(field_values(&first["items"], "resourceName"), json!(["needle-p", "needle-a"]));
    let second =
        search(&[("limit", "2"), ("cursor", first["nextCursor"].as_str().unwrap())]).data();
    assert_eq!(field_values(&second["items"], "resourceName"), json!(["needle-b"]));
    assert_eq!(second["nextCursor"], Value::Null);
    assert_eq!(search(&[("tagsAll", "x"), ("tagsAll", "y")]).data()["items"], second["items"]);
    let prompts = search(&[("resourceTypes", "prompt")]).data();
    assert_eq!(field_values(&prompts["items"], "resourceType"), json!(["prompt"]));
    assert_eq!(search(&[("tagsAll", "x"); 33]).status, 400);
    for field in [("limit", "101"), ("cursor", "none"), ("resourceTypes", "lock")] {
        assert_eq!(search(&[field]).status, 400, "{field:?}");
    }
}
