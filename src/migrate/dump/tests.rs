use super::DumpError;
use super::statement::{TOKENS_MAX, Target};
use crate::file::ConfigFile;
use nacre_proto::charset::TextError;
use nacre_shards::config::md5::Md5;

const DUMPS: [&str; 2] = [include_str!("mysql.sql"), include_str!("postgresql.sql")];
const INSERT: &str = "INSERT INTO config_info (data_id, group_id, content, md5) VALUES";

fn read(bytes: &[u8]) -> Result<ConfigFile, DumpError> {
    super::read(bytes, None)
}

fn contents(sql: &str) -> Vec<String> {
    read(sql.as_bytes()).unwrap().configs.into_values().map(|it| it.content).collect()
}

#[test]
fn both_dialects_give_the_same_configs_in_any_encoding() {
    for dump in DUMPS {
        let windows = format!("\u{feff}{}", dump.replace('\n', "\r\n"));
        let utf16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));

        for bytes in [dump.as_bytes(), windows.as_bytes(), &utf16] {
            let file = read(bytes).unwrap();
            let configs = file.configs.iter().map(|(name, it)| {
                format!("{name}|{}|{}|{}|{}", it.kind, it.description, it.tags, it.content)
            });

            let first = "dev G a.yml|yaml|Orders|shop|# 订单; it's\r\npath: C:\\new\n";
            assert_eq!(Vec::from_iter(configs), [first, "public G b|text|||中"]);
            assert_eq!(file.namespaces["dev"].name, "开发");
            assert!(matches!(&file.skipped[..], [only] if only.starts_with("rows of users")));
            assert_eq!(file.failures, [""; 0]);
        }
    }
}

#[test]
fn backslashes_are_read_as_mysql_does_unless_the_checksum_disagrees() {
    let sql = |md5: &str| format!(r"{INSERT} ('a', 'G', '\a\f\%\n''', '{md5}')");

    assert_eq!(contents(&sql("")), ["af\\%\n'"]);
    assert_eq!(contents(&sql(&Md5::digest(r"\a\f\%\n'").to_hex())), [r"\a\f\%\n'"]);
}

#[test]
fn what_needs_a_database_is_reported_and_not_guessed() {
    for (rest, count, reason) in [
        (", ('b', 'G', concat('x', 'y'), '')", 1, "content is an expression"),
        (", ('a', 'G', 'y', '')", 0, "occurs with different contents"),
        (";\nUPDATE config_info SET content = 'y'", 1, "line 2: UPDATE of config_info"),
        ("; INSERT INTO config_info SELECT * FROM old", 1, "INSERT without VALUES"),
    ] {
        let file = read(format!("{INSERT} ('a', 'G', 'x', ''){rest}").as_bytes()).unwrap();
        assert_eq!(file.configs.len(), count);
        assert!(file.failures[0].contains(reason), "{:?}", file.failures);
    }
}

#[test]
fn a_damaged_dump_is_refused_as_a_whole() {
    let insert = |rest: &[u8]| [INSERT.as_bytes(), rest].concat();

    for (bytes, error) in [
        (b"a: 1".to_vec(), DumpError::NoConfigs),
        (b"PGDMP".to_vec(), DumpError::Binary),
        (b"-\0-\0\n\0".to_vec(), DumpError::Text(TextError::Nul { line: 1 })),
        (b"\xff\xfe\0\0-\0\0\0".to_vec(), DumpError::Text(TextError::Nul { line: 1 })),
        (
            b"\xff\xfe\n\0\x00\xd8".to_vec(),
            DumpError::Text(TextError::Invalid { line: 2, encoding: "UTF-16LE" }),
        ),
        (b"SET sql_mode = 'NO_BACKSLASH_ESCAPES'".to_vec(), DumpError::Escapes(1)),
        (b"\nCOPY config_info FROM stdin;\n1".to_vec(), DumpError::Truncated(2)),
        (insert(b"('a', 'G', 'x"), DumpError::Truncated(1)),
        (insert(b"('a', 'G', '\xd6\xd0', '')"), DumpError::Encoding(1)),
        (insert(b"('a', 'G')"), DumpError::Columns(1)),
        (insert(b"('a', 'G', 'x', '') ('b')"), DumpError::Syntax(1)),
    ] {
        assert_eq!(read(&bytes).err(), Some(error));
    }
}

#[test]
fn a_statement_past_the_limit_is_not_tokenized() {
    let source = super::script::StatementText {
        sql: INSERT.into(),
        tokens: TOKENS_MAX + 1,
        line: 1,
        ..Default::default()
    };
    let target = Target::new(&source);
    let result =
        super::statement::read(&source, &target, super::Dialect::MySql, &mut Default::default());
    assert_eq!(result, Err(DumpError::TooLong(1)));
}

#[test]
fn fuzz_dumps() {
    let tokens =
        ["'", "\"", "`", "\\", "\\x", "\\7", "$$", "/*", "--", ";", "(", "\t", "\\.\n", "E'", "中"];
    nacre_mutator::fuzz(DUMPS.map(Vec::from).into(), &tokens, |bytes| drop(read(bytes)));
}
