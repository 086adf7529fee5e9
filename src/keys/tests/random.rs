//! Seeded random edits, whose effect is checked with a loader of properties.

use crate::scalar::Kind;
use crate::{Config, Error, Format, Query, Replacement, name, report};
use rand::prelude::*;
use std::collections::BTreeMap;

/// The text of each property, by profile and name.
pub type Properties = BTreeMap<(String, String), String>;
pub type Loader<'a> = &'a mut dyn FnMut(Format, &str) -> Option<Properties>;

pub struct Sample {
    pub name: String,
    pub format: Format,
    pub text: String,
}

const FRAGMENTS: [&str; 48] = [
    "20", "007", "09", "1.10", "1e3", "12:30", "0x1F", "true", "no", "null", "~", "", " ", "\t",
    "\n", "\r\n", ": ", ":", " #", "#", "- ", "---", "...", "'", "\"", "\\", "\\u12", "&a", "*a",
    "!", "|", ">", "[", "]", "{", "}", ",", "=", "?", "<<", "${A:b}", "中文", "😀", "\u{3000}",
    "\u{85}", "\u{2028}", "\u{1}", "word",
];

/// The samples, also with other line breaks, a byte order mark, and no final line break.
pub fn samples() -> Vec<Sample> {
    let files = [
        (Format::Yaml, include_str!("samples/blocks.yml")),
        (Format::Yaml, include_str!("samples/profiles.yml")),
        (Format::Properties, include_str!("samples/escapes.properties")),
        (Format::Json, include_str!("samples/comments.json")),
        (Format::Yaml, include_str!("samples/routes.yml")),
        (Format::Properties, include_str!("samples/routes.properties")),
        (Format::Json, include_str!("samples/routes.json")),
    ];
    let variants = files.into_iter().flat_map(|(format, text)| {
        let texts = [
            text.into(),
            text.replace('\n', "\r\n"),
            format!("\u{feff}{text}"),
            text.trim().into(),
        ];
        texts.map(|text| (format, text))
    });
    let sample =
        |(number, (format, text))| Sample { name: format!("sample {number}"), format, text };
    variants.enumerate().map(sample).collect()
}

pub fn load(format: Format, text: &str) -> Option<Properties> {
    let config = Config::parse(format, text).ok()?;
    let leaves = config.keys().iter().flat_map(|key| {
        // Spring Cloud Alibaba drops the empty lists of JSON.
        let leaves = key.value.leaves(&key.name).into_iter();
        let leaves = leaves.filter(|it| format != Format::Json || it.kind != Kind::List);
        leaves.map(|it| ((key.profile.clone(), it.name), it.text.to_owned()))
    });
    Some(leaves.collect())
}

pub fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("NACRE_KEY_SEEDS").map_or(default, |count| count.parse().unwrap())
}

pub fn random_text(random: &mut StdRng) -> String {
    (0..random.random_range(1..4)).map(|_| *FRAGMENTS.choose(random).unwrap()).collect()
}

/// An edit, and the properties that its key must then have, by the rest of their names.
struct Edit {
    profile: String,
    name: String,
    result: Result<String, Error>,
    expected: Vec<(String, String)>,
}

fn random_edit(config: &Config<'_>, source: &Config<'_>, random: &mut StdRng) -> Option<Edit> {
    let action = random.random_range(0..6);
    let owner = if action == 0 { source } else { config };
    let key = owner.keys().choose(random).filter(|key| !key.selects_profile())?;
    let profile = key.profile.clone();
    let text = random_text(random);

    let mut name = key.name.clone();
    if action == 1 || action == 2 {
        let mut segments = Vec::from_iter(name::segments(&key.name));
        segments.truncate(random.random_range(0..segments.len()));
        segments.push(["added", "fresh.on.键", "more[a.b]"].choose(random)?);
        name = name::join(&segments);
    }
    let is_list = config.find(&profile, &name).is_some_and(|it| it.value.kind() == Kind::List);

    let (result, expected) = match action {
        0 if !profile.is_empty() && config.documents(&profile).is_empty() => return None,
        0 => {
            let leaves = key.value.leaves("").into_iter();
            let leaves =
                leaves.filter(|it| config.format() != Format::Json || it.kind != Kind::List);
            (
                config.copy(source, &profile, &name),
                leaves.map(|it| (it.name, it.text.into())).collect(),
            )
        }
        3 => (config.remove(&profile, &name), Vec::new()),
        _ if action == 2 || is_list => {
            let json = serde_json::json!([text, {"id": text, "ports": [1]}]).to_string();
            let expected = [("[0]", &*text), ("[1].id", &text), ("[1].ports[0]", "1")];
            let expected = expected.map(|(rest, text)| (rest.to_owned(), text.to_owned()));
            (config.set_json(&profile, &name, &json), expected.into())
        }
        // A number that replaces a number may be normalized.
        _ if key.value.kind() == Kind::Number
            && (text.contains(['.', 'e']) || text == key.value.display()) =>
        {
            return None;
        }
        _ if text == key.value.display() => return None,
        _ => (config.set(&profile, &name, &text), vec![(String::new(), text)]),
    };
    Some(Edit { profile, name, result, expected })
}

