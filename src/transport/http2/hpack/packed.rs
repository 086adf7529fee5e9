//! HPACK dynamic table entries for `grpc-timeout`: a number with a unit, packed into 30 bits.
//!
//! Go's gRPC adds a new `grpc-timeout` to the table on every call, so an idle Go client has about
//! 70 of them. Interning them would cost a few kilobytes per connection and an allocation per call.

pub const NAME: &[u8] = b"grpc-timeout";

const DIGITS_MAX: usize = 8;
const UNITS: &[u8; 6] = b"HMSmun";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PackedTimeout(pub u32);

impl PackedTimeout {
    /// Packs a field; `None` if the text could not be restored exactly.
    pub fn new(name: &[u8], value: &[u8]) -> Option<Self> {
        let (unit, digits) = value.split_last()?;
        let unit = UNITS.iter().position(|candidate| candidate == unit)?;
        let canonical = digits == b"0" || digits.first().is_some_and(|digit| *digit != b'0');
        let numeric = digits.len() <= DIGITS_MAX && digits.iter().all(u8::is_ascii_digit);
        if name != NAME || !canonical || !numeric {
            return None;
        }
        let number = digits.iter().fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0'));
        Some(Self(number << 3 | unit as u32))
    }

    /// Formats the value right-aligned in an array. Returns the array and the start offset.
    fn render(self) -> ([u8; DIGITS_MAX + 1], usize) {
        let mut text = [0; DIGITS_MAX + 1];
        text[DIGITS_MAX] = UNITS[(self.0 & 7) as usize];
        let (mut number, mut start) = (self.0 >> 3, DIGITS_MAX);
        loop {
            start -= 1;
            text[start] = b'0' + (number % 10) as u8;
            number /= 10;
            if number == 0 {
                return (text, start);
            }
        }
    }

    pub fn with_text<R>(self, f: impl FnOnce(&[u8]) -> R) -> R {
        let (text, start) = self.render();
        f(&text[start..])
    }

    pub fn name_and_value_len(self) -> usize {
        NAME.len() + self.with_text(<[u8]>::len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_values_round_trip() {
        for text in ["0S", "1n", "2994383u", "99999999H", "10M", "29994m"] {
            let packed = PackedTimeout::new(NAME, text.as_bytes()).unwrap();
            assert!(packed.0 < 1 << 30);
            packed.with_text(|value| assert_eq!(value, text.as_bytes()));
            assert_eq!(packed.name_and_value_len(), 12 + text.len());
        }
    }

    #[test]
    fn timeouts_that_would_not_round_trip_are_not_packed() {
        for text in ["", "S", "01S", "00S", "123456789S", "5", "5s", "-5S", "5 S"] {
            assert_eq!(PackedTimeout::new(NAME, text.as_bytes()), None, "{text}");
        }
        assert_eq!(PackedTimeout::new(b"grpc-timeou", b"5S"), None);
    }
}
