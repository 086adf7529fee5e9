//! Fatal errors and exit codes.

/// The process exit codes, as listed by `--help`. The command-line parser uses code 2.
pub mod exit {
    pub const FAILED: u8 = 1;
    pub const SETTINGS: u8 = 3;
    pub const MACHINE: u8 = 4;
    pub const DATA: u8 = 5;
    pub const ADDRESS: u8 = 6;
}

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
