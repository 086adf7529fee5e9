//! Errors that end the agent or `nacre lock`.

use std::io;
use std::net::SocketAddr;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An invalid setting. The message gives its location and how to fix it.
    #[error("{0}")]
    Settings(String),
    #[error("failed to listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    #[error("failed to start {0}: {1}")]
    Spawn(String, io::Error),
    /// `--once` or `--dry-run` did not complete.
    #[error("{0}")]
    Incomplete(String),
    #[error("lock {0} was not acquired: it is held by another owner")]
    LockBusy(String),
    #[error("lock {0} was not acquired: {1}")]
    LockUnavailable(String, String),
    #[error("lock {0} was not acquired: {1}")]
    LockDenied(String, String),
    #[error("lock {0} was lost: {1}")]
    LockLost(String, &'static str),
    #[error("failed to initialize: {0}")]
    Runtime(#[from] io::Error),
}

impl Error {
    /// Returns the process exit code. Errors that the server also has use its codes, spawn failures
    /// use the shell's, and lock errors use `sysexits.h` codes, which commands rarely return.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Incomplete(_) | Self::Runtime(_) => 1,
            Self::Settings(_) => 3,
            Self::Listen(..) => 6,
            Self::LockUnavailable(..) => 69,
            Self::LockBusy(_) => 75,
            Self::LockLost(..) => 76,
            Self::LockDenied(..) => 77,
            Self::Spawn(_, error) if error.kind() == io::ErrorKind::NotFound => 127,
            Self::Spawn(..) => 126,
        }
    }
}
