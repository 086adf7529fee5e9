//! The client of the admin socket: sends one request and reads the response. It blocks, because it
//! runs in its own process.

use super::socket;
use super::wire::{Answered, LINE_BYTES_MAX, Line, PIECE_BYTES_MAX, Refusal, Request, Sink};
use nacre_runtime::process::peer;
use rustix::io::Errno;
use rustix::process::test_kill_process;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// Timeout for the next line of a response. Even a busy node needs less.
const LINE_WITHIN: Duration = Duration::from_secs(60);

/// Connects to the node that runs on a data directory; `None` if there is none.
///
/// # Errors
/// A node may be running, but the socket cannot be used.
pub fn connect(data: &Path) -> io::Result<Option<UnixStream>> {
    let (path, _folder) = socket::address(data)?;
    match UnixStream::connect(path) {
        // After a process is killed, its io_uring and the sockets in it stay open for a moment. So
        // check that the process exists, or no response would come.
        Ok(stream) => match peer::credentials(&stream)?.pid.map(test_kill_process) {
            Some(Err(Errno::SRCH)) => Ok(None),
            _ => Ok(Some(stream)),
        },
        Err(error) => match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => Ok(None),
            _ => Err(error),
        },
    }
}

/// Sends a request and passes the parts of the response to the sink.
///
/// # Errors
/// The node rejected the request, the response timed out, or the sink failed.
pub fn ask(stream: UnixStream, request: &Request, sink: &mut dyn Sink) -> Answered {
    let lost = |error: io::Error| {
        let what = match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                format!("timed out after {} s", LINE_WITHIN.as_secs())
            }
            _ => error.to_string(),
        };
        Refusal::unseen(format!("no response from the node: {what}; see its log"))
    };
    stream.set_read_timeout(Some(LINE_WITHIN)).map_err(lost)?;
    stream.set_write_timeout(Some(LINE_WITHIN)).map_err(lost)?;
    let mut question = serde_json::to_vec(request).map_err(|error| lost(error.into()))?;
    question.push(b'\n');
    match (&stream).write_all(&question) {
        // The node closes without reading when too many clients are connected. Its response reports
        // that.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        written => written.map_err(lost)?,
    }
    let mut answer = BufReader::new(stream);
    let mut text = Vec::new();
    let mut piece = Vec::new();
    loop {
        text.clear();
        let mut bounded = answer.by_ref().take(LINE_BYTES_MAX as u64);
        bounded.read_until(b'\n', &mut text).map_err(lost)?;
        if text.last() != Some(&b'\n') {
            return Err(lost(io::ErrorKind::UnexpectedEof.into()));
        }
        let kept = match serde_json::from_slice(&text).map_err(|error| lost(error.into()))? {
            Line::Part(part) => sink.part(part),
            Line::Bytes(bytes) if bytes <= PIECE_BYTES_MAX => {
                piece.resize(bytes, 0);
                answer.read_exact(&mut piece).map_err(lost)?;
                sink.bytes(&piece)
            }
            Line::Bytes(_) => return Err(lost(io::ErrorKind::InvalidData.into())),
            Line::Done(value) => return Ok(value),
            Line::Refused(refusal) => return Err(refusal),
        };
        kept.map_err(|error| Refusal::unseen(error.to_string()))?;
    }
}
