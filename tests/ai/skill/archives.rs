//! Tests of skill uploads: real-world archives, corrupt archives and size limits.

use super::{ADMIN, CLIENT, skill_md, unzip, upload, url, zip_archive};
use crate::ai::support::*;
use std::collections::BTreeMap;
use std::io::Cursor;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// Field offsets within a zip central directory header.
const FLAGS_OFFSET: usize = 8;
const SIZE_OFFSET: usize = 24;

/// Overwrites a field of the last header of the central directory.
fn patch_central_header(mut archive: Vec<u8>, offset: usize, bytes: &[u8]) -> Vec<u8> {
    let header = archive.windows(4).rposition(|part| part == b"PK\x01\x02").unwrap();
    archive[header + offset..][..bytes.len()].copy_from_slice(bytes);
    archive
}

fn replace_bytes(mut archive: Vec<u8>, old: &[u8], new: &[u8]) -> Vec<u8> {
    while let Some(start) = archive.windows(old.len()).position(|part| part == old) {
        archive[start..][..old.len()].copy_from_slice(new);
    }
    archive
}

fn assert_rejected(reply: &Response, status: u16, cause: &str) {
    let text = reply.text();
    assert!(reply.status == status && text.contains(cause), "{cause}: {} {text}", reply.status);
}

#[test]
fn skill_download_returns_uploaded_bytes() {
    let http = shared_node().admin(0);
    let (nested, long) = (zip_archive(&[("inner.txt", b"text")]), "长".repeat(70));
    let files: [(&str, &[u8]); 10] = [
        ("参考/说明 (1).md", "你好\r\n".as_bytes()),
        ("scripts/__init__.py", b""),
        ("scripts/run.sh", b"#!/bin/sh\n"),
        ("blank", b" \n"),
        ("bom.txt", b"\xef\xbb\xbftext"),
        ("gbk.txt", b"\xc4\xe3\xba\xc3"),
        ("nul", b"a\0b"),
        (".gitignore", b"x"),
        ("template.docx", &nested),
        (&long, b"x"),
    ];
    let plain = String::from_utf8(skill_md("real", "")).unwrap();
    let utf_16 = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (prefix, separator, main) in [
        ("", "/", plain.clone().into_bytes()),
        ("./", "/", format!("\u{feff}{plain}").into_bytes()),
        ("Real Skill/", "/", plain.replace('\n', "\r\n").into_bytes()),
        ("repo-main\\real\\", "\\", utf_16),
        ("", "/", skill_md("real", "hint: [a] [b]\nwhen: Use it: often\nmetadata:\n  a: b\n")),
    ] {
        let skill_files = || files.iter().copied().chain([("SKILL.md", &main[..])]);
        let junk = [(".DS_Store", &b"\0"[..]), ("._SKILL.md", b"\0"), ("scripts/", b"")];
        let mut entries: Vec<_> = skill_files()
            .chain(junk)
            .map(|(name, bytes)| (format!("{prefix}{}", name.replace('/', separator)), bytes))
            .collect();
        entries.push(("__MACOSX/real/._SKILL.md".to_owned(), b"\0"));
        let entries: Vec<_> = entries.iter().map(|(name, bytes)| (&**name, *bytes)).collect();
        assert_eq!(upload(&http, &[], &zip_archive(&entries)).data(), "real", "{prefix}");
        http.post(&url("submit"), &[("skillName", "real")]).data();
        let expected: BTreeMap<_, _> =
            skill_files().map(|(name, bytes)| (format!("real/{name}"), bytes.to_vec())).collect();
        assert_eq!(unzip(&http.get(CLIENT, &[("name", "real")])), expected, "{prefix}");
        let card = http.get(&url("version"), &[("skillName", "real")]).data();
        assert_eq!(card["description"], "About real");
        assert!(card["skillMd"].as_str().unwrap().starts_with("---"));
    }
}

