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
