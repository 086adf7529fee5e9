//! Parses lists in user input. Items are trimmed, and empty ones are skipped.

/// Matches white space, and the invisible characters that pasted text often contains.
fn is_blank(char: char) -> bool {
    char.is_whitespace() || matches!(char, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Splits addresses, IDs or numbers at whitespace and at ASCII or full-width commas and semicolons.
pub fn words(list: &str) -> impl Iterator<Item = &str> + Clone {
    let is_separator = |char| matches!(char, ',' | ';' | '，' | '；' | '、') || is_blank(char);
    list.split(is_separator).filter(|word| !word.is_empty())
}

pub fn words_or_whole_input(list: &str) -> impl Iterator<Item = &str> {
    words(list).chain(words(list).next().is_none().then(|| list.trim()))
}

/// Splits at line breaks and at ASCII or full-width commas, so items may contain spaces.
pub fn entries(list: &str) -> impl Iterator<Item = &str> + Clone {
    let entries = list.split([',', '，', '\n', '\r']).map(|entry| entry.trim_matches(is_blank));
    entries.filter(|entry| !entry.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_keep_inner_spaces_and_words_do_not() {
        let list = "\u{feff}a, b，c\r\nd e;f\u{3000},,\u{200b}";
        assert_eq!(words(list).collect::<Vec<_>>(), ["a", "b", "c", "d", "e", "f"]);
        assert_eq!(entries(list).collect::<Vec<_>>(), ["a", "b", "c", "d e;f"]);
        assert_eq!(
            ["a ,", " , "].map(|list| words_or_whole_input(list).collect::<String>()),
            ["a", ","]
        );
    }
}
