//! Compressed requests (gzip). For responses, see [`super::gzip`].

use std::io::Read;

use flate2::read::GzDecoder;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    #[default]
    Identity,
    Gzip,
}

impl Encoding {
    pub fn from_name(name: &[u8]) -> Option<Self> {
        match name {
            b"identity" => Some(Self::Identity),
            b"gzip" => Some(Self::Gzip),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InflateError {
    Corrupt,
    TooLarge,
}

/// Decompresses `input` into `out`, which is cleared first and grows to at most `bytes_max` + 1.
pub fn inflate(input: &[u8], bytes_max: usize, out: &mut Vec<u8>) -> Result<(), InflateError> {
    out.clear();
    let mut reader = GzDecoder::new(input).take(bytes_max as u64 + 1);
    match reader.read_to_end(out) {
        Err(_) => Err(InflateError::Corrupt),
        Ok(_) if out.len() > bytes_max => Err(InflateError::TooLarge),
        Ok(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn gzip_compress(data: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
        encoder.write_all(data).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn inflation_stops_at_the_size_limit() {
        let mut out = Vec::new();
        assert_eq!(inflate(&gzip_compress(&[7; 1_000]), 1_000, &mut out), Ok(()));
        assert_eq!(out, [7; 1_000]);
        let bomb = gzip_compress(&vec![0; 10_000_000]);
        assert!(bomb.len() < 20_000);
        assert_eq!(inflate(&bomb, 1_000, &mut out), Err(InflateError::TooLarge));
        assert_eq!(out.len(), 1_001);
    }

    #[test]
    fn corrupt_gzip_input_is_an_error() {
        let mut out = Vec::new();
        let good = gzip_compress(b"hello hello hello");
        for cut in 0..good.len() {
            assert_eq!(inflate(&good[..cut], 100, &mut out), Err(InflateError::Corrupt), "{cut}");
        }
        assert_eq!(inflate(b"no gzip at all", 100, &mut out), Err(InflateError::Corrupt));
    }
}
