//! Why the agent exits.

use std::io;
use std::net::SocketAddr;

/// An error that ends the agent.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The location of an invalid setting, and the remedy.
    #[error("{0}")]
    Settings(String),
    #[error("failed to listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    #[error("failed to start {0}: {1}")]
    Spawn(String, io::Error),
    /// `--once` or `--dry-run` did not complete.
    #[error("{0}")]
    Incomplete(String),
    #[error("failed to initialize: {0}")]
    Runtime(#[from] io::Error),
}

impl Error {
    /// The server's exit code for the same cause, or a shell's for a command that cannot be run.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Incomplete(_) | Self::Runtime(_) => 1,
            Self::Settings(_) => 3,
            Self::Listen(..) => 6,
            Self::Spawn(_, error) if error.kind() == io::ErrorKind::NotFound => 127,
            Self::Spawn(..) => 126,
        }
    }
}
