//! Generates config contents from a config number and a sequence number, so that a response's
//! version can be read from its content and every byte can be verified.

use md5::{Digest, Md5};
use std::cell::RefCell;
use std::collections::VecDeque;

/// Number of digits in the sequence number that starts each generated config content.
const SEQUENCE_DIGITS: usize = 12;

const PADDING: &str = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-=";

/// Number of cached contents. Listeners request both a config's previous and current content.
const RECENT_MAX: usize = 8;

#[derive(Debug, Clone)]
pub(super) struct ContentGenerator {
    bytes: usize,
    /// Cache of recently generated contents; all listeners of a config query the same one.
    recent: RefCell<VecDeque<CachedContent>>,
}

#[derive(Debug, Clone)]
struct CachedContent {
    config: usize,
    sequence: u64,
    text: String,
    md5: String,
}

impl ContentGenerator {
    /// Creates a generator that pads contents to `bytes`. It never truncates a content's header.
    pub(super) fn new(bytes: usize) -> Self {
        Self { bytes, recent: RefCell::default() }
    }

    pub(super) fn generate(&self, config: usize, sequence: u64) -> String {
        let mut text = format!("{sequence:0SEQUENCE_DIGITS$} {config}\n");
        while text.len() < self.bytes {
            text.push_str(&PADDING[..(self.bytes - text.len()).min(PADDING.len())]);
        }
        text
    }

    pub(super) fn md5_hex(&self, config: usize, sequence: u64) -> String {
        self.with_content(config, sequence, |cached| cached.md5.clone())
    }

    /// Calls `f` with version `sequence` of a config, which is generated unless it is cached.
    fn with_content<T>(
        &self,
        config: usize,
        sequence: u64,
        f: impl FnOnce(&CachedContent) -> T,
    ) -> T {
        let mut recent = self.recent.borrow_mut();
        if let Some(cached) =
            recent.iter().find(|it| it.config == config && it.sequence == sequence)
        {
            return f(cached);
        }
        let text = self.generate(config, sequence);
        let sum = hex::encode(Md5::digest(&text));
        recent.truncate(RECENT_MAX - 1);
        recent.push_front(CachedContent { config, sequence, text, md5: sum });
        f(&recent[0])
    }

    /// Verifies a received config content and its MD5, and returns its sequence number.
    pub(super) fn verify(&self, config: usize, text: &str, md5: &str) -> Result<u64, String> {
        let digits = text.get(..SEQUENCE_DIGITS).and_then(|digits| digits.parse().ok());
        let sequence = digits.ok_or_else(|| "not a content of this run".to_owned())?;
        self.with_content(config, sequence, |cached| {
            if text != cached.text {
                return Err(format!("content {sequence} of config {config} is not as published"));
            }
            if md5 != cached.md5 {
                return Err(format!("md5 {md5} of content {sequence} of config {config} is wrong"));
            }
            Ok(sequence)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_difference_in_content_or_md5_is_detected() {
        for bytes in [0, 14, 100, 1_024] {
            let contents = ContentGenerator::new(bytes);
            let (text, sum) = (contents.generate(3, 71), contents.md5_hex(3, 71));
            assert!(text.len() == bytes.max(15), "{}", text.len());
            assert_eq!(contents.verify(3, &text, &sum), Ok(71));
            assert!(contents.verify(4, &text, &sum).is_err());
            assert!(contents.verify(3, &text, &contents.md5_hex(3, 72)).is_err());
            assert!(contents.verify(3, &text[..text.len() - 1], &sum).is_err());
            assert!(contents.verify(3, "", "").is_err());
            assert_eq!(contents.verify(3, &text, &sum), Ok(71), "failures leave the cache intact");
        }
    }
}
