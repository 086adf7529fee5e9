//! SETTINGS frames of both sides (RFC 9113, 6.5).

use super::error::Reason;
use super::frame::{self, FrameKind};
use super::limits;

const HEADER_TABLE_SIZE: u16 = 0x1;
const ENABLE_PUSH: u16 = 0x2;
const MAX_CONCURRENT_STREAMS: u16 = 0x3;
const INITIAL_WINDOW_SIZE: u16 = 0x4;
const MAX_FRAME_SIZE: u16 = 0x5;
const MAX_HEADER_LIST_SIZE: u16 = 0x6;

const PARAMETER_BYTES: usize = 6;
const FRAME_SIZES: std::ops::RangeInclusive<u32> = 16_384..=16_777_215;

/// The peer's settings that affect this server. The others are irrelevant, because it never uses
/// server push, sends only small headers, and never exceeds the initial frame size.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct PeerSettings {
    /// The smallest HPACK table size that the SETTINGS frame lists. If the frame lists several, the
    /// peer's decoder may have shrunk to the smallest before growing again.
    pub header_table_bytes: Option<u32>,
    pub initial_window: Option<u32>,
    pub streams_max: Option<u32>,
}

/// Parses a SETTINGS payload. The last value of a parameter wins; unknown parameters are ignored.
pub fn parse(payload: &[u8]) -> Result<PeerSettings, Reason> {
    if !payload.len().is_multiple_of(PARAMETER_BYTES) {
        return Err(Reason::FrameSize);
    }
    let mut settings = PeerSettings::default();
    for parameter in payload.as_chunks::<PARAMETER_BYTES>().0 {
        let id = u16::from_be_bytes([parameter[0], parameter[1]]);
        let bytes = [parameter[2], parameter[3], parameter[4], parameter[5]];
        let value = u32::from_be_bytes(bytes);
        match id {
            HEADER_TABLE_SIZE => {
                let least = settings.header_table_bytes.map_or(value, |before| before.min(value));
                settings.header_table_bytes = Some(least);
            }
            ENABLE_PUSH if value > 1 => return Err(Reason::Protocol),
            INITIAL_WINDOW_SIZE if i64::from(value) > limits::WINDOW_BYTES_MAX => {
                return Err(Reason::FlowControl);
            }
            INITIAL_WINDOW_SIZE => settings.initial_window = Some(value),
            MAX_CONCURRENT_STREAMS => settings.streams_max = Some(value),
            MAX_FRAME_SIZE if !FRAME_SIZES.contains(&value) => return Err(Reason::Protocol),
            _ => {}
        }
    }
    Ok(settings)
}

/// Appends the server's SETTINGS frame, with the same three parameters as Nacos. It does not shrink
/// the HPACK table: an entry costs us only four bytes, and some peers ignore that setting.
pub fn write_server_settings(out: &mut Vec<u8>, streams_max: u32) {
    let ours = [
        (MAX_CONCURRENT_STREAMS, streams_max),
        (INITIAL_WINDOW_SIZE, limits::STREAM_WINDOW_BYTES),
        (MAX_HEADER_LIST_SIZE, limits::HEADER_LIST_BYTES),
    ];
    frame::write_header(out, ours.len() * PARAMETER_BYTES, FrameKind::Settings, 0, 0);
    for (id, value) in ours {
        out.extend_from_slice(&id.to_be_bytes());
        out.extend_from_slice(&value.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameter(id: u16, value: u32) -> Vec<u8> {
        [&id.to_be_bytes()[..], &value.to_be_bytes()[..]].concat()
    }

    #[test]
    fn out_of_range_http2_settings_are_rejected() {
        let cases = [
            (2, 2, Reason::Protocol),
            (4, 1 << 31, Reason::FlowControl),
            (5, 16_383, Reason::Protocol),
            (5, 16_777_216, Reason::Protocol),
        ];
        for (id, value, reason) in cases {
            assert_eq!(parse(&parameter(id, value)), Err(reason), "{id} {value}");
        }
        assert_eq!(parse(&[0; 5]), Err(Reason::FrameSize));
    }

    #[test]
    fn last_window_and_smallest_table_size_win() {
        let payload =
            [parameter(1, 100), parameter(4, 1), parameter(1, 5_000), parameter(4, 2)].concat();
        let expected = PeerSettings {
            header_table_bytes: Some(100),
            initial_window: Some(2),
            streams_max: None,
        };
        assert_eq!(parse(&payload), Ok(expected));
        assert_eq!(parse(&parameter(0x99, 7)), Ok(PeerSettings::default()));
    }
}