#[test]
fn a_bad_archive_is_rejected_with_its_cause() {
    let (http, main) = (shared_node().admin(0), skill_md("bad", ""));
    let with = |name: &str| zip_archive(&[("SKILL.md", &main), (name, b"content")]);
    let only = |text: &[u8]| zip_archive(&[("SKILL.md", text)]);
    let mut link = ZipWriter::new_append(Cursor::new(only(&main))).unwrap();
    link.add_symlink("link", "target", SimpleFileOptions::default()).unwrap();
    let nested = zip_archive(&[("old.zip", &only(&main)), ("padding", &[0; 200])]);
    for (archive, cause) in [
        (with("../x"), "'..'"),
        (with("a\\..\\..\\x"), "'..'"),
        (with("/x"), "absolute"),
        (with("C:\\x"), "absolute"),
        (with("a\nb"), "control character"),
        (with(&"x".repeat(256)), "255 bytes"),
        (with("./SKILL.md"), "duplicate"),
        (replace_bytes(with("SKILL.mX"), b"SKILL.mX", b"SKILL.md"), "duplicate"),
        (with("SKILL.md/x"), "a file and a directory"),
        (replace_bytes(with("name.txt"), b"name.txt", b"\xc4\xe3\xba\xc3.txt"), "not UTF-8"),
        (link.finish().unwrap().into_inner(), "symbolic link"),
        (patch_central_header(with("x"), FLAGS_OFFSET, &[1]), "encrypted"),
        (
            patch_central_header(with("x"), SIZE_OFFSET, &(1_u32 << 30).to_le_bytes()),
            "more than 64 MiB",
        ),
        (patch_central_header(with("x"), SIZE_OFFSET, &[2]), "larger than its declared"),
        (replace_bytes(with("x"), b"content", b"CONTENT"), "cannot be decompressed"),
        (with("x")[..150].to_vec(), "truncated"),
        (nested[..nested.len() - 200].to_vec(), "truncated"),
        (main.clone(), "not a zip archive"),
        (zip_archive(&[]), "no SKILL.md"),
        (zip_archive(&[("bad/SKILL.md.txt", &main)]), "no SKILL.md; rename"),
        (zip_archive(&[("a/SKILL.md", &main), ("b/SKILL.md", &main)]), "expected one"),
        (zip_archive(&[("a/SKILL.md", &main), ("LICENSE", b"text")]), "is outside"),
        (only(b""), "front matter"),
        (only(b"---\nname: bad\n---\n"), "no description"),
        (only(b"---\ndescription: text\n---\n"), "no name"),
        (only(b"---\nname: bad\ndescription: \xc4\xe3\n---\n"), "line 3 is not UTF-8"),
        (only(&skill_md("bad", "name: twice\n")), "line 4"),
        (only(&skill_md("bad", &"# comment\n".repeat(7_000))), "longer than"),
        (only(&skill_md("../Bad", "")), "invalid skill name"),
    ] {
        assert_rejected(&upload(&http, &[], &archive), 400, cause);
    }
    assert_rejected(&http.post(&url("upload"), &[]), 400, "'file'");
    assert_eq!(http.get(ADMIN, &[("skillName", "bad")]).status, 404);
}

#[test]
fn uploads_over_size_or_count_limits_are_rejected() {
    let fixture =
        TestCluster::start_node(&["nacos.ai.skill.zip.max-upload-size-mb=1", "maxContent=4000"]);
    let (http, main) = (fixture.admin(0), skill_md("large", ""));
    let with = |bytes: &[u8]| zip_archive(&[("SKILL.md", &main), ("data", bytes)]);
    let many = |count: usize, file: &str| {
        let names: Vec<_> = (0..count).map(|index| format!("{index}/{file}")).collect();
        let mut entries: Vec<_> = names.iter().map(|name| (&**name, &b""[..])).collect();
        entries.extend((file != "SKILL.md").then_some(("SKILL.md", &main[..])));
        zip_archive(&entries)
    };
    for (archive, status, cause) in [
        (with(&vec![b'x'; 1 << 20]), 413, "the limit is 1048576"),
        (with(&[0xff; 3_001]), 400, "4004 bytes as a config; the limit is 4000"),
        (with(&b"PK\x05\x06".repeat(65)), 400, "other archives"),
        (many(500, "x"), 400, "501 files"),
        (many(4_000, "x"), 400, "4000 entries"),
    ] {
        assert_rejected(&upload(&http, &[], &archive), status, cause);
    }
    let batch = http.upload(&url("upload/batch"), &[], "all.zip", &many(101, "SKILL.md"));
    assert_rejected(&batch, 400, "101 skills");
    let template = "x".repeat(4_000);
    let prompt = [("promptKey", "large"), ("template", &template)];
    assert_rejected(&http.post("/v3/admin/ai/prompt/draft", &prompt), 413, "the limit is");
    let configs = || http.get("/v3/admin/core/namespace/list", &[]).data()[0]["configCount"].take();
    assert_eq!(configs(), 0);
    for (limit, count) in
        [("upload_bytes", 1), ("content_bytes", 2), ("archive", 2), ("files", 1), ("batch", 1)]
    {
        assert_eq!(http.metric(&format!("nacre_ai_limits_total{{limit=\"{limit}\"}}")), count);
    }
    upload(&http, &[], &with(&[0xff; 3_000])).data();
    assert_ne!(configs(), 0);
}
