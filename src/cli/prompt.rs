//! Reads a password from the terminal without echo, from standard input or from a file.

use crate::settings::text;
use nacre_proto::charset;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::path::Path;

/// Longest line that is read, in bytes. Longer than any password.
const LINE_BYTES_MAX: u64 = 1_024;

/// The character that Ctrl-C produces when terminal signals are disabled.
const INTERRUPT: char = '\u{3}';

/// Reads a new password. On a terminal, the user must enter it twice.
pub fn prompt_new_password() -> io::Result<String> {
    let input = io::stdin();
    if !input.is_terminal() {
        return read_line();
    }
    let first = read_without_echo("Password: ")?;
    if read_without_echo("Repeat the password: ")? != first {
        return Err(io::Error::other("the passwords do not match"));
    }
    Ok(first)
}

/// Reads an existing password, without confirmation. `account` is shown in the prompt.
pub fn prompt_existing_password(account: &str) -> io::Result<String> {
    if !io::stdin().is_terminal() {
        return read_line();
    }
    read_without_echo(&format!("Password of {account}: "))
}

/// Reads a small text file. The error names the file.
pub fn read_text_file(path: &Path) -> Result<String, String> {
    let named = |reason: String| format!("{}: {reason}", path.display());
    let bytes = text::read_bounded(path).map_err(|error| named(error.to_string()))?;
    charset::decode(&bytes).map(String::from).map_err(|error| named(error.to_string()))
}

/// Reads the single line of a password or token file.
///
/// # Errors
/// The file cannot be read or does not have exactly one line. The message names the file.
pub fn read_secret_file(path: &Path) -> Result<String, String> {
    let text = read_text_file(path)?;
    let line = text.trim_end_matches(['\r', '\n']);
    match line.is_empty() || line.contains(['\r', '\n']) {
        true => Err(format!("{}: expected a single line", path.display())),
        false => Ok(line.to_owned()),
    }
}

fn read_line() -> io::Result<String> {
    let mut line = String::new();
    io::stdin().lock().take(LINE_BYTES_MAX).read_line(&mut line)?;
    if line.is_empty() {
        return Err(io::Error::other(
            "enter it at the prompt, or pass it as a line on standard input",
        ));
    }
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

fn read_without_echo(prompt: &str) -> io::Result<String> {
    let saved = tcgetattr(io::stdin())?;
    let mut no_echo = saved.clone();
    // Disable signals too, as getpass(3) does, or Ctrl-C would leave echo off.
    no_echo.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    no_echo.local_modes.insert(LocalModes::ECHONL);
    let _restored = TermiosGuard(saved);
    eprint!("{prompt}");
    io::stderr().flush()?;
    tcsetattr(io::stdin(), OptionalActions::Flush, &no_echo)?;
    let typed = read_line()?;
    if typed.contains(INTERRUPT) {
        return Err(io::ErrorKind::Interrupted.into());
    }
    Ok(typed)
}

struct TermiosGuard(Termios);

impl Drop for TermiosGuard {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Flush, &self.0);
    }
}
