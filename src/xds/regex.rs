//! Validates regular expressions in RE2 syntax, which Envoy and gRPC use. A client rejects all
//! routes of a resource if one expression is invalid.
//!
//! `regex_syntax` parses almost the same language. RE2-only syntax is rewritten before parsing, and
//! syntax that RE2 lacks is rejected afterwards.

use regex_syntax::ast::parse::ParserBuilder;
use regex_syntax::ast::{
    self, Ast, ClassSetItem, ClassUnicodeKind, Flag, Flags, FlagsItemKind, GroupKind,
    HexLiteralKind, Literal, LiteralKind, RepetitionKind, RepetitionRange,
};

/// RE2's limit for `{n,m}`.
const REPETITIONS_MAX: u32 = 1_000;

/// The names in `\p{...}`: the general categories and the scripts of Unicode 15, without aliases.
const UNICODE_CLASSES: &str = "\
    Any C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm \
    So Z Zl Zp Zs Adlam Ahom Anatolian_Hieroglyphs Arabic Armenian Avestan Balinese Bamum \
    Bassa_Vah Batak Bengali Bhaiksuki Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal \
    Carian Caucasian_Albanian Chakma Cham Cherokee Chorasmian Common Coptic Cuneiform Cypriot \
    Cypro_Minoan Cyrillic Deseret Devanagari Dives_Akuru Dogra Duployan Egyptian_Hieroglyphs \
    Elbasan Elymaic Ethiopic Georgian Glagolitic Gothic Grantha Greek Gujarati Gunjala_Gondi \
    Gurmukhi Han Hangul Hanifi_Rohingya Hanunoo Hatran Hebrew Hiragana Imperial_Aramaic \
    Inherited Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kawi \
    Kayah_Li Kharoshthi Khitan_Small_Script Khmer Khojki Khudawadi Lao Latin Lepcha Limbu \
    Linear_A Linear_B Lisu Lycian Lydian Mahajani Makasar Malayalam Mandaic Manichaean Marchen \
    Masaram_Gondi Medefaidrin Meetei_Mayek Mende_Kikakui Meroitic_Cursive Meroitic_Hieroglyphs \
    Miao Modi Mongolian Mro Multani Myanmar Nabataean Nag_Mundari Nandinagari New_Tai_Lue Newa \
    Nko Nushu Nyiakeng_Puachue_Hmong Ogham Ol_Chiki Old_Hungarian Old_Italic Old_North_Arabian \
    Old_Permic Old_Persian Old_Sogdian Old_South_Arabian Old_Turkic Old_Uyghur Oriya Osage \
    Osmanya Pahawh_Hmong Palmyrene Pau_Cin_Hau Phags_Pa Phoenician Psalter_Pahlavi Rejang Runic \
    Samaritan Saurashtra Sharada Shavian Siddham SignWriting Sinhala Sogdian Sora_Sompeng \
    Soyombo Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Takri Tamil \
    Tangsa Tangut Telugu Thaana Thai Tibetan Tifinagh Tirhuta Toto Ugaritic Vai Vithkuqi Wancho \
    Warang_Citi Yezidi Yi Zanabazar_Square";

#[derive(Debug, thiserror::Error)]
pub enum RegexError {
    #[error("it is empty")]
    Empty,
    #[error("{0}")]
    Syntax(String),
    #[error("RE2 does not support {0}")]
    Unsupported(&'static str),
}

pub fn validate(pattern: &str) -> Result<(), RegexError> {
    if pattern.is_empty() {
        return Err(RegexError::Empty);
    }
    let parsed = ParserBuilder::new().octal(true).build().parse(&normalize_re2_syntax(pattern));
    let parsed = parsed.map_err(|error| RegexError::Syntax(error.kind().to_string()))?;
    ast::visit(&parsed, Re2Validator::default())
}

/// Rewrites RE2's `\Q...\E` quotes and literal `{` characters as ordinary escapes.
fn normalize_re2_syntax(pattern: &str) -> String {
    let (mut out, mut rest) = (String::new(), pattern);
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (literal, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            regex_syntax::escape_into(literal, &mut out);
            rest = after;
            continue;
        }
        if rest.starts_with('{') && !starts_with_repetition(rest) {
            out.push('\\');
        }
        let token = take_token(&mut rest);
        out.push_str(token);
        if token == "[" {
            normalize_class(&mut rest, &mut out);
        }
    }
    out
}

