//! Compares the keys, and the effect of edits, with Spring's own loaders.

use super::random::{Properties, Sample, check_edits, differences, load, samples, seeds};
use super::random_lists::check_list_edits;
use crate::Format;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::{env, fs};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Of the documents with one profile, later ones win. A list replaces the whole earlier one.
fn merge(documents: Vec<BTreeMap<String, String>>) -> Properties {
    let mut all = Properties::new();
    for mut document in documents {
        // A relaxed name ignores a byte order mark. Before a comment, it makes a key of no use.
        for (name, text) in document.split_off("\u{feff}") {
            let name = name.trim_start_matches('\u{feff}');
            if name.starts_with(|it| it != '#' && it != '!') {
                document.entry(name.to_owned()).or_insert(text);
            }
        }

        let selectors = document.iter().filter(|(name, _)| {
            matches!(
                name.split('[').next(),
                Some("spring.config.activate.on-profile" | "spring.profiles")
            )
        });
        let names = selectors.flat_map(|(_, text)| text.split(',')).map(str::trim);
        let profile = Vec::from_iter(names).join(",");

        for (list, _) in document.keys().filter_map(|name| name.split_once("[0]")) {
            all.retain(|(other, name), _| {
                *other != profile || name.split('[').next() != Some(list)
            });
        }
        all.extend(document.into_iter().map(|(name, text)| ((profile.clone(), name), text)));
    }
    all
}

fn read_directory(directory: &str) -> Vec<Sample> {
    let mut paths = Vec::from_iter(fs::read_dir(directory).unwrap().map(|it| it.unwrap().path()));
    paths.sort();

    let samples = paths.iter().filter_map(|path| {
        let name = path.display().to_string();
        let format = Format::detect(&name, "")?;
        Some(Sample { text: fs::read_to_string(path).expect(&name), name, format })
    });
    samples.collect()
}

#[test]
#[ignore = "needs Java and Maven: tests/run --part tools"]
fn spring_sees_the_same_keys_and_edits() {
    let libraries =
        env::var("NACRE_SPRING_LIB").unwrap_or(format!("{ROOT}/target/tools/spring.lib"));
    let mut java = Command::new("java")
        .args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dfile.encoding=UTF-8"])
        .args(["-cp", &format!("{libraries}/*"), &format!("{ROOT}/src/keys/tests/Loader.java")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("start java");
    let mut requests = java.stdin.take().unwrap();
    let mut responses = BufReader::new(java.stdout.take().unwrap()).lines();
    let mut call = |format: Format, text: &str, reader: &str| {
        let request = format!("{}\n", serde_json::json!([format.name(), text, reader]));
        requests.write_all(request.as_bytes()).unwrap();
        let response = responses.next().expect("run tests/tools/prepare spring").unwrap();
        serde_json::from_str::<Option<_>>(&response).unwrap().map(merge)
    };

    let mut spring = |format: Format, text: &str| call(format, text, "loader");

    let mut files =
        env::var("NACRE_KEY_FILES").map_or_else(|_| samples(), |it| read_directory(&it));
    let mut mismatches = Vec::new();
    files.retain(|Sample { name, format, text }| {
        match (load(*format, text), spring(*format, text)) {
            (Some(ours), Some(theirs)) if ours == theirs => return true,
            (Some(ours), Some(theirs)) => {
                mismatches.push(format!("{name}: {:?}", differences(&ours, &theirs)))
            }
            (None, None) => println!("{name}: both reject it"),
            (None, _) => mismatches.push(format!("{name}: only Spring reads it")),
            (_, None) => mismatches.push(format!("{name}: only Spring rejects it")),
        }
        false
    });
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));

    check_edits(&files, seeds(40), &mut spring);
    check_list_edits(&files, seeds(20), &mut |format, text| call(format, text, "binder"));
    drop(requests);
    assert!(java.wait().unwrap().success());
}
