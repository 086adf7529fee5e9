//! TLS handshake counters of one port, shared by all cores, and rate-limited logging of failures.

use nacre_runtime::executor::now;
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Minimum interval between log lines about failed handshakes, so that a scanner cannot fill the
/// disk.
const WARN_EVERY_MS: u64 = 10_000;

const VERSION_1: &str = "X.509 version 1 client certificates are not supported; reissue the \
                         certificate with an extension, such as extendedKeyUsage=clientAuth";

/// The handshake counters of one port; clones share them.
#[derive(Debug, Clone)]
pub struct Handshakes {
    /// The port's name in metrics and logs.
    pub port: &'static str,
    counts: Arc<Counts>,
}

#[derive(Debug)]
struct Counts {
    done: AtomicU64,
    refused: AtomicU64,
    since: Instant,
    /// Logging is suppressed until this many milliseconds after `since`.
    silent_until_ms: AtomicU64,
}

impl Handshakes {
    pub fn new(port: &'static str) -> Self {
        let counts = Counts {
            done: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            since: now(),
            silent_until_ms: AtomicU64::new(0),
        };
        Self { port, counts: Arc::new(counts) }
    }

    /// The numbers of successful and of failed handshakes.
    pub fn counted(&self) -> [u64; 2] {
        [&self.counts.done, &self.counts.refused].map(|count| count.load(Ordering::Relaxed))
    }

    pub fn note_done(&self) {
        self.counts.done.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a failed handshake, and logs the reason unless another was logged recently.
    pub fn note_refused(&self, peer: impl Display, why: impl Display) {
        let Counts { refused, since, silent_until_ms, .. } = &*self.counts;
        let count = refused.fetch_add(1, Ordering::Relaxed) + 1;
        let now_ms = now().duration_since(*since).as_millis() as u64;
        if now_ms >= silent_until_ms.load(Ordering::Relaxed) {
            silent_until_ms.store(now_ms + WARN_EVERY_MS, Ordering::Relaxed);
            let port = self.port;
            // rustls reports this error of webpki only by its name.
            let why = match why.to_string() {
                text if text.contains("UnsupportedCertVersion") => VERSION_1.to_owned(),
                text => text,
            };
            tracing::warn!(target: "nacre::tls::handshakes", %peer, %port, error = %why, total = count, "TLS handshake failed");
        }
    }
}
