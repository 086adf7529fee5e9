//! Reads the dates of certificates, and decides how early their expiry needs a warning.

use super::{ClientAuth, ServerOptions};
use crate::http1::date;
use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;

const DAY_S: u64 = 86_400;

/// The warning covers the last quarter of a lifetime, because cert-manager and certbot renew a
/// certificate when a third is left.
const LIFETIME_PARTS: u64 = 4;
const CERTIFICATE_WARNING_S_MAX: u64 = 14 * DAY_S;

/// A CA needs more notice, because everyone who trusts it must get its successor.
const CA_WARNING_S_MIN: u64 = 14 * DAY_S;
const CA_WARNING_S_MAX: u64 = 90 * DAY_S;

/// A file with more CAs is a public bundle, in which some unused CA is always about to expire.
const WATCHED_CAS_MAX: usize = 16;

/// When something expires, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline {
    pub expires_s: u64,
    /// How long before the expiry the warning begins.
    pub warning_s: u64,
}

/// The first and the last second in which a certificate is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Validity {
    from_s: u64,
    until_s: u64,
}

impl Validity {
    fn new(certificate: &X509Certificate<'_>) -> Self {
        let dates = certificate.validity();
        Self {
            from_s: dates.not_before.timestamp().max(0) as u64,
            until_s: dates.not_after.timestamp().max(0) as u64,
        }
    }

    fn deadline(self, warning_s_min: u64, warning_s_max: u64) -> Deadline {
        let share_s = self.until_s.saturating_sub(self.from_s) / LIFETIME_PARTS;
        Deadline { expires_s: self.until_s, warning_s: share_s.clamp(warning_s_min, warning_s_max) }
    }

    fn ca_deadline(self) -> Deadline {
        self.deadline(CA_WARNING_S_MIN, CA_WARNING_S_MAX)
    }

    fn check(self, now_s: u64) -> Result<(), DateError> {
        if now_s > self.until_s {
            return Err(DateError::Expired(self.until_s));
        }
        if now_s < self.from_s {
            return Err(DateError::NotYetValid(self.from_s));
        }
        Ok(())
    }
}

/// Why clients reject a certificate now. The text is a predicate, such as "expired on …".
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DateError {
    #[error("expired on {}", format_date(*.0))]
    Expired(u64),
    #[error("is not valid before {}", format_date(*.0))]
    NotYetValid(u64),
}

/// Formats seconds since the Unix epoch, such as `2030-01-31 12:00:00 UTC`.
pub fn format_date(unix_s: u64) -> String {
    date::utc(unix_s.saturating_mul(1_000)).strftime("%F %T UTC").to_string()
}

/// The dates of a port's certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateExpiry {
    /// The server's certificate, and then its issuers. Other certificates in its file are omitted.
    chain: Vec<Validity>,
    /// How many of them every client needs. For a root or a cross-signed CA, clients may have a
    /// newer certificate of their own.
    required: usize,
    /// The earliest expiry among the CAs of client certificates.
    pub client_ca: Option<Deadline>,
}

impl CertificateExpiry {
    /// The earliest expiry in the server's chain.
    pub fn server(&self) -> Option<Deadline> {
        self.leaf().into_iter().chain(self.issuer()).min()
    }

    pub fn leaf(&self) -> Option<Deadline> {
        Some(self.chain.first()?.deadline(0, CERTIFICATE_WARNING_S_MAX))
    }

    /// The first of the server's CAs to expire, if that is before the server's certificate does.
    pub fn issuer(&self) -> Option<Deadline> {
        let (leaf, issuers) = self.chain.split_first()?;
        issuers.iter().filter(|it| it.until_s < leaf.until_s).map(|it| it.ca_deadline()).min()
    }

    /// Checks that the certificates that every client needs are valid at `now_s`.
    pub fn check(&self, now_s: u64) -> Result<(), DateError> {
        self.chain.iter().take(self.required).try_for_each(|validity| validity.check(now_s))
    }

