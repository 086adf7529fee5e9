//! Dotted names, and Spring's relaxed spellings of them.

use crate::tree::DEPTH_MAX;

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

/// The positions at which a name may enter a list.
pub fn bracket_positions(name: &str) -> impl Iterator<Item = usize> {
    name.match_indices('[').take(DEPTH_MAX).map(|(at, _)| at)
}

/// The names that give a map the same key, with or without brackets: `a[b-1]` for `a.b-1`.
pub fn bracket_variants(name: &str) -> impl Iterator<Item = String> {
    const VARIANTS_MAX: usize = 4;

    let with_dash = segments(name).enumerate().filter(|(_, it)| it.contains(['-', '_']));
    with_dash.take(VARIANTS_MAX).map(move |(at, segment)| {
        let toggled = in_brackets(segment).map_or_else(|| format!("[{segment}]"), str::to_owned);
        let mut all = Vec::from_iter(segments(name));
        all[at] = &toggled;
        join(&all)
    })
}

/// A byte of a canonical name, and whether the author has begun a word with it.
type Letter = (u8, bool);

fn letters(name: &str) -> impl Iterator<Item = Letter> {
    let mut is_literal = false;
    let mut last = b'.';
    name.bytes().filter_map(move |byte| {
        let previous = std::mem::replace(&mut last, byte);
        match byte {
            b'[' | b']' => {
                is_literal = byte == b'[';
                (is_literal && previous != b'.').then_some((b'.', false))
            }
            _ if is_literal => Some((byte, false)),
            b'-' | b'_' => None,
            _ => {
                let is_hump = byte.is_ascii_uppercase() && previous.is_ascii_lowercase();
                Some((byte.to_ascii_lowercase(), is_hump || matches!(previous, b'-' | b'_')))
            }
        }
    })
}

/// The bytes by which Spring compares names. Outside brackets, case, `-` and `_` are ignored.
pub fn canonical_bytes(name: &str) -> impl Iterator<Item = u8> {
    letters(name).map(|(byte, _)| byte)
}

/// Whether Spring confuses two names, or their sections, although they have different words:
/// `shop-11-2` and `shop-1-12`. A spelling may only join words, and never two numbers.
pub fn collides(left: &str, right: &str) -> bool {
    let [left, right] = [left, right].map(|name| letters(name).chain([(b'.', false)]));
    let mut splits_alone = [false; 2];
    let mut previous = b'.';

    for ((byte, left), (_, right)) in left.zip(right).take_while(|(left, right)| left.0 == right.0)
    {
        if byte == b'.' && std::mem::take(&mut splits_alone) == [true; 2] {
            return true;
        }
        if left != right {
            splits_alone[usize::from(right)] = true;
            splits_alone[usize::from(left)] |= byte.is_ascii_digit() && previous.is_ascii_digit();
        }
        previous = byte;
    }
    false
}

pub fn canonical(name: &str) -> String {
    String::from_utf8(canonical_bytes(name).collect()).expect("only ASCII was changed")
}

/// Whether two names are spellings of one key.
pub fn is_same(left: &str, right: &str) -> bool {
    canonical_bytes(left).eq(canonical_bytes(right)) && !collides(left, right)
}

/// Whether `name` is a spelling of `scope`, or lies below it.
pub fn is_within(name: &str, scope: &str) -> bool {
    let mut bytes = canonical_bytes(name);
    canonical_bytes(scope).all(|it| bytes.next() == Some(it))
        && bytes.next().is_none_or(|it| it == b'.')
        && !collides(name, scope)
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
