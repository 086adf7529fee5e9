//! Tests with archives written by servers and repacked by users.

use super::*;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

fn archived_config(data_id: &str, content: &str) -> Item {
    Item {
        data_id: data_id.to_owned(),
        group: "G".to_owned(),
        content: content.to_owned(),
        config_type: "yaml".to_owned(),
        app_name: "shop".to_owned(),
        description: "it's \"quoted\": \u{e9}\nand: more \\".to_owned(),
        tags: "a,b".to_owned(),
    }
}

fn pack(items: impl Iterator<Item = Item> + Clone, form: MetadataFormat) -> io::Result<Vec<u8>> {
    let (mut writer, mut packed) = (ArchiveWriter::new(items, form), Vec::new());
    loop {
        match writer.next_chunk()? {
            chunk if chunk.is_empty() => return Ok(packed),
            chunk => packed.extend(chunk),
        }
    }
}

#[test]
fn large_archive_is_written_in_bounded_chunks() {
    // Random hex text, which compresses to about half its size.
    let mut state = 7_u64;
    let mut noise = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        format!("{:08x}", state >> 32)
    };
    let content: String = (0..8_192).map(|_| noise()).collect();
    let items: Vec<_> = (0..64).map(|n| archived_config(&format!("{n}.yaml"), &content)).collect();
    let mut writer = ArchiveWriter::new(items.iter().cloned(), MetadataFormat::New);
    let (mut packed, mut chunk_count) = (Vec::new(), 0);
    loop {
        let next = writer.next_chunk().unwrap();
        assert!(next.len() <= CHUNK_BYTES, "{}", next.len());
        if next.is_empty() {
            break;
        }
        packed.extend(next);
        chunk_count += 1;
    }
    assert!(chunk_count > 4, "{chunk_count}");
    assert_eq!(unpack(&packed, false).unwrap().items, items);
}

#[test]
fn pack_and_unpack_round_trip() {
    let items = vec![archived_config("a.yaml", "x: 1\n"), archived_config("b", "\u{4f60}")];
    let packed = pack(items.iter().cloned(), MetadataFormat::New).unwrap();
    let unpacked = unpack(&packed, false).unwrap();
    assert_eq!(unpacked, UnpackedArchive { items: items.clone(), unrecognized: vec![] });
    let old = pack(items.iter().cloned(), MetadataFormat::Old).unwrap();
    assert!(matches!(unpack(&old, false), Err(ArchiveError::Metadata(_))));
    let unpacked = unpack(&old, true).unwrap();
    let names: Vec<_> =
        unpacked.items.iter().map(|item| (&*item.data_id, &*item.app_name)).collect();
    assert_eq!(names, [("a.yaml", "shop"), ("b", "shop")]);
    assert!(
        unpack(&pack(std::iter::empty(), MetadataFormat::New).unwrap(), false)
            .unwrap()
            .items
            .is_empty()
    );
}

