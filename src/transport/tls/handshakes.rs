//! TLS handshake counters of one port, shared by all cores, and rate-limited logging of failures.

use nacre_runtime::executor::now;
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Rate limit for logging failed handshakes, so that a scanner cannot fill the disk.
const WARN_EVERY_MS: u64 = 10_000;

const X509_V1_MESSAGE: &str = "X.509 version 1 client certificates are not supported; reissue the \
                         certificate with an extension, such as extendedKeyUsage=clientAuth";

#[derive(Debug, Clone)]
pub struct HandshakeStats {
    /// The port's name in metrics and logs.
    pub port: &'static str,
    counts: Arc<HandshakeCounts>,
}

#[derive(Debug)]
struct HandshakeCounts {
    succeeded: AtomicU64,
    failed: AtomicU64,
    since: Instant,
    /// Logging is suppressed until this many milliseconds after `since`.
    muted_until_ms: AtomicU64,
}

impl HandshakeStats {
    pub fn new(port: &'static str) -> Self {
        let counts = HandshakeCounts {
            succeeded: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            since: now(),
            muted_until_ms: AtomicU64::new(0),
        };
        Self { port, counts: Arc::new(counts) }
    }

    pub fn counts(&self) -> [u64; 2] {
        [&self.counts.succeeded, &self.counts.failed].map(|count| count.load(Ordering::Relaxed))
    }

    pub fn record_success(&self) {
        self.counts.succeeded.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a failed handshake, and logs the reason unless another was logged recently.
    pub fn record_failure(&self, peer: impl Display, reason: impl Display) {
        let HandshakeCounts { failed, since, muted_until_ms, .. } = &*self.counts;
        let count = failed.fetch_add(1, Ordering::Relaxed) + 1;
        let now_ms = now().duration_since(*since).as_millis() as u64;
        if now_ms >= muted_until_ms.load(Ordering::Relaxed) {
            muted_until_ms.store(now_ms + WARN_EVERY_MS, Ordering::Relaxed);
            let port = self.port;
            // rustls reports this error of webpki only by its name.
            let reason = match reason.to_string() {
                text if text.contains("UnsupportedCertVersion") => X509_V1_MESSAGE.to_owned(),
                text => text,
            };
            tracing::warn!(target: "nacre::tls::handshakes", %peer, %port, error = %reason, total = count, "TLS handshake failed");
        }
    }
}
