//! Search patterns: exact text, or text with `*` wildcards.

use memchr::memmem::Finder;

/// Exact text, or text with `*` wildcards. `Default` matches any text.
#[derive(Debug, Clone, Default)]
pub struct Pattern {
    text: String,
    /// The text between the wildcards; `None`: no wildcards.
    pieces: Option<Pieces>,
    /// If set, `text` and `segments` are in ASCII lower case.
    ignores_case: bool,
}

#[derive(Debug, Clone)]
struct Pieces {
    first: Box<[u8]>,
    /// Never contains an empty segment.
    between: Box<[Finder<'static>]>,
    last: Box<[u8]>,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        (&self.text, self.pieces.is_some(), self.ignores_case)
            == (&other.text, other.pieces.is_some(), other.ignores_case)
    }
}

impl Eq for Pattern {}

impl Pattern {
    /// Matches equal text.
    pub fn exact(text: &str) -> Self {
        Self { text: text.to_owned(), pieces: None, ignores_case: false }
    }

    /// Parses text with wildcards.
    pub fn of(text: &str) -> Self {
        let mut pieces = text.split('*').map(str::as_bytes);
        let (first, last) = (pieces.next(), pieces.next_back());
        let between = pieces.filter(|piece| !piece.is_empty());
        let between = between.map(|piece| Finder::new(piece).into_owned()).collect();
        let pieces = last.map(|last| {
            let first = first.unwrap_or_default();
            Pieces { first: first.into(), between, last: last.into() }
        });
        Self { text: text.to_owned(), pieces, ignores_case: false }
    }

    /// Matches text that contains `text`, unless `text` has wildcards of its own.
    pub fn part(text: &str) -> Self {
        match text.is_empty() || text.contains('*') {
            true => Self::of(text),
            false => Self::of(&format!("*{text}*")),
        }
    }

    /// The same pattern, ignoring ASCII case.
    pub(super) fn ignoring_case(&self) -> Self {
        let text = self.text.to_ascii_lowercase();
        let lower = if self.pieces.is_some() { Self::of(&text) } else { Self::exact(&text) };
        Self { ignores_case: text.bytes().any(|byte| byte.is_ascii_alphabetic()), ..lower }
    }

    pub fn is_any(&self) -> bool {
        self.text.is_empty()
    }

    /// The range of sorted names that match; `None` if the matches are not contiguous.
    pub(super) fn stretch(&self) -> Option<NameRange<'_>> {
        if self.ignores_case {
            return None;
        }
        if self.pieces.is_none() && !self.is_any() {
            return Some(NameRange::One(&self.text));
        }
        let beginning = self.text.trim_end_matches('*');
        let is_open = beginning.is_empty();
        match beginning.contains('*') {
            true => None,
            false if is_open => Some(NameRange::All),
            false => Some(NameRange::Beginning(beginning)),
        }
    }

    /// The prefix of all matching strings.
    pub(super) fn beginning(&self) -> &str {
        match self.pieces {
            _ if self.ignores_case => "",
            Some(_) => self.text.split('*').next().unwrap_or_default(),
            None => &self.text,
        }
    }

    /// Whether a string matches: the first and last segment at its ends, the others between them in
    /// order. Each segment costs at most the string's length, about 10 ns for a name.
    pub fn matches(&self, text: &str) -> bool {
        self.matches_bytes(text.as_bytes())
    }

    /// Like [`Pattern::matches`], for bytes.
    pub(super) fn matches_bytes(&self, text: &[u8]) -> bool {
        match self.ignores_case && text.iter().any(u8::is_ascii_uppercase) {
            true => self.matches_verbatim(&text.to_ascii_lowercase()),
            false => self.matches_verbatim(text),
        }
    }

    fn matches_verbatim(&self, text: &[u8]) -> bool {
        let Some(Pieces { first, between, last }) = &self.pieces else {
            return self.is_any() || self.text.as_bytes() == text;
        };
        let Some(rest) = text.strip_prefix(&**first) else { return false };
        let Some(mut rest) = rest.strip_suffix(&**last) else { return false };
        for piece in between {
            let Some(at) = piece.find(rest) else { return false };
            rest = &rest[at + piece.needle().len()..];
        }
        true
    }
}

/// A contiguous range of sorted names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NameRange<'a> {
    All,
    One(&'a str),
    Beginning(&'a str),
}
