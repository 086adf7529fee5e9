//! Limits of an HTTP/2 connection, and what happens when they are exceeded.

use super::frame::FRAME_BYTES_MAX;

/// The stream window of the server, as in Nacos. Credit is returned when half of it is used.
pub const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// The server's connection flow-control window, as in Nacos. Body sizes are limited elsewhere.
pub const CONNECTION_WINDOW_BYTES: u32 = 1 << 20;
/// The initial window of both sides (RFC 9113, 6.9.2).
pub const WINDOW_BYTES_INITIAL: u32 = 65_535;
/// The largest window (RFC 9113, 6.9.1).
pub const WINDOW_BYTES_MAX: i64 = (1 << 31) - 1;
/// Maximum open streams per client, at about 60 bytes each. gRPC clients queue further calls.
pub const STREAMS_MAX: u32 = 256;
/// The advertised limit of a header list, as in Nacos.
pub const HEADER_LIST_BYTES: u32 = 8_192;
/// The enforced limit of a header list. A larger list is discarded and gets a 431 response.
pub const HEADER_LIST_BYTES_MAX: usize = 16_384;
/// A larger decoded header list is rejected as an HPACK bomb (many references to a large entry).
pub const HEADER_BOMB_BYTES: usize = 256 * 1024;
/// Maximum size of an encoded header block. A larger block closes the connection with GOAWAY.
pub const HEADER_BLOCK_BYTES_MAX: usize = 16_384;
/// Maximum frames per header block. With full frames, the largest block needs only two.
pub const HEADER_BLOCK_FRAMES_MAX: u16 = 64;
/// Maximum memory for interned header fields per core: enough for 6,000 connections that fill their
/// tables with unique short fields. A connection that would exceed it is closed.
pub const ATOM_BYTES_MAX: usize = 64 << 20;
/// Maximum output buffered for a connection's socket. Further DATA is queued as shared slices.
pub const OUT_BYTES_MAX: usize = 256 * 1024;
/// Maximum output buffered for all sockets of a core. Beyond it, each connection buffers only one
/// frame, to avoid copying a body for each of thousands of slow readers.
pub const CORE_OUT_BYTES_MAX: usize = 4 << 20;
/// Pending output that a core copies in one event-loop iteration. Beyond it, each connection
/// buffers only one frame, so that large responses delay other requests only briefly.
pub const TURN_OUT_BYTES_MAX: usize = 48 << 10;
/// Extra buffer space for frames that flow control does not cover. Overflow closes the connection.
pub const OUT_CONTROL_BYTES_MAX: usize = 64 * 1024;
/// Maximum unsent output before a connection is closed. Exceeds the largest message size.
pub const PENDING_BYTES_MAX: usize = 16 << 20;
/// Cap on a core's pending output (shared bodies count once); a connection exceeding it is closed.
pub const CORE_PENDING_BYTES_MAX: usize = 512 << 20;
/// Time limit for the client to send the connection preface and its first SETTINGS frame.
pub const PREFACE_MS: u32 = 5_000;
/// Time limit for completing a frame or header block; at 16 KiB a frame that is 1.6 KB/s.
pub const FRAME_MS: u32 = 10_000;
pub const SETTINGS_ACK_MS: u32 = 10_000;
/// Timeout for pending output or a full socket that makes no progress.
pub const STALL_MS: u32 = 30_000;
/// Idle time after which the server sends a PING; 0 disables it. Nacos uses two hours.
pub const KEEP_ALIVE_MS: u32 = 7_200_000;
pub const KEEP_ALIVE_ACK_MS: u32 = 20_000;

const _: () = assert!(HEADER_LIST_BYTES as usize <= HEADER_LIST_BYTES_MAX);
const _: () = assert!(HEADER_LIST_BYTES_MAX < HEADER_BOMB_BYTES);
const _: () = assert!(HEADER_BLOCK_BYTES_MAX >= FRAME_BYTES_MAX);
const _: () = assert!(OUT_BYTES_MAX >= 2 * FRAME_BYTES_MAX);

/// The configurable limits. Each field defaults to the constant of the same name.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub streams_max: u32,
    pub atom_bytes_max: usize,
    pub pending_bytes_max: usize,
    pub core_pending_bytes_max: usize,
    pub stall_ms: u32,
    pub preface_ms: u32,
    pub frame_ms: u32,
    pub settings_ack_ms: u32,
    pub keep_alive_ms: u32,
    pub keep_alive_ack_ms: u32,
}

/// The highest value that a connection's stream counter can hold.
const STREAMS_CEILING: u32 = 65_535;
/// The largest timeout (12 days) that the wrapping 32-bit clock can tell from a past time.
const TIME_MS_CEILING: u32 = 1 << 30;

impl Limits {
    /// Lowers each limit to the largest value that a connection's state can represent.
    pub fn clamped(self) -> Self {
        Self {
            streams_max: self.streams_max.min(STREAMS_CEILING),
            stall_ms: self.stall_ms.min(TIME_MS_CEILING),
            preface_ms: self.preface_ms.min(TIME_MS_CEILING / 2),
            frame_ms: self.frame_ms.min(TIME_MS_CEILING),
            settings_ack_ms: self.settings_ack_ms.min(TIME_MS_CEILING / 2),
            keep_alive_ms: self.keep_alive_ms.min(TIME_MS_CEILING),
            keep_alive_ack_ms: self.keep_alive_ack_ms.min(TIME_MS_CEILING / 2),
            pending_bytes_max: self.pending_bytes_max.min(1 << 31),
            ..self
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            streams_max: STREAMS_MAX,
            atom_bytes_max: ATOM_BYTES_MAX,
            pending_bytes_max: PENDING_BYTES_MAX,
            core_pending_bytes_max: CORE_PENDING_BYTES_MAX,
            stall_ms: STALL_MS,
            preface_ms: PREFACE_MS,
            frame_ms: FRAME_MS,
            settings_ack_ms: SETTINGS_ACK_MS,
            keep_alive_ms: KEEP_ALIVE_MS,
            keep_alive_ack_ms: KEEP_ALIVE_ACK_MS,
        }
    }
}
