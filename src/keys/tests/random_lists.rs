//! Seeded random edits inside lists. The intended effect is computed on Spring's flat properties.

use super::random::{
    Loader, Properties, Sample, differences, is_subsequence, load, random_text, samples, seeds,
};
use crate::part::Part;
use crate::report::{self, Masking};
use crate::scalar::Kind;
use crate::value::Value;
use crate::{Config, Error, Format, elements};
use rand::prelude::*;
use std::collections::BTreeMap;

/// An item of a list, and the name that a user would give it.
struct Item<'k> {
    list: Part<'k>,
    at: usize,
    name: String,
}

fn collect_items<'k>(name: &str, list: &Part<'k>, items: &mut Vec<Item<'k>>) {
    let identifier = elements::identifier([list.items(), &[]]).unwrap_or_default();
    for (at, name) in list.element_names(name, &identifier, false).into_iter().enumerate() {
        let item = list.item(at);
        for field in item.fields() {
            collect_items(&format!("{name}.{}", field.name_in(&item)), &field, items);
        }
        items.push(Item { list: list.clone(), at, name });
    }
}

fn without_item(all: &Properties, Item { list, at, .. }: &Item<'_>) -> Properties {
    let shifted = all.iter().filter_map(|((profile, name), text)| {
        let rest =
            name.strip_prefix(&format!("{}[", list.path)).filter(|_| *profile == list.key.profile);
        let parts = rest.and_then(|it| it.split_once(']'));
        let name = match parts.map(|(index, rest)| (index.parse::<usize>().unwrap(), rest)) {
            Some((index, _)) if index == *at => return None,
            Some((index, rest)) if index > *at => format!("{}[{}]{rest}", list.path, index - 1),
            _ => name.clone(),
        };
        Some(((profile.clone(), name), text.clone()))
    });
    shifted.collect()
}

/// Makes an edit, and changes `expected` as intended.
fn random_edit(
    config: &Config<'_>,
    item: &Item<'_>,
    expected: &mut Properties,
    random: &mut StdRng,
) -> Option<Result<String, Error>> {
    let Item { list, at, name } = item;
    let profile = &list.key.profile;
    let element = list.item(*at);
    let text = format!("{}x", random_text(random));

    let fields = element.fields();
    let field = fields.choose(random).unwrap_or(&element);
    let field_name = format!("{name}{}", &field.path[element.path.len()..]);
    let is_scalar = field.value.kind() != Kind::List;

    Some(match random.random_range(0..5) {
        0 if list.items().len() > 1 => {
            *expected = without_item(expected, item);
            config.remove(profile, name)
        }
        1 if is_scalar => {
            expected.insert((profile.clone(), field.path.clone()), text.clone());
            config.set(profile, &field_name, &text)
        }
        2 if is_scalar && fields.len() > 1 => {
            expected.remove(&(profile.clone(), field.path.clone()));
            config.remove(profile, &field_name)
        }
        3 if matches!(element.value, Value::Map(_)) => {
            expected
                .insert((profile.clone(), format!("{}.extra.note", element.path)), text.clone());
            config.set(profile, &format!("{name}.extra.note"), &text)
        }
        4 => {
            let end = format!("{}[{}]", list.path, list.items().len());
            let (path, json) = match fields.is_empty() {
                true => (end.clone(), serde_json::json!(text)),
                false => (format!("{end}.id"), serde_json::json!({ "id": text })),
            };
            expected.insert((profile.clone(), path), text);
            config.set_json(profile, &end, &json.to_string())
        }
        _ => return None,
    })
}

/// Only indexes change outside the edit, which adds bytes, deletes some, or replaces one value.
fn keeps_other_bytes(format: Format, old: &str, new: &str) -> bool {
    let is_index = |it: char| format == Format::Properties && it.is_ascii_digit();
    let [old, new] = &[old, new].map(|it| it.replace('\t', " ").replace(is_index, ""));
    let has_block = old.contains(" |") || old.contains(" >");
    let changed_lines = old.lines().zip(new.lines()).filter(|(old, new)| old != new).count();

    is_subsequence(old, new) || is_subsequence(new, old) || changed_lines == 1 || has_block
}

/// Removes an element, which a comparison must then miss, and a promotion must put back.
fn promote_back(source: &Config<'_>, Item { list, name, .. }: &Item<'_>) -> Option<String> {
    let profile = &list.key.profile;
    let is_identified = name.rsplit('[').next()?.contains('=') && list.steps.is_empty();
    let text = source.remove(profile, name).ok().filter(|_| is_identified)?;
    let target = Config::parse(source.format(), &text).unwrap();

    let changes = report::differences(&target, source, Masking::default());
    assert!(matches!(&changes[..], [only] if only.before.is_none()), "{name}: {changes:?}");
    Some(
        target
            .copy(source, profile, &changes[0].key)
            .unwrap_or_else(|it| panic!("{name}: {it}\n{text}")),
    )
}

/// Edits each sample five times in a row per seed. No edit may be wrong, and 2 % may be refused.
pub fn check_list_edits(samples: &[Sample], seeds: std::ops::Range<u64>, load: Loader<'_>) {
    let mut edits = BTreeMap::new();
    let mut refused = 0;
    for (seed, Sample { name, format, text }) in
        seeds.flat_map(|seed| samples.iter().map(move |it| (seed, it)))
    {
        let mut random = StdRng::seed_from_u64(seed ^ (text.len() as u64) << 32);
        let mut text = text.clone();
        let mut before = load(*format, &text).expect(name);

        for _ in 0..5 {
            let config = Config::parse(*format, &text).unwrap();
            let mut items = Vec::new();
            for key in config.keys().iter().filter(|key| !key.selects_profile()) {
                collect_items(&key.name, &Part::whole(key), &mut items);
            }
            let Some(item) = items.choose(&mut random) else { break };

            let mut check = |new: &str, expected: &Properties| {
                let context = format!("seed {seed}, {name}, {}:\n{text}\nbecame\n{new}", item.name);
                assert_eq!(
                    differences(expected, &load(*format, new).expect(&context)),
                    [""; 0],
                    "{context}"
                );
                *edits.entry(name).or_insert(0) += 1;
            };
            if let Some(restored) = promote_back(&config, item) {
                check(&restored, &before);
            }

            let mut expected = before.clone();
            match random_edit(&config, item, &mut expected, &mut random) {
                Some(Ok(new)) => {
                    check(&new, &expected);
                    let is_spread = item.list.key.definitions[0].name != item.list.key.name;
                    let may_be_rewritten =
                        *format != Format::Properties && is_spread || text.contains("[]=");
                    assert!(
                        may_be_rewritten || keeps_other_bytes(*format, &text, &new),
                        "{text}\nbecame\n{new}"
                    );
                    (text, before) = (new, expected);
                }
                Some(Err(error)) => {
                    println!("seed {seed}, {name}, {}: {error}", item.name);
                    refused += 1;
                }
                None => {}
            }
        }
    }

    let count: usize = edits.values().sum();
    println!("{count} edits in the lists of {} files; refused: {refused}", edits.len());
    assert!(count > 0 && refused * 50 <= count);
}

#[test]
fn random_edits_in_lists_change_only_their_item() {
    check_list_edits(&samples(), seeds(8), &mut load);
}
