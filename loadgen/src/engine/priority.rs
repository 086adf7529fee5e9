//! The scheduling priority of a thread.

use std::io;

/// Lets the calling thread run only when no ordinary thread wants its core (`SCHED_IDLE`).
pub fn set_idle_priority() -> io::Result<()> {
    // SAFETY: a zeroed sched_param is valid, and has the priority that SCHED_IDLE requires.
    let parameters: libc::sched_param = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer lives through the call; id 0 is the calling thread.
    match unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &raw const parameters) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
