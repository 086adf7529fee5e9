//! The strings of an instance, whose metadata may be stored as a patch of a shared base.
//!
//! A patch copies only ranges of bytes that are equal in both texts. It uses the JSON syntax merely
//! to guess where those ranges begin, so it restores any text exactly.

use memchr::{memchr, memchr_iter, memmem};
use std::sync::Arc;

/// A shorter range is cheaper to store than to copy.
const COPY_BYTES_MIN: usize = 8;

/// Maximum JSON members at which a patch tries to start a copy. This bounds its computation.
const ATTEMPTS_MAX: usize = 128;

/// The bytes between two members of a JSON object of strings.
const SEPARATOR: &[u8] = b"\",\"";

/// Cheap to clone, so that views can hold instances instead of their JSON.
#[derive(Debug, Clone)]
pub(super) enum Text {
    Whole(Arc<str>),
    Patched(Arc<PatchedText>),
}

#[derive(Debug)]
pub(super) struct PatchedText {
    /// The whole text without the ranges of its metadata that are copied from `base`.
    pub own: Box<str>,
    pub base: Arc<str>,
    pub patch: Patch,
}

impl Text {
    /// The bytes that are not shared with other instances.
    pub fn own(&self) -> &str {
        match self {
            Text::Whole(text) => text,
            Text::Patched(patched) => &patched.own,
        }
    }

    pub fn is_same_allocation(&self, other: &Self) -> bool {
        std::ptr::eq(self.own(), other.own())
    }
}

/// Takes the next `literal_bytes` of the literals, then a range of the base.
#[derive(Debug, Clone, Copy)]
struct Step {
    literal_bytes: u16,
    copy_start: u16,
    copy_bytes: u16,
}

/// The steps that build a text from a base and from literals, which are stored elsewhere.
#[derive(Debug)]
pub(super) struct Patch(Box<[Step]>);

impl Patch {
    /// Maximum size of a text or a base.
    pub const TEXT_BYTES_MAX: usize = u16::MAX as usize;

    /// Computes the patch from `base` to `text`. Returns `None` if its [size](Self::size) would
    /// exceed `size_max`, or if a text is too long.
    pub fn new(text: &str, base: &str, size_max: usize) -> Option<Self> {
        if text.len().max(base.len()) > Self::TEXT_BYTES_MAX {
            return None;
        }

        let (bytes, base) = (text.as_bytes(), base.as_bytes());
        let mut steps = Vec::new();
        let (mut at, mut base_at, mut literal_start, mut size) = (0, 0, 0, 0);
        for _ in 0..ATTEMPTS_MAX {
            let common = common_prefix_len(&bytes[at..], &base[base_at..]);
            let end = text.floor_char_boundary(at + common);
            if end >= at + COPY_BYTES_MIN {
                steps.push(Step::new(at - literal_start, base_at, end - at));
                size += at - literal_start + size_of::<Step>();
                (base_at, at, literal_start) = (base_at + end - at, end, end);
            } else {
                at += 1;
            }

            let Some(next) = find_separator(bytes, at) else { break };
            if size + next - literal_start > size_max {
                return None;
            }
            at = next;
            base_at = find_member(&bytes[at..], base, base_at).unwrap_or(base_at);
        }

        if literal_start < text.len() {
            steps.push(Step::new(text.len() - literal_start, 0, 0));
        }
        Some(Self(steps.into())).filter(|patch| patch.size() <= size_max)
    }

    /// The patch of a text that is its own base.
    pub fn identity(base: &str) -> Self {
        Self([Step::new(0, 0, base.len())].into())
    }

    /// The bytes of the steps and the literals.
    pub fn size(&self) -> usize {
        size_of_val::<[Step]>(&self.0) + self.literal_bytes()
    }

    pub fn literal_bytes(&self) -> usize {
        self.0.iter().map(|step| usize::from(step.literal_bytes)).sum()
    }

    /// Appends the literals of the text from which the patch was computed.
    pub fn write_literals(&self, mut text: &str, out: &mut String) {
        for step in &self.0 {
            let (literal, rest) = text.split_at(step.literal_bytes.into());
            out.push_str(literal);
            text = &rest[step.copy_bytes.into()..];
        }
    }

