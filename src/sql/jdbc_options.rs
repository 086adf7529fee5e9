//! The TLS options of a JDBC URL. Up to four parameters together determine the mode.

use super::target::{Encryption, Platform, UrlError, invalid_value_error};
use nacre_transport::tls::VerifyMode;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub struct JdbcOptions {
    /// The URL parameter `sslMode` (MySQL) or `sslmode` (PostgreSQL).
    mode: Option<Encryption>,
    /// The URL parameter `useSSL` (MySQL) or `ssl` (PostgreSQL).
    use_tls: Option<bool>,
    /// The URL parameter `requireSSL`.
    is_required: bool,
    /// MySQL's `verifyServerCertificate`, or whether PostgreSQL's `sslfactory` verifies the server.
    is_verified: Option<bool>,
    pub ca_file: Option<PathBuf>,
}

impl JdbcOptions {
    /// Applies a JDBC URL parameter. Returns false if it is not a TLS parameter.
    pub fn set(&mut self, platform: Platform, name: &str, value: &str) -> Result<bool, UrlError> {
        let flag = || match &*value.to_ascii_lowercase() {
            "true" | "yes" => Ok(true),
            "false" | "no" => Ok(false),
            _ => Err(invalid_value_error(name, value, "true or false")),
        };
        match (platform, &*name.to_ascii_lowercase()) {
            (_, "sslmode") => {
                let parsed = parse_ssl_mode(value).ok_or_else(|| {
                    let allowed = match platform {
                        Platform::MySql => {
                            "DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY"
                        }
                        Platform::PostgreSql => {
                            "disable, allow, prefer, require, verify-ca or verify-full"
                        }
                    };
                    invalid_value_error(name, value, allowed)
                })?;
                self.mode = Some(parsed);
            }
            (Platform::MySql, "usessl") => self.use_tls = Some(flag()?),
            (Platform::MySql, "requiressl") => self.is_required = flag()?,
            (Platform::MySql, "verifyservercertificate") => self.is_verified = Some(flag()?),
            (Platform::MySql, "trustcertificatekeystoreurl" | "serversslcert") => {
                let path = value.strip_prefix("file:").unwrap_or(value);
                // The CA file may also be given as a `file:///path` URL.
                let path = path.strip_prefix("//").unwrap_or(path);
                self.ca_file = (!path.is_empty()).then(|| path.into());
            }
            // `ssl` without a value means true.
            (Platform::PostgreSql, "ssl") => self.use_tls = Some(value.is_empty() || flag()?),
            (Platform::PostgreSql, "sslrootcert") => {
                self.ca_file = (!value.is_empty()).then(|| value.into());
            }
            (Platform::PostgreSql, "sslfactory") => {
                self.is_verified = Some(match value.rsplit('.').next() {
                    Some("NonValidatingFactory") => false,
                    Some("DefaultJavaSSLFactory" | "LibPQFactory") => true,
                    _ => {
                        let allowed = "one of org.postgresql.ssl: NonValidatingFactory, \
                                       DefaultJavaSSLFactory or LibPQFactory";
                        return Err(invalid_value_error(name, value, allowed));
                    }
                });
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The TLS mode that the URL parameters select. Requested TLS never falls back to plaintext.
    pub fn encryption(&self, platform: Platform) -> Encryption {
        if let Some(mode) = self.mode {
            return mode;
        }
        match (platform, self.use_tls) {
            (Platform::MySql, Some(false)) if !self.is_required => Encryption::None,
            // `useSSL` defaults to true, so `verifyServerCertificate` alone requires TLS.
            (Platform::MySql, None) if !self.is_required && self.is_verified != Some(true) => {
                Encryption::Preferred
            }
            (Platform::MySql, _) => match (self.is_verified, &self.ca_file) {
                // Skip the host name check: MySQL's auto-generated certificates name no host.
                (Some(true), Some(_)) => Encryption::Verified(VerifyMode::Ca),
                (Some(true), None) => Encryption::Verified(VerifyMode::Full),
                _ => Encryption::Unverified,
            },
            (Platform::PostgreSql, Some(true)) => match self.is_verified {
                Some(false) => Encryption::Unverified,
                _ => Encryption::Verified(VerifyMode::Full),
            },
            (Platform::PostgreSql, Some(false)) => Encryption::None,
            (Platform::PostgreSql, None) => Encryption::Preferred,
        }
    }
}

fn parse_ssl_mode(value: &str) -> Option<Encryption> {
    Some(match value.to_ascii_uppercase().replace('_', "-").as_str() {
        "DISABLED" | "DISABLE" => Encryption::None,
        "PREFERRED" | "PREFER" | "ALLOW" => Encryption::Preferred,
        "REQUIRED" | "REQUIRE" | "TRUST" => Encryption::Unverified,
        "VERIFY-CA" => Encryption::Verified(VerifyMode::Ca),
        "VERIFY-IDENTITY" | "VERIFY-FULL" => Encryption::Verified(VerifyMode::Full),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url_encryption(platform: Platform, parameters: &str) -> Encryption {
        let mut options = JdbcOptions::default();
        for parameter in parameters.split('&').filter(|it| !it.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            assert_eq!(options.set(platform, name, value), Ok(true), "{parameter}");
        }
        options.encryption(platform)
    }

    #[test]
    fn mysql_ssl_parameters_combine_into_one_tls_mode() {
        for (parameters, expected) in [
            ("", Encryption::Preferred),
            ("useSSL=false", Encryption::None),
            ("useSSL=true", Encryption::Unverified),
            ("requireSSL=true", Encryption::Unverified),
            ("useSSL=false&requireSSL=true", Encryption::Unverified),
            ("verifyServerCertificate=true&useSSL=true", Encryption::Verified(VerifyMode::Full)),
            ("verifyServerCertificate=true", Encryption::Verified(VerifyMode::Full)),
            ("verifyServerCertificate=false", Encryption::Preferred),
            ("useSSL=false&verifyServerCertificate=true", Encryption::None),
            ("useSSL=true&verifyServerCertificate=false", Encryption::Unverified),
            (
                "useSSL=true&verifyServerCertificate=true&trustCertificateKeyStoreUrl=file:/a.pem",
                Encryption::Verified(VerifyMode::Ca),
            ),
            ("sslMode=PREFERRED", Encryption::Preferred),
            ("sslMode=VERIFY_CA&useSSL=false", Encryption::Verified(VerifyMode::Ca)),
            ("sslMode=verify-full", Encryption::Verified(VerifyMode::Full)),
        ] {
            assert_eq!(url_encryption(Platform::MySql, parameters), expected, "{parameters}");
        }
    }

    #[test]
    fn postgresql_ssl_parameters_combine_into_one_tls_mode() {
        for (parameters, expected) in [
            ("", Encryption::Preferred),
            ("ssl=false", Encryption::None),
            ("ssl=true", Encryption::Verified(VerifyMode::Full)),
            ("ssl", Encryption::Verified(VerifyMode::Full)),
            ("ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory", Encryption::Unverified),
            ("sslmode=disable&ssl=true", Encryption::None),
            ("sslmode=require&sslrootcert=/a.pem", Encryption::Unverified),
            ("sslmode=verify-ca", Encryption::Verified(VerifyMode::Ca)),
            ("ssl=true&sslmode=verify-full", Encryption::Verified(VerifyMode::Full)),
        ] {
            assert_eq!(url_encryption(Platform::PostgreSql, parameters), expected, "{parameters}");
        }
    }

    #[test]
    fn invalid_tls_option_values_are_rejected() {
        for (platform, name, value, expected) in [
            (Platform::MySql, "sslMode", "VERIFY", "VERIFY_CA or VERIFY_IDENTITY"),
            (Platform::MySql, "useSSL", "1", "true or false"),
            (Platform::PostgreSql, "sslmode", "on", "verify-ca or verify-full"),
            (Platform::PostgreSql, "ssl", "require", "true or false"),
            (Platform::PostgreSql, "sslfactory", "org.example.Own", "NonValidatingFactory"),
        ] {
            let error = JdbcOptions::default().set(platform, name, value).unwrap_err().to_string();
            assert!(error.contains(expected) && error.contains(value), "{error}");
        }
        let other = JdbcOptions::default().set(Platform::PostgreSql, "useSSL", "true");
        assert_eq!(other, Ok(false));
    }

    #[test]
    fn ca_file_accepts_paths_and_file_urls() {
        for (value, expected) in [
            ("file:/a/b.pem", Some("/a/b.pem")),
            ("file:///a/b.pem", Some("/a/b.pem")),
            ("/a/b.pem", Some("/a/b.pem")),
            ("", None),
        ] {
            let mut options = JdbcOptions::default();
            options.set(Platform::MySql, "trustCertificateKeyStoreUrl", value).unwrap();
            assert_eq!(options.ca_file, expected.map(PathBuf::from), "{value}");
        }
    }
}
