//! Error codes of RFC 9113, 7, and the reasons for which this server closes a connection.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum ErrorCode {
    NoError = 0x0,
    Protocol = 0x1,
    Internal = 0x2,
    FlowControl = 0x3,
    SettingsTimeout = 0x4,
    StreamClosed = 0x5,
    FrameSize = 0x6,
    /// Refused before any processing; the request may be repeated.
    RefusedStream = 0x7,
    Cancel = 0x8,
    /// The HPACK state is out of sync with the peer.
    Compression = 0x9,
    EnhanceYourCalm = 0xb,
}

macro_rules! reasons {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $code:ident;)*) => {
        /// Why the server closed a connection. Each reason has a counter.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Reason { $($(#[$doc])* $variant,)* }

        impl Reason {
            /// All close reasons, in the order of [`Counters::closed`](super::Counters::closed).
            pub const ALL: &'static [Reason] = &[$(Reason::$variant,)*];

            /// The name in metrics, logs and the debug data of GOAWAY.
            pub const fn name(self) -> &'static str {
                match self { $(Reason::$variant => $name,)* }
            }

            pub const fn code(self) -> ErrorCode {
                match self { $(Reason::$variant => ErrorCode::$code,)* }
            }
        }
    };
}

reasons! {
    BadPreface = "bad_preface", Protocol;
    PrefaceTimeout = "preface_timeout", Protocol;
    Protocol = "protocol_error", Protocol;
    FrameSize = "frame_size_error", FrameSize;
    /// The peer exceeded the flow-control window, or raised a window above 2^31-1.
    FlowControl = "flow_control_error", FlowControl;
    Compression = "compression_error", Compression;
    /// A frame after the peer's own END_STREAM or RST_STREAM.
    StreamClosed = "stream_closed", StreamClosed;
    HeaderBlockTooLarge = "header_block_too_large", EnhanceYourCalm;
    /// A header block was split into too many CONTINUATION frames.
    ContinuationFlood = "continuation_flood", EnhanceYourCalm;
    /// A small header block that decodes to a huge list.
    HeaderBomb = "header_bomb", EnhanceYourCalm;
    /// The core's memory for interned header fields is exhausted.
    AtomsFull = "atoms_full", EnhanceYourCalm;
    /// A frame or header block stayed incomplete for too long.
    FrameTimeout = "frame_timeout", EnhanceYourCalm;
    SettingsTimeout = "settings_timeout", SettingsTimeout;
    /// Too many PING and SETTINGS frames.
    ControlFlood = "control_flood", EnhanceYourCalm;
    /// Too many WINDOW_UPDATE, PRIORITY and other frames without effect.
    IdleFrameFlood = "idle_frame_flood", EnhanceYourCalm;
    /// Too many RST_STREAM frames (CVE-2023-44487).
    ResetFlood = "reset_flood", EnhanceYourCalm;
    /// Too many streams that the server had to reset (CVE-2025-8671).
    ProvokedResets = "provoked_resets", EnhanceYourCalm;
    EmptyDataFlood = "empty_data_flood", EnhanceYourCalm;
    /// The client sends requests while too many responses are unread.
    Unread = "answers_unread", EnhanceYourCalm;
    /// Too much output is pending for the client.
    HeldTooMuch = "held_too_much", EnhanceYourCalm;
    /// The client has left output unread for too long.
    TooSlow = "too_slow", EnhanceYourCalm;
    KeepAlive = "keep_alive_timeout", NoError;
}

/// The connection is closed: flush `out`, which holds the GOAWAY, then close the socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Closed {
    pub reason: Reason,
}
