//! Single values, with the types of YAML 1.1 as Spring resolves them.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    String,
    Number,
    Boolean,
    Null,
    List,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Plain,
    SingleQuoted,
    DoubleQuoted,
    Block,
}

#[derive(Debug, Clone)]
pub struct Scalar {
    /// The value as its author wrote it, without quotes and escapes.
    pub text: String,
    pub kind: Kind,
    pub style: Style,
    resolved: Option<String>,
}

impl Scalar {
    pub fn string(text: &str, style: Style) -> Self {
        Self { text: text.to_owned(), kind: Kind::String, style, resolved: None }
    }

    /// Reads text that has no quotes.
    pub fn plain(text: &str) -> Self {
        let (kind, resolved) = resolve(text).unzip();
        Self { kind: kind.unwrap_or(Kind::String), resolved, ..Self::string(text, Style::Plain) }
    }

    /// Makes text a number or a boolean only if an application then still receives that text.
    pub fn inferred(text: &str) -> Self {
        let plain = Self::plain(text);
        let is_faithful = plain.kind != Kind::Null && plain.resolved() == text;
        if is_faithful { plain } else { Self::string(text, Style::Plain) }
    }

    /// The text that an application receives: `true` for `on`, and `8` for `010`.
    pub fn resolved(&self) -> &str {
        self.resolved.as_deref().unwrap_or(&self.text)
    }
}

pub fn is_json_number(text: &str) -> bool {
    text.parse::<serde_json::Number>().is_ok()
}

/// The type and the value of text without quotes; `None` for a string.
pub fn resolve(text: &str) -> Option<(Kind, String)> {
    let (kind, resolved) = match text {
        "" | "~" | "null" | "Null" | "NULL" => (Kind::Null, ""),
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => {
            (Kind::Boolean, "true")
        }
        "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => {
            (Kind::Boolean, "false")
        }
        ".nan" | ".NaN" | ".NAN" => (Kind::Number, "NaN"),
        _ => return Some((Kind::Number, resolve_number(text)?)),
    };
    Some((kind, resolved.to_owned()))
}

fn resolve_number(text: &str) -> Option<String> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !unsigned.starts_with(|it: char| it.is_ascii_digit() || it == '.') || text.len() > 1024 {
        return None;
    }

    let digits = unsigned.replace('_', "");
    let integer = |digits: &str, radix| {
        let number = u128::from_str_radix(digits, radix).ok().filter(|_| !digits.contains('+'))?;
        Some(number.to_string())
    };
    let magnitude = match unsigned.as_bytes() {
        b"0" => return Some(digits),
        b".inf" | b".Inf" | b".INF" => format_double(f64::INFINITY),
        [b'0', b'x', ..] => integer(&digits[2..], 16)?,
        [b'0', b'b', ..] => integer(&digits[2..], 2)?,
        _ if digits.contains(':') => resolve_base_60(&digits)?,
        _ if digits.contains(['.', 'e', 'E']) => format_double(digits.parse().ok()?),
        [b'0', ..] => integer(&digits[1..], 8)?,
        _ => digits.bytes().all(|it| it.is_ascii_digit()).then_some(digits)?,
    };
    Some(if text.starts_with('-') { format!("-{magnitude}") } else { magnitude })
}

/// YAML 1.1 reads `12:30` as 750.
fn resolve_base_60(digits: &str) -> Option<String> {
    if !digits.bytes().all(|it| it.is_ascii_digit() || b":.".contains(&it)) {
        return None;
    }

    let (whole, fraction) = digits.split_at(digits.find('.').unwrap_or(digits.len()));
    let mut parts = whole.split(':');
    let mut total: u64 = parts.next()?.parse().ok()?;
    for part in parts {
        let digit = part.parse().ok().filter(|digit| *digit < 60 && part.len() <= 2)?;
        total = total.checked_mul(60)?.checked_add(digit)?;
    }

    match fraction {
        "" => (!digits.starts_with('0')).then(|| total.to_string()),
        _ => format!("{total}{fraction}").parse().ok().map(format_double),
    }
}

/// Formats a number without a sign as Java does.
fn format_double(number: f64) -> String {
    if number.is_infinite() {
        return "Infinity".to_owned();
    }
    if number == 0.0 || (1e-3..1e7).contains(&number) {
        return format!("{number:?}");
    }

    let text = format!("{number:E}");
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}
