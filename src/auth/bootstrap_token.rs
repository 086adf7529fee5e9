//! The one-time bootstrap token, which allows creating the first administrator from another
//! machine. It is in a file that only the server's user can read. Reading it requires the same
//! privileges as using the local admin socket, so it adds no attack surface.
//!
//! The token only authorizes creating the first administrator, which the replicated state rejects
//! once one exists. So the token cannot be used twice, even if the file remains.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

pub const FILE: &str = "first-administrator.token";

/// Random bytes in the token; hex encoding doubles the length.
const SECRET_BYTES: usize = 32;

pub struct BootstrapToken {
    path: PathBuf,
    text: String,
}

impl std::fmt::Debug for BootstrapToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FirstToken").field("path", &self.path).finish_non_exhaustive()
    }
}

impl BootstrapToken {
    /// Reads the token of an earlier start, or generates a new one without writing it.
    pub fn load_or_generate(data: &Path) -> Self {
        let path = data.join(FILE);
        let text = read_token_file(&path).unwrap_or_else(|| {
            let secret: [u8; SECRET_BYTES] = rand::random();
            hex::encode(secret)
        });
        Self { path, text }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether `candidate` equals the token. Runs in constant time if the lengths are equal.
    pub fn matches(&self, candidate: &str) -> bool {
        let differences =
            candidate.bytes().zip(self.text.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
        candidate.len() == self.text.len() && differences == 0
    }

    /// Writes the token file. Without it, the first admin can be created only from localhost.
    pub fn save(&self) -> io::Result<()> {
        if read_token_file(&self.path).is_some_and(|saved| saved == self.text) {
            return Ok(());
        }
        self.remove_file();
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(0o600).open(&self.path)?;
        writeln!(file, "{}", self.text)
    }

    pub fn remove_file(&self) {
        let _ = fs::remove_file(&self.path);
    }
}

fn read_token_file(path: &Path) -> Option<String> {
    let mut text = String::new();
    File::open(path).ok()?.take(2 * SECRET_BYTES as u64 + 1).read_to_string(&mut text).ok()?;
    let text = text.trim_end();
    let is_valid =
        text.len() == 2 * SECRET_BYTES && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_valid.then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn bootstrap_token_is_saved_with_mode_600_and_reloaded() {
        let data = std::env::temp_dir().join(format!("nacre-first-{}", std::process::id()));
        let _ = fs::remove_dir_all(&data);
        fs::create_dir(&data).unwrap();
        let first = BootstrapToken::load_or_generate(&data);
        assert!(!first.path().exists(), "not written before save");
        first.save().unwrap();
        let mode = fs::metadata(first.path()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let text = fs::read_to_string(first.path()).unwrap();
        let again = BootstrapToken::load_or_generate(&data);
        assert!(again.matches(text.trim()) && first.matches(text.trim()));
        for wrong in ["", "x", &text.trim()[1..], &text, &"0".repeat(64)] {
            assert!(!first.matches(wrong), "{wrong}");
        }
        assert!(!format!("{first:?}").contains(text.trim()));
        fs::write(first.path(), "cut").unwrap();
        assert!(
            !BootstrapToken::load_or_generate(&data).matches("cut"),
            "a malformed file is ignored"
        );
        first.remove_file();
        assert!(!first.path().exists());
        fs::remove_dir_all(&data).unwrap();
    }
}
