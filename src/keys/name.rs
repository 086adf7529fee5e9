//! Dotted names, and Spring's relaxed spellings of them.

/// Appends the name of a member to the path of its map.
pub fn push(path: &mut String, name: &str) {
    if !path.is_empty() && !name.starts_with('[') {
        path.push('.');
    }
    path.push_str(name);
}

pub fn join(parts: &[&str]) -> String {
    let mut path = String::new();
    parts.iter().for_each(|part| push(&mut path, part));
    path
}

/// Splits `a.b[c]` into `a` and `.b[c]`, and `[c.d].e` into `[c.d]` and `.e`.
pub fn split_first(name: &str) -> (&str, &str) {
    let name = name.strip_prefix('.').unwrap_or(name);
    let end = match name.starts_with('[') {
        true => name.find(']').map(|at| at + 1),
        false => name.find(['.', '[']),
    };
    name.split_at(end.unwrap_or(name.len()))
}

pub fn segments(mut name: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (first, rest) = (!name.is_empty()).then(|| split_first(name))?;
        name = rest;
        Some(first)
    })
}

pub fn in_brackets(segment: &str) -> Option<&str> {
    segment.strip_prefix('[')?.strip_suffix(']')
}

/// The number in a segment such as `[2]`.
pub fn index(segment: &str) -> Option<usize> {
    let digits = in_brackets(segment)?;
    digits.parse().ok().filter(|index: &usize| index.to_string() == digits)
}

/// The bytes that all spellings of a name share. Outside brackets, case, `-` and `_` are ignored.
pub fn canonical_bytes(name: &str) -> impl Iterator<Item = u8> {
    let mut is_literal = false;
    let mut previous = b'.';
    name.bytes().filter_map(move |byte| {
        let follows_dot = std::mem::replace(&mut previous, byte) == b'.';
        match byte {
            b'[' | b']' => {
                is_literal = byte == b'[';
                (is_literal && !follows_dot).then_some(b'.')
            }
            _ if is_literal => Some(byte),
            b'-' | b'_' => None,
            _ => Some(byte.to_ascii_lowercase()),
        }
    })
}

pub fn canonical(name: &str) -> String {
    String::from_utf8(canonical_bytes(name).collect()).expect("only ASCII was changed")
}

/// Whether two names are spellings of one key.
pub fn is_same(left: &str, right: &str) -> bool {
    canonical_bytes(left).eq(canonical_bytes(right))
}

/// Whether `name` lies in the section `parent`. Both are canonical.
pub fn is_below(name: &str, parent: &str) -> bool {
    name.strip_prefix(parent).is_some_and(|rest| rest.starts_with('.'))
}

/// Whether a user's text can name a new key.
pub fn is_valid(name: &str) -> bool {
    let is_valid_segment = |segment: &str| {
        let inner = in_brackets(segment).unwrap_or(segment);
        !inner.is_empty() && inner.trim() == inner && !inner.contains(['[', ']'])
    };
    (1..=1024).contains(&name.len())
        && !name.starts_with('.')
        && !name.contains(": ")
        && !name.contains(char::is_control)
        && segments(name).all(is_valid_segment)
}
