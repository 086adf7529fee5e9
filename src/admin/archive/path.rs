//! Encodes the path of a config in an archive, so that it cannot escape the extraction directory on
//! any system.
//!
//! `..` is a valid group, and rows of an external database may have any name. Such names are
//! percent-encoded; `%` itself is not valid in a name.

use percent_encoding::{percent_decode_str, percent_encode_byte};

pub fn encode_path(group: &str, data_id: &str) -> String {
    format!("{}/{}", encode_component(group), encode_component(data_id))
}

pub fn decode_component(text: &str) -> String {
    let decoded = percent_decode_str(text).decode_utf8_lossy();
    if encode_component(&decoded) == text { decoded.into_owned() } else { text.to_owned() }
}

fn encode_component(name: &str) -> String {
    // Windows ignores trailing spaces, so `.. ` also refers to the parent directory.
    let is_relative = name.chars().all(|character| matches!(character, '.' | ' '));
    let is_drive = matches!(name.as_bytes(), [letter, b':'] if letter.is_ascii_alphabetic());
    let mut encoded = String::with_capacity(name.len());
    for character in name.chars() {
        let is_unsafe = matches!(character, '/' | '\\') || character.is_ascii_control();
        match is_unsafe || is_relative || is_drive && character == ':' {
            true => encoded.push_str(percent_encode_byte(character as u8)),
            false => encoded.push(character),
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unsafe_path_components_are_percent_encoded() {
        for (name, encoded) in [
            ("app..yaml", "app..yaml"),
            ("a:b", "a:b"),
            ("%41", "%41"),
            ("..", "%2E%2E"),
            ("C:", "C%3A"),
            ("/etc/x", "%2Fetc%2Fx"),
            ("..\\x\n", "..%5Cx%0A"),
        ] {
            assert_eq!((&*encode_component(name), &*decode_component(encoded)), (encoded, name));
        }
    }
}
