//! Translates the error texts of Nacos and the error pages of proxies for the operator.
//!
//! All denials have the same status and code, as do all invalid parameters, so only their texts
//! distinguish them.

use crate::http::Auth;
use nacre_shards::auth::denial::MISSING_PERMISSION;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DenialReason {
    LoginRequired,
    WrongPassword,
    Throttled,
    Forbidden,
    Policy,
    UnknownUser,
    TokenExpired,
    TokenRevoked,
    /// The token's signature cannot be verified.
    TokenInvalid,
}

/// Lowercase substrings of the denial messages of Nacos and nacre. The first match applies.
const DENIAL_TEXTS: [(&str, DenialReason); 10] = [
    ("policy service denied", DenialReason::Policy),
    ("too many failed logins", DenialReason::Throttled),
    ("authorization failed", DenialReason::Forbidden),
    ("token expired", DenialReason::TokenExpired),
    ("password was reset", DenialReason::TokenRevoked),
    ("user not found", DenialReason::UnknownUser),
    ("has no token", DenialReason::UnknownUser),
    ("unknown user", DenialReason::UnknownUser),
    ("token invalid", DenialReason::TokenInvalid),
    ("signature algorithm", DenialReason::TokenInvalid),
];

impl DenialReason {
    fn parse(text: &str, login: &Auth) -> Option<Self> {
        let lowercase = text.to_ascii_lowercase();
        let row = DENIAL_TEXTS.iter().find(|(part, _)| lowercase.contains(part));
        match (row.map(|row| row.1), login) {
            (Some(Self::UnknownUser | Self::Forbidden), Auth::None) => Some(Self::LoginRequired),
            (None, Auth::None) if text.is_empty() => Some(Self::LoginRequired),
            (Some(Self::UnknownUser), Auth::Password { .. }) => Some(Self::WrongPassword),
            (reason, _) => reason,
        }
    }

    pub fn is_token_rejected(self) -> bool {
        matches!(
            self,
            Self::UnknownUser | Self::TokenExpired | Self::TokenRevoked | Self::TokenInvalid
        )
    }

    fn message(self, login: &Auth) -> String {
        let text = match (self, login) {
            (Self::Forbidden, Auth::Password { user, .. }) => {
                return format!("user {user} does not have the required permission");
            }
            (Self::Forbidden, _) => "the token's user does not have the required permission",
            (Self::LoginRequired, _) => "authentication is required",
            (Self::WrongPassword, _) => "wrong user name or password",
            (Self::Throttled, _) => "too many failed logins; try again later",
            (Self::Policy, _) => "the policy service denied the request",
            (Self::UnknownUser, _) => "its user does not exist",
            (Self::TokenExpired, _) => "it has expired",
            (Self::TokenRevoked, _) => "its user was deleted or has a new password",
            (Self::TokenInvalid, _) if login.is_api_token() => "it was revoked, or is mistyped",
            (Self::TokenInvalid, _) => "it is malformed, or another server issued it",
        };
        let prefix = if self.is_token_rejected() { "the token was rejected: " } else { "" };
        format!("{prefix}{text}")
    }
}

pub fn explain_error_response(
    status: u16,
    text: &str,
    login: &Auth,
) -> (String, Option<DenialReason>) {
    let message = match (status, text.starts_with('<')) {
        (413, true) => "the request exceeds the body size limit of a proxy".to_owned(),
        (401 | 403, true) => format!("HTTP {status}: access denied by a proxy or another server"),
        (_, true) => "an error page from a proxy or another server".to_owned(),
        (401 | 403, false) => return explain_denial(text, login),
        (_, false) => explain_invalid_param(text),
    };
    (message, None)
}

fn explain_denial(text: &str, login: &Auth) -> (String, Option<DenialReason>) {
    // When a batch is denied, the text starts with the name of the config.
    if let Some((config, rest)) = text.split_once(": ")
        && config.starts_with("failed to write ")
    {
        let (message, reason) = explain_denial(rest, login);
        return (format!("{config}: {message}"), reason);
    }
    if let Some((denial, permission)) = text.split_once(MISSING_PERMISSION)
        && let Some(reason @ DenialReason::Forbidden) = DenialReason::parse(denial, login)
    {
        return (format!("{}: {permission}", reason.message(login)), Some(reason));
    }

    let reason = DenialReason::parse(text, login);
    (reason.map_or_else(|| format!("access denied: {text}"), |it| it.message(login)), reason)
}

/// Explains a name validation error. Other texts only have their Java exception wrapper removed.
pub fn explain_invalid_param(text: &str) -> String {
    let text = text.strip_prefix("caused: ").map_or(text, |text| text.trim_end_matches(';'));
    let parts = text.split_once("Param '").and_then(|(_, rest)| rest.split_once("' is illegal, "));
    let Some((name, problem)) = parts else { return text.to_owned() };
    let (name, allowed) = match name {
        "dataId" => ("data ID", "ASCII letters, digits and _-.:"),
        "group" => ("group", "ASCII letters, digits and _-.:"),
        "namespaceId/tenant" => ("namespace ID", "ASCII letters, digits, _ and -"),
        "serviceName" => ("service name", "no spaces, no Chinese characters and no @@"),
        _ => return text.to_owned(),
    };
    match problem.strip_prefix("the param length should not exceed ") {
        Some(limit) => {
            format!("the {name} is longer than {} characters", limit.trim_end_matches('.'))
        }
        None if problem.starts_with("illegal characters") => {
            format!("the {name} has an illegal character; expected {allowed}")
        }
        None => format!("invalid {name}: {problem}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::auth::Denial;
    use nacre_shards::naming::check::ParamError;

    #[test]
    fn every_auth_denial_gets_a_readable_message() {
        let token = Auth::Token("t".to_owned());
        let password = Auth::Password { user: "alice".to_owned(), password: "p".to_owned() };
        for (denial, login, expected) in [
            (Denial::BadCredentials, &Auth::None, "authentication is required"),
            (Denial::LoginIncomplete, &Auth::None, "authentication is required"),
            (Denial::BadCredentials, &password, "wrong user name or password"),
            (Denial::BadCredentials, &token, "its user does not exist"),
            (Denial::InvalidToken, &token, "malformed"),
            (Denial::BadAlgorithm, &token, "malformed"),
            (Denial::Expired, &token, "it has expired"),
            (Denial::Revoked, &password, "has a new password"),
            (Denial::Throttled, &password, "too many failed logins"),
            (Denial::Forbidden, &password, "user alice does not have the required permission"),
            (Denial::Forbidden, &token, "the token's user does not have"),
            (Denial::PolicyDenied, &token, "the policy service denied"),
        ] {
            let (text, reason) = explain_error_response(denial.status(), denial.text(), login);
            let is_token_rejected = reason.expect("a known denial").is_token_rejected();
            assert_eq!(is_token_rejected, text.starts_with("the token was rejected"), "{text}");
            assert!(text.contains(expected) && !text.contains("Code"), "{denial:?}: {text}");
        }
    }

    #[test]
    fn name_validation_errors_get_a_readable_message() {
        let too_long = ParamError::TooLong { name: "dataId", max: 256 }.to_string();
        assert_eq!(explain_invalid_param(&too_long), "the data ID is longer than 256 characters");
        let illegal = format!("caused: {};", ParamError::IllegalCharacters { name: "group" });
        assert!(explain_invalid_param(&illegal).starts_with("the group has an illegal character"));
    }
}