    /// Passes the parts of the patched text to `write`, in order.
    pub fn apply(&self, mut literals: &str, base: &str, mut write: impl FnMut(&str)) {
        for step in &self.0 {
            let (literal, rest) = literals.split_at(step.literal_bytes.into());
            write(literal);
            write(&base[step.copy_start.into()..][..step.copy_bytes.into()]);
            literals = rest;
        }
    }
}

impl Step {
    /// The arguments must not exceed [`Patch::TEXT_BYTES_MAX`].
    fn new(literal_bytes: usize, copy_start: usize, copy_bytes: usize) -> Self {
        Self {
            literal_bytes: literal_bytes as u16,
            copy_start: copy_start as u16,
            copy_bytes: copy_bytes as u16,
        }
    }
}

fn common_prefix_len(left: &[u8], right: &[u8]) -> usize {
    const BLOCK_BYTES: usize = 32;
    let blocks = left.as_chunks::<BLOCK_BYTES>().0.iter().zip(right.as_chunks::<BLOCK_BYTES>().0);
    let start = BLOCK_BYTES * blocks.take_while(|(left, right)| left == right).count();

    let rest = left[start..].iter().zip(&right[start..]);
    start + rest.take_while(|(left, right)| left == right).count()
}

fn find_separator(text: &[u8], from: usize) -> Option<usize> {
    let mut quotes = memchr_iter(b'"', text.get(from..)?).map(|at| from + at);
    quotes.find(|at| text[*at..].starts_with(SEPARATOR))
}

/// Finds the separator and the key with which `member` begins. They are usually next after `from`.
fn find_member(member: &[u8], base: &[u8], from: usize) -> Option<usize> {
    let key_bytes = memchr(b'"', &member[SEPARATOR.len()..])?;
    let key = &member[..=SEPARATOR.len() + key_bytes];

    let next = find_separator(base, from).filter(|at| base[*at..].starts_with(key));
    next.or_else(|| memmem::find(base, key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Checks that the patch restores `text`, and returns its literals.
    fn round_trip(text: &str, base: &str) -> String {
        let patch = Patch::new(text, base, usize::MAX).unwrap();
        let (mut literals, mut restored) = (String::new(), String::new());
        patch.write_literals(text, &mut literals);
        patch.apply(&literals, base, |part| restored.push_str(part));

        assert_eq!(restored, text);
        assert_eq!(literals.len(), patch.literal_bytes());
        literals
    }

    #[test]
    fn patch_stores_only_what_differs() {
        let base = r#"{"side":"provider","pid":"1234","zone":"华东","methods":"get,put"}"#;
        for (text, literals) in [
            (base, ""),
            (r#"{"side":"provider","pid":"12999","zone":"华东","methods":"get,put"}"#, "999"),
            (r#"{"side":"provider","pid":"1","zone":"华丽","methods":"get,put"}"#, "丽"),
            (r#"{"side":"provider","a":"b","pid":"1234","zone":"华东"}"#, r#"a":"b}"#),
        ] {
            assert_eq!(round_trip(text, base), literals, "{text}");
        }
    }

    #[test]
    fn patch_is_rejected_beyond_its_limits() {
        assert!(Patch::new(r#"{"a":"0123456789"}"#, r#"{"a":"abcdefghij"}"#, 9).is_none());

        let longest = "x".repeat(Patch::TEXT_BYTES_MAX);
        assert_eq!(round_trip(&longest, &longest), "");
        assert!(Patch::new(&format!("{longest}x"), &longest, usize::MAX).is_none());
    }

    proptest! {
        #[test]
        fn patch_restores_any_text(
            text in r#"(","|":"|"|aaaaaaaa|b|é|è|东|丽){0,300}"#,
            base in r#"(","|":"|"|aaaaaaaa|b|é|è|东|丽){0,300}"#,
        ) {
            round_trip(&text, &base);
            round_trip(&format!("{base}{text}"), &base);
        }
    }
}