fn zip_file(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        zip.start_file(*name, SimpleFileOptions::default()).unwrap();
        zip.write_all(content).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Returns the configs as `group/dataId type content`, and the non-config entries' names.
fn summarize(unpacked: &UnpackedArchive) -> (Vec<String>, Vec<&str>) {
    let describe = |item: &Item| {
        format!("{}/{} {} {}", item.group, item.data_id, item.config_type, item.content)
    };
    let others = unpacked.unrecognized.iter().map(|other| &*other.name);
    (unpacked.items.iter().map(describe).collect(), others.collect())
}

fn reasons(unpacked: &UnpackedArchive) -> Vec<&str> {
    unpacked.unrecognized.iter().map(|other| &*other.reason).collect()
}

fn metadata_error(metadata: &[u8]) -> String {
    match unpack(&zip_file(&[(METADATA, metadata), ("G/a", b"x")]), false) {
        Err(ArchiveError::Metadata(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn metadata_accepts_any_yaml_style() {
    let plain = "metadata:\n- group: G\n  dataId: a\n  type: yaml\n  desc: x y\n";
    let changed = |from: &str, to: &str| plain.replace(from, to).into_bytes();
    let utf_16 = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let texts = [
        plain.as_bytes().to_vec(),
        changed("\n", "\r\n"),
        changed("\n", "\r"),
        changed("metadata", "\u{feff}metadata"),
        utf_16,
        format!("---\n{plain}...\n").into_bytes(),
        format!("# from the old server\n\n{plain}").into_bytes(),
        changed("yaml", "yaml  # as before"),
        changed("type: yaml", "tenant: dev\n  tags: [a, {b: c}]\n  type: YML"),
        plain.replace("\n  ", "\n    ").replace("- ", "  - ").into_bytes(),
        changed("x y", "x\n    y"),
        changed("x y", ">-\n    x\n    y"),
        changed("x y", "'x y'"),
        changed("group: G", "group: H\n  group: G"),
        b"{metadata: [{group: G, dataId: a, type: yaml, desc: x y}]}".to_vec(),
        br#"{"metadata": [{"group": "G", "dataId": "a", "type": "yaml", "desc": "x y"}]}"#.to_vec(),
        changed("metadata:", "!!com.alibaba.nacos.config.server.model.ConfigMetadata\nmetadata:"),
    ];
    for text in texts {
        let source = String::from_utf8_lossy(&text);
        let unpacked = unpack(&zip_file(&[(METADATA, &text), ("G/a", b"1")]), false);
        let unpacked = unpacked.unwrap_or_else(|bad| panic!("{source}: {bad:?}"));
        assert_eq!(summarize(&unpacked), (vec!["G/a yaml 1".to_owned()], vec![]), "{source}");
        assert_eq!(unpacked.items[0].description, "x y", "{source}");
    }
}

#[test]
fn yaml_metadata_values_that_look_like_numbers_or_bools_stay_strings() {
    let text = "metadata:\n- group: 0x10\n  dataId: 1.10\n  type: text\n  appName: no\n  \
                configTags: ~\n  desc: |-\n    one\n    two: 2\n";
    let expected = Item {
        data_id: "1.10".to_owned(),
        group: "0x10".to_owned(),
        config_type: "text".to_owned(),
        app_name: "no".to_owned(),
        description: "one\ntwo: 2".to_owned(),
        ..Item::default()
    };
    assert_eq!(metadata::parse_metadata(text), Ok(vec![expected]));
}

#[test]
fn archive_metadata_errors_include_their_location_in_the_file() {
    for (text, expected) in [
        ("", "the list 'metadata' is missing"),
        ("other:\n- a: b\n", "the list 'metadata' is missing"),
        ("metadata:\n- {group: G, dataId: a}\n", "config 1 \"a\" has no type"),
        ("metadata:\n- {group: G, dataId: a, type: text}\n- {group: G}\n", "config 2 \"\" has no"),
        ("metadata:\n- {group: '', dataId: a, type: text}\n", "config 1 \"a\" has no group"),
        ("metadata:\n- dataId: \"a\n", "line 2"),
        ("metadata:\n  a: b\n", "line 2"),
        ("metadata", "line 1"),
        ("metadata:\n- dataId: a\n\tgroup: G\n", "line 2"),
        ("metadata:\n- dataId: [a]\n", "line 2"),
        ("metadata: []\n---\nmetadata: []\n", "multiple documents are not supported"),
    ] {
        let error = metadata_error(text.as_bytes());
        assert!(error.starts_with(".metadata.yml: "), "{text}: {error}");
        assert!(error.contains(expected), "{text}: {error}");
    }
    let error = metadata_error(b"metadata:\n# \xc4\xe3\n");
    assert_eq!(error, ".metadata.yml: line 2 is not UTF-8: save it as UTF-8");
}

#[test]
fn metadata_alias_expansion_and_depth_are_limited() {
    let long = "x".repeat(1_000_000);
    let repeated = format!("metadata:\n- &a\n  desc: {long}\n{}", "- *a\n".repeat(1_000));
    let deep = (0..1_000).map(|level| format!("{}a:\n", " ".repeat(level))).collect::<String>();
    for text in [repeated, deep] {
        let error = metadata_error(text.as_bytes());
        assert!(error.ends_with("exceeds the size or nesting limit"), "{error}");
    }
    let error = metadata_error(format!("metadata: {}", "[".repeat(100_000)).as_bytes());
    assert!(error.contains("line 1"), "{error}");
}

#[test]
fn metadata_supports_the_maximum_number_of_entries() {
    let one = Item { config_type: "text".to_owned(), group: "G".to_owned(), ..Item::default() };
    let named = |number| Item { data_id: format!("d{number}"), ..one.clone() };
    let items: Vec<Item> = (0..ENTRIES_MAX).map(named).collect();
    let text: String = items.iter().map(metadata::encode_metadata_entry).collect();
    assert!(metadata::parse_metadata(&format!("metadata:\n{text}")).unwrap() == items);
}

/// Characters that some YAML parsers treat specially.
const SPECIAL_CHARS: &str = "[\\x01-\\xff\u{2028}\u{feff}\u{fffe}\u{ffff}]{0,9}";

proptest! {
    // The default location would be outside this crate, because it has no `src` directory.
    #![proptest_config(ProptestConfig::with_failure_persistence(FileFailurePersistence::Direct(
        "proptest-regressions/archive/tests.txt",
    )))]

    #[test]
    fn any_description_round_trips_through_metadata(text in "\\PC{0,40}", odd in SPECIAL_CHARS) {
        let item = Item { description: text + &odd, ..archived_config("a", "") };
        let described = format!("metadata:\n{}", metadata::encode_metadata_entry(&item));
        prop_assert_eq!(metadata::parse_metadata(&described), Ok(vec![item]));
    }

    #[test]
    fn corrupt_archive_does_not_panic(at in any::<prop::sample::Index>(), byte: u8, text in "[-a:{}&*\n ]{0,30}") {
        let metadata = format!("metadata:\n{text}");
        let mut file = zip_file(&[(METADATA, metadata.as_bytes()), ("a/b", b"x"), ("c\\d", b"y")]);
        let _ = unpack(&file, false);
        *at.get_mut(&mut file) = byte;
        let _ = (unpack(&file, false), unpack(&file, true));
    }
}

/// An AppleDouble file, in which macOS stores attributes of another file.
const APPLE_DOUBLE: &[u8] = b"\0\x05\x16\x07\0\x02\0\0Mac OS X        \0\x02\xb0";

#[test]
fn non_config_entries_are_reported_and_skipped() {
    let entries: [(&str, &[u8]); 8] = [
        ("G/a.yaml", b"\xef\xbb\xbfa: 1"),
        ("G/b.yaml", b"b: \xc4\xe3"),
        ("__MACOSX/G/._a.yaml", APPLE_DOUBLE),
        ("__MACOSX/._G", APPLE_DOUBLE),
        (".DS_Store", b"\0\0\0\x01Bud1"),
        ("notes", b"x"),
        ("G/deeper/c", b"x"),
        ("../../etc", b"x"),
    ];
    let unpacked = unpack(&zip_file(&entries), true).unwrap();
    let (configs, others) = summarize(&unpacked);
    assert_eq!(configs, ["G/a.yaml yaml \u{feff}a: 1"]);
    assert_eq!(others[..4], ["G/b.yaml", "__MACOSX/G/._a.yaml", "__MACOSX/._G", ".DS_Store"]);
    assert_eq!(others[4..], ["notes", "G/deeper/c", "../../etc"]);
    assert_eq!(reasons(&unpacked)[0], "line 1 is not UTF-8: save it as UTF-8");
    assert_eq!(reasons(&unpacked)[5], INVALID_PATH);

    let listed = b"metadata:\n- {group: G, dataId: b.yaml, type: yaml}\n\
                   - {group: G, dataId: gone, type: text}\n\
                   - {group: G, dataId: a.yaml, type: yaml}\n\
                   - {group: G/deeper, dataId: c, type: text}\n";
    let entries = [&entries[..], &[(METADATA, listed)]].concat();
    let unpacked = unpack(&zip_file(&entries), false).unwrap();
    let (configs, others) = summarize(&unpacked);
    assert_eq!(configs, ["G/a.yaml yaml \u{feff}a: 1"]);
    assert_eq!(others[..4], ["G/b.yaml", "G/gone", "G/deeper/c", "../../etc"]);
    let actual_reasons = reasons(&unpacked);
    assert_eq!(actual_reasons[1], "listed in .metadata.yml, but missing from the archive");
    assert_eq!(actual_reasons[2..4], [INVALID_PATH, "not listed in .metadata.yml"]);
    assert_eq!(others.len(), 8);
}

#[test]
fn config_type_defaults_to_the_file_extension() {
    for (data_id, config_type) in [
        ("a.yaml", "yaml"),
        ("a.b.YML", "yaml"),
        ("a.properties", "properties"),
        ("a.json", "json"),
        ("a.xml", "xml"),
        ("a.htm", "html"),
        ("a.toml", "toml"),
        ("a.txt", "text"),
        ("a.conf", "text"),
        ("yaml", "text"),
    ] {
        let unpacked = unpack(&zip_file(&[(&format!("G/{data_id}"), b"x")]), true).unwrap();
        assert_eq!(unpacked.items[0].config_type, config_type, "{data_id}");
    }
}

#[test]
fn legacy_archive_metadata_accepts_any_line_ending() {
    let meta = "G.a~yaml.app=shop\nG.b.app = till \n";
    let with_mark = format!("\u{feff}{meta}");
    for text in [meta, &meta.replace('\n', "\r\n"), &meta.replace('\n', "\r"), &with_mark] {
        let entries: [(&str, &[u8]); 3] =
            [(OLD_METADATA, text.as_bytes()), ("G/a.yaml", b"1"), ("G/b", b"2")];
        let unpacked = unpack(&zip_file(&entries), true).unwrap();
        let names: Vec<_> = unpacked.items.iter().map(|item| &*item.app_name).collect();
        assert_eq!(names, ["shop", "till"], "{text:?}");
    }
}

#[test]
fn entry_paths_are_normalized() {
    let listed: &[u8] = b"metadata:\n- {group: G, dataId: a, type: text}\n";
    let repacked: [(&str, &[u8]); 4] = [
        ("export/.metadata.yml", listed),
        ("export/G/a", b"x"),
        ("export/.DS_Store", b"\0"),
        ("__MACOSX/export/._G", APPLE_DOUBLE),
    ];
    type TestCase<'a> = (&'a [(&'a str, &'a [u8])], &'a [&'a str]);
    let cases: [TestCase<'_>; 3] = [
        (&[("G\\a", b"x"), (METADATA, listed)], &[]),
        (&[("./G/a", b"x"), ("./.metadata.yml", listed)], &[]),
        // An export that was unpacked, then zipped again with its top-level directory.
        (&repacked, &["export/.DS_Store", "__MACOSX/export/._G"]),
    ];
    for (entries, others) in cases {
        for may_be_old in [false, true] {
            let unpacked = unpack(&zip_file(entries), may_be_old).unwrap();
            assert_eq!(summarize(&unpacked), (vec!["G/a text x".to_owned()], others.to_vec()));
        }
    }
    let configs = |names: [&str; 3]| {
        let unpacked = unpack(&zip_file(&names.map(|name| (name, &b"x"[..]))), true).unwrap();
        summarize(&unpacked).0
    };
    assert_eq!(configs(["export/G/a", "export/H/b", "export/.x"]), ["G/a text x", "H/b text x"]);
    // Not a common top-level directory: `G` is a group, and `G/H/b` is nested too deeply.
    assert_eq!(configs(["G/.env", "G/a", "G/H/b"]), ["G/.env text x", "G/a text x"]);
}

#[test]
fn invalid_archive_is_rejected_with_a_reason() {
    let error_text = |bytes: &[u8], may_be_old| match unpack(bytes, may_be_old) {
        Err(ArchiveError::Memory) => unreachable!("tests have no memory limit"),
        Err(ArchiveError::Zip(reason) | ArchiveError::Metadata(reason)) => reason,
        Ok(unpacked) => panic!("{unpacked:?}"),
    };
    assert!(error_text(b"nonsense", true).starts_with("not a zip file: "));
    assert!(
        error_text(&zip_file(&[("G/a", b"x")]), false)
            .starts_with("the archive has no .metadata.yml")
    );
    let two = zip_file(&[("G/a", b"12"), ("G/b", b"34")]);
    assert_eq!(read_entries(&two, 4).map(|entries| entries.len()), Ok(2));
    let reason = "the archive unpacks to more than 3 bytes".to_owned();
    assert_eq!(read_entries(&two, 3), Err(ArchiveError::Zip(reason)));
}
