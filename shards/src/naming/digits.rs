//! Formats a number without a heap allocation, for callers that need its length before writing it.

#[derive(Debug, Clone, Copy)]
pub struct Decimal {
    bytes: [u8; 20],
    start: u8,
}

impl Decimal {
    pub fn new(mut value: u64) -> Self {
        let mut digits = Self { bytes: [b'0'; 20], start: 20 };
        loop {
            digits.start -= 1;
            digits.bytes[usize::from(digits.start)] = b'0' + (value % 10) as u8;
            value /= 10;
            if value == 0 {
                return digits;
            }
        }
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.bytes[usize::from(self.start)..]).expect("digits are ASCII")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_match_to_string_up_to_u64_max() {
        for value in [0, 9, 10, 12_345, u64::MAX] {
            assert_eq!(Decimal::new(value).as_str(), value.to_string());
        }
    }
}
