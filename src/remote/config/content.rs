//! Reads and validates config contents before they are published.

use super::api::Key;
use crate::error::{Error, format_list};
use nacre_proto::charset;
use nacre_shards::config::md5::Md5;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::naming::check::{is_blank, is_longer_than};
use nacre_shards::validate;
use std::borrow::Cow;
use std::io::Read;

/// Maximum config file size. It fits the server's default limit: 10 Mi UTF-16 units of 3 bytes.
const FILE_BYTES_MAX: u64 = 32 * 1024 * 1024;

pub const MARK: char = '\u{feff}';

/// A function from (config type, content) to the content's syntax errors.
pub type FormatCheck = fn(&str, &str) -> Vec<String>;

pub fn md5_hex(content: &str) -> String {
    Md5::digest(content).to_hex()
}

/// Reads and decodes a person's file, up to `FILE_BYTES_MAX` bytes. A byte order mark of UTF-8
/// stays; see [`drop_new_mark`].
pub fn read_content(source: impl Read) -> Result<String, String> {
    let mut bytes = Vec::new();
    source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("larger than {} MiB", FILE_BYTES_MAX >> 20));
    }

    // A pulled file has whatever the server has, even a NUL. The validator refuses a new one.
    String::from_utf8(bytes).or_else(|error| {
        charset::decode(error.as_bytes()).map(Cow::into_owned).map_err(|error| error.to_string())
    })
}

/// Removes a byte order mark, which `java.util.Properties` takes for a part of the first key. It
/// stays if the server has, or had, this very content, as after a pull.
pub fn drop_new_mark(content: &mut String, is_known: impl FnOnce(&str) -> bool) {
    if content.starts_with(MARK) && !is_known(content) {
        content.remove(0);
    }
}

pub fn type_by_extension(data_id: &str) -> &'static str {
    let extension = data_id.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase());
    match extension.as_deref() {
        Some("yaml" | "yml") => "yaml",
        Some("properties") => "properties",
        Some("json") => "json",
        Some("xml") => "xml",
        Some("html" | "htm") => "html",
        Some("toml") => "toml",
        _ => "text",
    }
}

/// Whether a file is a copy that a person, an editor or a merge has left, such as `app.yml.old`.
/// A name that ends with a config's extension never is one.
pub fn is_backup_copy(name: &str, has_sibling: impl Fn(&str) -> bool) -> bool {
    const ENDINGS: [&str; 10] =
        ["bak", "backup", "copy", "old", "orig", "rej", "save", "swp", "temp", "tmp"];
    let is_config = |name: &str| type_by_extension(name) != "text";
    if is_config(name) {
        return false;
    }

    let ending = name.rsplit_once('.').map_or("", |(_, ending)| ending);
    let word = ending.trim_end_matches(|it: char| it.is_ascii_digit());
    // After a config's name: a date or a number, or anything if that config is there too.
    let mut splits = name.match_indices(['.', '-', '_', ' ']).map(|(at, _)| name.split_at(at));
    let is_dated = |rest: &str| !rest.contains(char::is_alphabetic);

    name.ends_with(['~', '#'])
        || ENDINGS.iter().any(|it| word.eq_ignore_ascii_case(it))
        || splits.any(|(stem, rest)| is_config(stem) && (is_dated(rest) || has_sibling(stem)))
}

/// Collects validation errors of config contents, so that one run reports all of them.
#[derive(Default)]
pub struct ContentValidator {
    problems: Vec<String>,
}

impl ContentValidator {
    /// Checks a config against the server's default rules, and its content against its type.
    /// `check_format` is `None` with `--no-validate`.
    pub fn check(
        &mut self,
        check_format: Option<FormatCheck>,
        key: &Key,
        is_new: bool,
        config_type: &str,
        content: &str,
    ) {
        let mut report = |problem: &str| self.problems.push(format!("{key}: {problem}"));
        if is_blank(content) {
            return report("the content is empty, which the server does not allow");
        }
        let Some(check_format) = check_format else { return };
        let rules = ConfigSettings::default();
        let name = [Some(&*key.data_id), Some(&*key.group), None];
        if is_new && let Err(error) = validate::config::check_name(name, &rules) {
            report(&crate::explain::explain_invalid_param(&error.text));
        }
        if is_longer_than(content, rules.content_units_max) {
            return report(&format!("longer than {} characters", rules.content_units_max));
        }
        if content.contains('\0') {
            return report("contains a NUL byte: the file is binary or UTF-16");
        }
        for problem in check_format(config_type, content) {
            report(&format!("invalid {config_type}: {problem}"));
        }
    }

    pub fn finish(self) -> Result<(), Error> {
        match self.problems.is_empty() {
            true => Ok(()),
            false => Err(Error::Input(format_list("validation failed", &self.problems))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_copies_are_told_from_configs() {
        let is_copy = |name| is_backup_copy(name, |sibling| sibling == "app.yml");

        for name in ["a.yml~", "a.BAK", "a.yml.bak2", "a.yml.2027-01-01", "app.yml_before", "a.rej"]
        {
            assert!(is_copy(name), "{name}");
        }
        for name in ["old.yml", "app.yml.json", "com.shop.v2", "service.vgroup", "b.yml.gray"] {
            assert!(!is_copy(name), "{name}");
        }
    }
}
