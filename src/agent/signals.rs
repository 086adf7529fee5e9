use crate::context::wait_for;
use crate::process::Process;
use rustix::process::Signal;
use std::io;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{broadcast, watch};
use tokio::task::spawn_local;

const STOP_SIGNALS: [Signal; 2] = [Signal::TERM, Signal::INT];
const FORWARDED: [Signal; 5] =
    [Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2, Signal::WINCH];

pub struct Signals {
    stop_count: watch::Sender<u32>,
    forwarded: broadcast::Sender<Signal>,
}

impl Signals {
    /// Installs the signal handlers. PID 1 only receives signals for which it has a handler.
    pub fn install() -> io::Result<Self> {
        let (stops, others) = (watch::Sender::new(0_u32), broadcast::Sender::new(FORWARDED.len()));
        for kind in STOP_SIGNALS.into_iter().chain(FORWARDED) {
            let mut received = signal(SignalKind::from_raw(kind.as_raw()))?;
            let (stops, others) = (stops.clone(), others.clone());
            spawn_local(async move {
                while received.recv().await.is_some() {
                    match STOP_SIGNALS.contains(&kind) {
                        true => stops.send_modify(|count| *count = count.saturating_add(1)),
                        false => drop(others.send(kind)),
                    }
                }
            });
        }
        Ok(Self { stop_count: stops, forwarded: others })
    }

    pub async fn wait_for_stop_signals(&self, count: u32) {
        wait_for(&self.stop_count, |stops| *stops >= count).await;
    }

    pub fn is_stopping(&self) -> bool {
        *self.stop_count.borrow() > 0
    }

    pub async fn forward_to(&self, process: &Process) {
        let mut signals = self.forwarded.subscribe();
        loop {
            if let Ok(signal) = signals.recv().await {
                process.signal(signal);
            }
        }
    }
}
