//! TLS handshake counters of one port, shared by all cores, and rate-limited logging of failures.

use crate::log_limit::LogLimit;
use std::fmt::{Debug, Display};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

const X509_V1_MESSAGE: &str = "X.509 version 1 client certificates are not supported; reissue the \
                         certificate with an extension, such as extendedKeyUsage=clientAuth";
const CLOSED_MESSAGE: &str = "the client closed the connection, which a slow client also does \
                              after its timeout";

#[derive(Debug, Clone)]
pub struct HandshakeStats {
    /// The port's name in metrics and logs.
    pub port: &'static str,
    counts: Arc<HandshakeCounts>,
}

#[derive(Debug, Default)]
struct HandshakeCounts {
    succeeded: AtomicU64,
    failed: AtomicU64,
    plaintext: AtomicU64,
    log_limit: LogLimit,
    observer: OnceLock<Box<dyn FailureObserver>>,
}

/// Is told about every failed handshake, on the thread of the connection.
pub trait FailureObserver: Debug + Send + Sync {
    fn on_failure(&self, port: &str, peer: IpAddr, reason: &str);
}

impl HandshakeStats {
    pub fn new(port: &'static str) -> Self {
        Self { port, counts: Arc::default() }
    }

    /// The number of connections that were accepted without TLS.
    pub fn plaintext_count(&self) -> u64 {
        self.counts.plaintext.load(Ordering::Relaxed)
    }

    pub fn record_plaintext(&self) {
        self.counts.plaintext.fetch_add(1, Ordering::Relaxed);
    }

    pub fn counts(&self) -> [u64; 2] {
        [&self.counts.succeeded, &self.counts.failed].map(|count| count.load(Ordering::Relaxed))
    }

    pub fn record_success(&self) {
        self.counts.succeeded.fetch_add(1, Ordering::Relaxed);
    }

    /// Only the first call has an effect.
    pub fn set_observer(&self, observer: impl FailureObserver + 'static) {
        self.counts.observer.get_or_init(|| Box::new(observer));
    }

    /// Counts a failed handshake, and logs the reason unless another was logged recently.
    pub fn record_failure(&self, peer: IpAddr, reason: impl Display) {
        let count = self.counts.failed.fetch_add(1, Ordering::Relaxed) + 1;
        let port = self.port;
        let reason = describe(reason);

        if let Some(observer) = self.counts.observer.get() {
            observer.on_failure(port, peer, &reason);
        }
        if self.counts.log_limit.allows() {
            tracing::warn!(target: "nacre::tls::handshakes", %peer, %port, error = %reason, total = count, "TLS handshake failed");
        }
    }
}

/// Explains the errors that rustls reports only by their names.
fn describe(reason: impl Display) -> String {
    match reason.to_string() {
        text if text.contains("UnsupportedCertVersion") => X509_V1_MESSAGE.to_owned(),
        text if text.contains("CloseNotify") => CLOSED_MESSAGE.to_owned(),
        text => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::{AlertDescription, Error};

    #[test]
    fn a_client_that_gives_up_is_told_apart_from_one_that_rejects_the_certificate() {
        assert_eq!(describe(Error::AlertReceived(AlertDescription::CloseNotify)), CLOSED_MESSAGE);
        assert!(describe(Error::AlertReceived(AlertDescription::UnknownCA)).contains("UnknownCA"));
    }
}
