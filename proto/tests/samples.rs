//! The recorded messages in `testdata/`.

use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

/// One recorded message. `body` is the JSON exactly as it was sent.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Sample {
    #[serde(rename = "type")]
    pub kind: String,
    pub client_ip: String,
    pub type_url: String,
    pub headers: BTreeMap<String, String>,
    pub body: Box<RawValue>,
    /// The name of the file that this sample comes from, without its extension.
    #[serde(skip)]
    pub source: String,
}

pub fn load_requests() -> Vec<Sample> {
    load_samples("requests")
}

/// Loads the recorded messages that Nacos servers sent.
pub fn load_responses() -> Vec<Sample> {
    load_samples("answers")
}

/// The recorded payloads as (sent by the client, type name, bytes).
pub fn recorded_payloads() -> Vec<(bool, String, Vec<u8>)> {
    let mut payloads = vec![];
    for (source, text) in read_files("payloads") {
        for line in text.lines() {
            let mut words = line.split(' ');
            let mut word = || words.next().unwrap_or_else(|| panic!("short line in {source}"));
            let (direction, kind, hex) = (word(), word(), word());
            payloads.push((direction == "CS", kind.to_string(), decode_hex(hex)));
        }
    }
    assert!(payloads.len() > 40, "testdata/payloads is incomplete");
    payloads
}

fn load_samples(dir: &str) -> Vec<Sample> {
    let mut samples = vec![];
    for (source, text) in read_files(dir) {
        for line in text.lines() {
            let mut sample: Sample = serde_json::from_str(line).expect(&source);
            sample.source.clone_from(&source);
            samples.push(sample);
        }
    }
    assert!(samples.len() > 60, "testdata/{dir} is incomplete");
    samples
}

fn read_files(dir: &str) -> Vec<(String, String)> {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("testdata").join(dir);
    let mut files: Vec<_> = fs::read_dir(&dir)
        .expect("the folder of samples")
        .map(|entry| {
            let path = entry.expect("an entry").path();
            let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
            (name, fs::read_to_string(&path).expect("a sample file"))
        })
        .collect();
    files.sort();
    files
}

fn decode_hex(hex: &str) -> Vec<u8> {
    let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
    (0..hex.len()).step_by(2).map(digit).collect()
}
