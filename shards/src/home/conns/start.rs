//! Tells a process that starts from one that reconnects, for rollouts and for applications alike.

/// What a connection's first config requests show. A process that starts reads its configs and then
/// listens, whereas one that reconnects listens first, with the copies that it has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StartEvidence {
    #[default]
    None,
    Reading,
    Started,
    Reconnected,
}

impl StartEvidence {
    /// Returns whether this read is a part of the process's start.
    pub fn record_read(&mut self) -> bool {
        if *self == Self::None {
            *self = Self::Reading;
        }
        *self == Self::Reading
    }

    /// `lacks_copies` says whether the request shows a client that has no content yet.
    pub fn record_listen(&mut self, lacks_copies: impl FnOnce() -> bool) {
        *self = match *self {
            Self::None if !lacks_copies() => Self::Reconnected,
            Self::None | Self::Reading => Self::Started,
            decided => decided,
        };
    }
}
