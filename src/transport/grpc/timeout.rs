//! `grpc-timeout`: up to eight digits and a unit.

use super::limits::TIMEOUT_MS_MAX;

const DIGITS_MAX: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParseTimeoutError;

/// Parses a timeout into ms, rounded up. Above `TIMEOUT_MS_MAX`, returns `None` (no deadline).
pub fn parse(value: &[u8]) -> Result<Option<u32>, ParseTimeoutError> {
    let Some((unit, digits)) = value.split_last() else { return Err(ParseTimeoutError) };
    if digits.is_empty() || digits.len() > DIGITS_MAX || !digits.iter().all(u8::is_ascii_digit) {
        return Err(ParseTimeoutError);
    }
    let number = digits.iter().fold(0u64, |sum, digit| sum * 10 + u64::from(digit - b'0'));
    let ms = match unit {
        b'H' => number * 3_600_000,
        b'M' => number * 60_000,
        b'S' => number * 1_000,
        b'm' => number,
        b'u' => number.div_ceil(1_000),
        b'n' => number.div_ceil(1_000_000),
        _ => return Err(ParseTimeoutError),
    };
    Ok((ms <= TIMEOUT_MS_MAX).then_some(ms as u32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_unit() {
        let cases: [(&[u8], Option<u32>); 8] = [
            (b"2H", Some(7_200_000)),
            (b"3M", Some(180_000)),
            (b"4S", Some(4_000)),
            (b"5m", Some(5)),
            (b"2994383u", Some(2_995)),
            (b"1n", Some(1)),
            (b"0m", Some(0)),
            (b"99999999H", None),
        ];
        for (text, ms) in cases {
            assert_eq!(parse(text), Ok(ms), "{}", String::from_utf8_lossy(text));
        }
    }

    #[test]
    fn rejects_malformed_timeouts() {
        for text in [&b""[..], b"S", b"12", b"123456789S", b"-1S", b"1s", b"1 S", b" 1S"] {
            assert_eq!(parse(text), Err(ParseTimeoutError), "{}", String::from_utf8_lossy(text));
        }
    }
}
