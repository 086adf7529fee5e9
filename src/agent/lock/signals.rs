//! The signals that `nacre lock` forwards to the command.

use super::descendants::read_proc_stat;
use rustix::process::Signal;
use std::future::poll_fn;
use std::task::Poll;
use std::{fs, io};
use tokio::signal::unix::{self, SignalKind};

const FORWARDED: [Signal; 6] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

pub struct ForwardedSignals(Vec<(Signal, unix::Signal)>);

impl ForwardedSignals {
    /// Installs handlers, except for ignored signals (`nohup`), so the command ignores them too.
    pub fn install() -> io::Result<Self> {
        let status = fs::read("/proc/self/status")?;
        let status = String::from_utf8_lossy(&status);
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        let ignored = mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
        let handled = FORWARDED.into_iter().filter(|it| (ignored >> (it.as_raw() - 1)) & 1 == 0);
        let install = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        handled.map(install).collect::<io::Result<_>>().map(Self)
    }

    pub async fn next_signal(&mut self) -> Signal {
        poll_fn(|context| {
            let ready = |(signal, stream): &mut (Signal, unix::Signal)| {
                stream.poll_recv(context).is_ready().then_some(*signal)
            };
            self.0.iter_mut().find_map(ready).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Whether a signal presumably came from a key such as Ctrl-C. The terminal sends it to the whole
/// foreground process group, which includes the command.
pub fn is_from_terminal(signal: Signal) -> bool {
    [Signal::INT, Signal::QUIT].contains(&signal)
        && matches!(&read_proc_stat("self")[..], [_, _, group, _, _, foreground] if group == foreground)
}
