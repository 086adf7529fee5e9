//! Fatal errors and exit codes.

/// Exit codes, listed by `--help`. 2 is used by the parser of the command line.
pub mod exit {
    pub const FAILED: u8 = 1;
    pub const SETTINGS: u8 = 3;
    pub const MACHINE: u8 = 4;
    pub const DATA: u8 = 5;
    pub const ADDRESS: u8 = 6;
}

/// A startup failure: the exit code, and a message for the operator.
#[derive(Debug, PartialEq, Eq)]
pub struct FatalError {
    pub exit: u8,
    pub text: String,
}

impl FatalError {
    pub fn new(exit: u8, text: impl Into<String>) -> FatalError {
        FatalError { exit, text: text.into() }
    }
}