/// Copies the contents of a character class, without its brackets. RE2 has neither nested classes
/// nor set operators, so their characters are escaped.
fn normalize_class(rest: &mut &str, out: &mut String) {
    let push = |token: &str, out: &mut String| {
        if matches!(token, "[" | "]" | "&" | "~" | "-") {
            out.push('\\');
        }
        out.push_str(token);
    };
    if rest.starts_with('^') {
        out.push_str(take_token(rest));
    }
    let start = out.len();
    while !rest.is_empty() && (out.len() == start || !rest.starts_with(']')) {
        if let Some((name, after)) = rest.strip_prefix("[:").and_then(|it| it.split_once(":]")) {
            out.extend(["[:", name, ":]"]);
            *rest = after;
            continue;
        }
        let token = take_token(rest);
        push(token, out);
        let is_class = matches!(token.as_bytes(), [b'\\', kind, ..] if b"dDsSwWpP".contains(kind));
        if !is_class && rest.starts_with('-') && !rest.starts_with("-]") {
            out.push_str(take_token(rest));
            push(take_token(rest), out);
        }
    }
}

fn take_token<'a>(rest: &mut &'a str) -> &'a str {
    let chars = |count| rest.chars().take(count).map(char::len_utf8).sum();
    let length = match rest.as_bytes() {
        [b'\\', b'p' | b'P' | b'x', b'{', ..] => rest.find('}').map_or(rest.len(), |at| at + 1),
        [b'\\', b'x', ..] | [b'\\', b'0'..=b'7', b'0'..=b'7', b'0'..=b'7', ..] => chars(4),
        [b'\\', b'p' | b'P', ..] | [b'\\', b'0'..=b'7', b'0'..=b'7', ..] => chars(3),
        [b'\\', ..] => chars(2),
        _ => chars(1),
    };
    let (token, after) = rest.split_at(length);
    *rest = after;
    token
}

/// Whether the text starts with `{n}`, `{n,}` or `{n,m}`.
fn starts_with_repetition(text: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let after_min = text[1..].trim_start_matches(is_digit);
    let after_max = after_min.strip_prefix(',').unwrap_or(after_min).trim_start_matches(is_digit);
    text[1..].starts_with(is_digit) && after_max.starts_with('}')
}

#[derive(Default)]
struct Re2Validator {
    /// For each enclosing repetition, the product of its count and all outer repetition counts.
    products: Vec<u32>,
}

impl ast::Visitor for Re2Validator {
    type Output = ();
    type Err = RegexError;

    fn finish(self) -> Result<(), RegexError> {
        Ok(())
    }

    fn visit_pre(&mut self, ast: &Ast) -> Result<(), RegexError> {
        let unsupported = match ast {
            Ast::Repetition(it) if matches!(*it.ast, Ast::Repetition(_)) => {
                "consecutive repetition operators"
            }
            Ast::Repetition(it) => {
                let outer = self.products.last().copied().unwrap_or(1);
                let product = largest_count(&it.op.kind).max(1).saturating_mul(outer);
                self.products.push(product);
                if product <= REPETITIONS_MAX {
                    return Ok(());
                }
                "more than 1000 repetitions; nested counts multiply"
            }
            Ast::Flags(it) if has_unsupported_flag(&it.flags) => "flags other than i, m, s and U",
            Ast::Group(it) if it.flags().is_some_and(has_unsupported_flag) => {
                "flags other than i, m, s and U"
            }
            Ast::Group(it) if has_unsupported_capture(&it.kind) => "punctuation in group names",
            Ast::Literal(it) => return check_literal(it),
            Ast::ClassUnicode(it) => return check_unicode_class(&it.kind),
            _ => return Ok(()),
        };
        Err(RegexError::Unsupported(unsupported))
    }