    /// Like [`Self::check`], but also passes if the `current` chain is no better.
    pub fn check_as_replacement(&self, current: &Self, now_s: u64) -> Result<(), DateError> {
        // Some clients find another path around an expired issuer, so the leaf counts most.
        let rank = |dates: &Self| {
            let is_leaf_valid = dates.chain.first().is_none_or(|it| it.check(now_s).is_ok());
            (is_leaf_valid, dates.check(now_s).is_ok())
        };
        if rank(self) < rank(current) { self.check(now_s) } else { Ok(()) }
    }
}

impl ServerOptions<'_> {
    pub fn expiry(&self) -> CertificateExpiry {
        let client_ca = match &self.client_auth {
            ClientAuth::Optional(trusted) | ClientAuth::Required(trusted) => earliest_ca(trusted),
            ClientAuth::Disabled | ClientAuth::RequireAny => None,
        };
        let certificates = parse(&self.identity.chain);
        let path = issuer_path(&certificates);
        let has_intermediate = path.get(1).is_some_and(|it| it.subject() != it.issuer());

        let chain = path.into_iter().map(Validity::new).collect();
        CertificateExpiry { chain, required: 1 + usize::from(has_intermediate), client_ca }
    }
}

/// The first certificate and its issuers. Of several with one name, the longest-lived counts.
fn issuer_path<'a>(all: &'a [X509Certificate<'a>]) -> Vec<&'a X509Certificate<'a>> {
    let mut path = Vec::from_iter(all.first());
    while let Some(last) = path.last().filter(|it| it.subject() != it.issuer())
        && path.len() < all.len()
    {
        let issuers = all.iter().filter(|it| it.subject() == last.issuer());
        let Some(issuer) = issuers.max_by_key(|it| Validity::new(it).until_s) else { break };
        path.push(issuer);
    }
    path
}

/// The earliest expiry among trusted CAs; `None` for a public bundle.
pub fn ca_deadline(cas: &[CertificateDer<'_>]) -> Option<Deadline> {
    if cas.len() > WATCHED_CAS_MAX { None } else { earliest_ca(cas) }
}

fn earliest_ca(cas: &[CertificateDer<'_>]) -> Option<Deadline> {
    parse(cas).iter().map(|ca| Validity::new(ca).ca_deadline()).min()
}

fn parse<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<X509Certificate<'a>> {
    let parsed = certificates.iter().map(|der| x509_parser::parse_x509_certificate(der));
    parsed.flatten().map(|(_, certificate)| certificate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(days: &[(u64, u64)]) -> CertificateExpiry {
        let validity =
            |&(from, until): &(u64, u64)| Validity { from_s: from * DAY_S, until_s: until * DAY_S };
        CertificateExpiry {
            chain: days.iter().map(validity).collect(),
            required: 2,
            client_ca: None,
        }
    }

    #[test]
    fn warning_period_follows_the_lifetime() {
        for (days, hours) in [
            (&[(0, 1)][..], 6),
            (&[(0, 6), (0, 900)], 36),
            (&[(0, 397), (0, 397)], 14 * 24),
            (&[(0, 397), (0, 5)], 14 * 24),
            (&[(3_600, 3_997), (0, 3_650)], 90 * 24),
        ] {
            assert_eq!(chain(days).server().unwrap().warning_s, hours * 3_600, "{days:?}");
        }
    }

    #[test]
    fn a_chain_replaces_only_one_that_is_no_better() {
        let from_worst = [chain(&[(0, 5)]), chain(&[(0, 20), (0, 5)]), chain(&[(0, 20), (0, 30)])];
        for (new_rank, new) in from_worst.iter().enumerate() {
            for (rank, current) in from_worst.iter().enumerate() {
                let result = new.check_as_replacement(current, 10 * DAY_S);
                assert_eq!(result.is_ok(), new_rank >= rank, "{new:?} for {current:?}");
            }
        }
    }

    #[test]
    fn public_bundles_are_not_watched() {
        let [ca, ..] = crate::tls::generate(&[], std::time::Duration::from_secs(DAY_S)).unwrap();
        let deadline = |count| {
            ca_deadline(
                &crate::tls::parse_certificates(ca.certificate.repeat(count).as_bytes()).unwrap(),
            )
        };

        assert!(deadline(WATCHED_CAS_MAX).is_some());
        assert_eq!(deadline(WATCHED_CAS_MAX + 1), None);
    }
}