/// The differences between the properties after an edit and the intended ones.
fn unintended(edit: &Edit, before: &Properties, after: &Properties) -> Vec<String> {
    let relaxed = |all: &Properties| {
        let entries = all.iter().map(|((profile, name), text)| {
            ((profile.clone(), name::canonical(name)), text.clone())
        });
        entries.collect::<Properties>()
    };
    let key = name::canonical(&edit.name);
    let after = relaxed(after);

    let mut expected = before.clone();
    expected.retain(|(profile, name), text| {
        let ends = name.match_indices('[').map(|(at, _)| at);
        let is_item = |at: &usize| name::index(name::split_first(&name[*at..]).0).is_some();
        let is_own = ends
            .filter(is_item)
            .chain([name.len()])
            .any(|end| name::is_same(&name[..end], &edit.name));
        let name = name::canonical(name);
        let became_section = text.is_empty()
            && name::is_below(&key, &name)
            && !after.contains_key(&(profile.clone(), name));
        *profile != edit.profile || !is_own && !became_section
    });
    for (rest, text) in &edit.expected {
        expected.insert((edit.profile.clone(), format!("{}{rest}", edit.name)), text.clone());
    }
    differences(&relaxed(&expected), &after)
}

pub fn differences(left: &Properties, right: &Properties) -> Vec<String> {
    let keys = left.keys().chain(right.keys()).filter(|key| left.get(key) != right.get(key));
    keys.map(|key| format!("{key:?}: {:?} and {:?}", left.get(key), right.get(key))).collect()
}

/// Edits each sample five times in a row per seed. No edit may be wrong, and 2 % may be refused.
pub fn check_edits(samples: &[Sample], seeds: std::ops::Range<u64>, load: Loader<'_>) {
    let mut edits = 0;
    let mut refused = BTreeMap::new();
    for seed in seeds {
        let mut random = StdRng::seed_from_u64(seed);
        for Sample { name, format, text } in samples {
            let source = samples.choose(&mut random).unwrap();
            let source = Config::parse(source.format, &source.text).unwrap();
            let mut text = text.clone();
            let mut before = load(*format, &text).unwrap();

            for _ in 0..5 {
                let config = Config::parse(*format, &text).unwrap();
                let Some(edit) = random_edit(&config, &source, &mut random) else { continue };
                edits += 1;
                let new = match &edit.result {
                    Ok(new) => new,
                    Err(error) => {
                        println!("seed {seed}, {name}, {}: {error}", edit.name);
                        *refused.entry(error.code()).or_insert(0) += 1;
                        continue;
                    }
                };

                let context = format!("seed {seed}, {name}, {}:\n{text}\nbecame\n{new}", edit.name);
                let after = load(*format, new).unwrap_or_else(|| panic!("{context}"));
                assert_eq!(unintended(&edit, &before, &after), [""; 0], "{context}");
                assert!(keeps_other_bytes(&config, &edit, new), "{context}");
                before = after;
                text.clone_from(new);
            }
        }
    }

    println!("{edits} edits of {} files; refused: {refused:?}", samples.len());
    assert!(edits > 0 && refused.values().sum::<usize>() * 50 <= edits);
}

pub fn is_subsequence(short: &str, long: &str) -> bool {
    let mut rest = long.bytes();
    short.bytes().all(|byte| rest.any(|it| it == byte))
}

/// A new key only adds bytes, a removal only deletes some, and an update stays within its lines.
fn keeps_other_bytes(config: &Config<'_>, edit: &Edit, new: &str) -> bool {
    // A tab after a quoted value becomes a space.
    let [old, new] = &[config.tree.text, new].map(|it| it.replace('\t', " "));

    match config.find(&edit.profile, &edit.name) {
        None => is_subsequence(&old.replace("null", "").replace(['~', '{', '}'], ""), new),
        Some(key) if key.value.kind() == Kind::List => true,
        Some(_) if edit.expected.is_empty() => is_subsequence(&new.replace("[]", ""), old),
        Some(key) if key.definitions[0].is_aliased => is_subsequence(old, new),
        Some(key) => {
            let span = config.tree.member_span(config.tree.member(key.definitions[0].member));
            new.starts_with(&old[..span.start])
                && is_subsequence(&old[span.end..], &new[span.start..])
        }
    }
}

#[test]
fn random_edits_change_only_their_key() {
    check_edits(&samples(), seeds(20), &mut load);
}

#[test]
fn a_search_finds_every_key_with_its_whole_value() {
    for Sample { format, text, .. } in samples() {
        for key in Config::parse(format, &text).unwrap().keys() {
            let query = Query::new(&key.value.leaves(&key.name)[0].name);
            let config = query.parse(format, &text).unwrap();
            let found = config.same_key(key).unwrap();

            assert!(query.may_match(&text) && query.matches(found), "{}", key.name);
            assert!(found.value.equals(&key.value, true), "{}", key.name);
        }
    }
}

#[test]
fn damaged_texts_cause_no_panic() {
    for seed in seeds(50) {
        let mut random = StdRng::seed_from_u64(seed);
        for Sample { format, mut text, .. } in samples() {
            let start = text.floor_char_boundary(random.random_range(0..text.len()));
            let end = text.floor_char_boundary(start + random.random_range(0..12));
            text.replace_range(start..end, &random_text(&mut random));
            let Ok(config) = Config::parse(format, &text) else { continue };

            let replacement = Replacement::new("10.0.0.1", &random_text(&mut random), "").unwrap();
            let replaced = replacement.apply(&config).ok().flatten();
            let edited = random_edit(&config, &config, &mut random).and_then(|it| it.result.ok());
            for new in replaced.iter().chain(&edited) {
                let result = Config::parse(format, new).unwrap();
                let changes = report::changes(&config, &result, report::Masking::default());
                assert!(changes.len() <= 2, "seed {seed}: {changes:?}");
            }
        }
    }
}
