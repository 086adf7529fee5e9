//! Patterns for config searches.

use memchr::memmem::Finder;

/// Exact text, or text with `*` wildcards. `Default` matches any text.
#[derive(Debug, Clone, Default)]
pub struct Pattern {
    text: String,
    /// The literal parts between the wildcards; `None` if the pattern has no wildcards.
    segments: Option<Segments>,
    /// If set, `text` and `segments` are in ASCII lower case.
    ignores_case: bool,
}

#[derive(Debug, Clone)]
struct Segments {
    first: Box<[u8]>,
    /// The literal parts between the first and the last wildcard; none of them is empty.
    between: Box<[Finder<'static>]>,
    last: Box<[u8]>,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        (&self.text, self.segments.is_some(), self.ignores_case)
            == (&other.text, other.segments.is_some(), other.ignores_case)
    }
}

impl Eq for Pattern {}

impl Pattern {
    pub fn exact(text: &str) -> Self {
        Self { text: text.to_owned(), segments: None, ignores_case: false }
    }

    pub fn wildcard(text: &str) -> Self {
        let mut segments = text.split('*').map(str::as_bytes);
        let (first, last) = (segments.next(), segments.next_back());
        let between = segments.filter(|segment| !segment.is_empty());
        let between = between.map(|segment| Finder::new(segment).into_owned()).collect();
        let segments = last.map(|last| {
            let first = first.unwrap_or_default();
            Segments { first: first.into(), between, last: last.into() }
        });
        Self { text: text.to_owned(), segments, ignores_case: false }
    }

    /// A substring pattern for `text`, or a wildcard pattern if `text` contains `*`.
    pub fn containing(text: &str) -> Self {
        match text.is_empty() || text.contains('*') {
            true => Self::wildcard(text),
            false => Self::wildcard(&format!("*{text}*")),
        }
    }

    pub(super) fn ignoring_case(&self) -> Self {
        let text = self.text.to_ascii_lowercase();
        let lower =
            if self.segments.is_some() { Self::wildcard(&text) } else { Self::exact(&text) };
        Self { ignores_case: text.bytes().any(|byte| byte.is_ascii_alphabetic()), ..lower }
    }

    pub fn matches_all(&self) -> bool {
        self.text.is_empty()
    }

    /// The range of sorted names that match; `None` if the matches are not contiguous.
    pub(super) fn name_range(&self) -> Option<NameRange<'_>> {
        if self.ignores_case {
            return None;
        }
        if self.segments.is_none() && !self.matches_all() {
            return Some(NameRange::Exact(&self.text));
        }
        let prefix = self.text.trim_end_matches('*');
        let is_all = prefix.is_empty();
        match prefix.contains('*') {
            true => None,
            false if is_all => Some(NameRange::All),
            false => Some(NameRange::Prefix(prefix)),
        }
    }

    pub(super) fn literal_prefix(&self) -> &str {
        match self.segments {
            _ if self.ignores_case => "",
            Some(_) => self.text.split('*').next().unwrap_or_default(),
            None => &self.text,
        }
    }

    /// Whether `text` matches the pattern. Takes linear time per segment, about 10 ns for a name.
    pub fn matches(&self, text: &str) -> bool {
        self.matches_bytes(text.as_bytes())
    }

    pub(super) fn matches_bytes(&self, text: &[u8]) -> bool {
        match self.ignores_case && text.iter().any(u8::is_ascii_uppercase) {
            true => self.matches_case_sensitive(&text.to_ascii_lowercase()),
            false => self.matches_case_sensitive(text),
        }
    }

    fn matches_case_sensitive(&self, text: &[u8]) -> bool {
        let Some(Segments { first, between, last }) = &self.segments else {
            return self.matches_all() || self.text.as_bytes() == text;
        };
        let Some(rest) = text.strip_prefix(&**first) else { return false };
        let Some(mut rest) = rest.strip_suffix(&**last) else { return false };
        for segment in between {
            let Some(at) = segment.find(rest) else { return false };
            rest = &rest[at + segment.needle().len()..];
        }
        true
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NameRange<'a> {
    All,
    Exact(&'a str),
    Prefix(&'a str),
}