    fn visit_post(&mut self, ast: &Ast) -> Result<(), RegexError> {
        if matches!(ast, Ast::Repetition(_)) {
            self.products.pop();
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), RegexError> {
        match item {
            ClassSetItem::Literal(it) => check_literal(it),
            ClassSetItem::Range(it) => check_literal(&it.start).and(check_literal(&it.end)),
            ClassSetItem::Unicode(it) => check_unicode_class(&it.kind),
            // After normalization, only an unknown `[:name:]` parses as a nested class.
            ClassSetItem::Bracketed(_) => Err(RegexError::Unsupported("this POSIX class")),
            _ => Ok(()),
        }
    }
}

fn check_literal(literal: &Literal) -> Result<(), RegexError> {
    let is_one_digit = literal.span.end.offset - literal.span.start.offset == 2;
    match &literal.kind {
        LiteralKind::Octal if is_one_digit && literal.c != '\0' => {
            Err(RegexError::Unsupported("backreferences"))
        }
        LiteralKind::HexFixed(hex) | LiteralKind::HexBrace(hex) if *hex != HexLiteralKind::X => {
            Err(RegexError::Unsupported(r"\u; write \x{...}"))
        }
        _ => Ok(()),
    }
}

fn check_unicode_class(kind: &ClassUnicodeKind) -> Result<(), RegexError> {
    let is_known = |name: &str| UNICODE_CLASSES.split(' ').any(|known| known == name);
    match kind {
        ClassUnicodeKind::OneLetter(letter) if is_known(&letter.to_string()) => Ok(()),
        ClassUnicodeKind::Named(name) if is_known(name.strip_prefix('^').unwrap_or(name)) => Ok(()),
        _ => Err(RegexError::Unsupported("this Unicode class; expected a name like Lu or Greek")),
    }
}

fn has_unsupported_capture(kind: &GroupKind) -> bool {
    matches!(kind, GroupKind::CaptureName { name, .. } if name.name.contains(['.', '[', ']']))
}

fn largest_count(kind: &RepetitionKind) -> u32 {
    use RepetitionRange::{AtLeast, Bounded, Exactly};
    match kind {
        RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) => *count,
        _ => 0,
    }
}

fn has_unsupported_flag(flags: &Flags) -> bool {
    let unsupported = [Flag::Unicode, Flag::CRLF, Flag::IgnoreWhitespace].map(FlagsItemKind::Flag);
    flags.items.iter().any(|item| unsupported.contains(&item.kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regex_validation_accepts_only_re2_syntax() {
        for valid in [
            r".*\.js",
            r"^/v[0-9]{1,3}/(?P<id>\d+?)\/$",
            r"/users/{id}",
            r"\Q*.js(\E",
            r"(?i)[[a-z][[:alpha:]][]x]\p{Greek}é",
            r"[\d-z][a&&b~~][+--][--/][a-][^]a][[:a][\x00-\x20-a]",
            r"\0\012\12[\0-\17]\pL\P{^Han}[\p{Lu}]",
            r"(a{10}){100}b{1000}(c{1000})*",
        ] {
            assert!(validate(valid).is_ok(), "{valid}: {:?}", validate(valid));
        }
        let invalid = r"*.js (a [a [a- a** a++ a{1001} (?=a) (?x)a \u0041 [\u0041] \ (a)\1 [\1] \8
            \p{Emoji} \p{greek} [\p{sc=Greek}] \pX [[:foo:]] [a--b] [\Qa\E] (?P<a.b>c)
            (a{100}){100} ((a{11}b)*c){100,}";
        for invalid in invalid.split_whitespace().chain([""]) {
            assert!(validate(invalid).is_err(), "{invalid}");
        }
    }
}
