//! Translates the error texts of Nacos and the error pages of proxies for the operator.
//!
//! All denials have the same status and code, as do all invalid parameters, so only their texts
//! distinguish them.

use crate::http::Login;

pub const AUTHENTICATION_REQUIRED: &str = "authentication is required";

/// The prefix of every reason for which a token is rejected.
pub const TOKEN_REJECTED: &str = "the token was rejected";

/// The reason for a token with an invalid signature.
pub const TOKEN_INVALID: &str = "it is malformed, or another server issued it";

/// Explains an error response to a request that was sent with `login`.
pub fn response(status: u16, text: &str, login: &Login) -> String {
    match status {
        413 if text.starts_with('<') => {
            "the request exceeds the body size limit of a proxy".to_owned()
        }
        401 | 403 if text.starts_with('<') => {
            format!("HTTP {status}: access denied by a proxy or another server")
        }
        _ if text.starts_with('<') => "an error page from a proxy or another server".to_owned(),
        401 | 403 => denial(text, login),
        _ => invalid_parameter(text),
    }
}

fn denial(text: &str, login: &Login) -> String {
    // When a batch is denied, the text starts with the name of the config.
    if let Some((config, reason)) = text.split_once(": ")
        && config.starts_with("failed to write ")
    {
        return format!("{config}: {}", denial(reason, login));
    }
    let lowercase = text.to_ascii_lowercase();
    let has = |part| lowercase.contains(part);
    let is_unknown_user = has("user not found") || has("unknown user");
    let token = |reason| format!("{TOKEN_REJECTED}: {reason}");
    match login {
        _ if has("policy service denied") => "the policy service denied the request".to_owned(),
        _ if has("too many failed logins") => "too many failed logins; try again later".to_owned(),
        Login::None if is_unknown_user || has("authorization failed") || text.is_empty() => {
            AUTHENTICATION_REQUIRED.to_owned()
        }
        Login::Password { user, .. } if has("authorization failed") => {
            format!("user {user} does not have the required permission")
        }
        _ if has("authorization failed") => {
            "the token's user does not have the required permission".to_owned()
        }
        Login::Password { .. } if is_unknown_user => "wrong user name or password".to_owned(),
        _ if has("token expired") => token("it has expired"),
        _ if has("password was reset") => token("its user was deleted or has a new password"),
        _ if is_unknown_user => token("its user does not exist"),
        _ if has("token invalid") || has("signature algorithm") => token(TOKEN_INVALID),
        _ => format!("access denied: {text}"),
    }
}

/// Explains a name validation error. Other texts only have their Java exception wrapper removed.
pub fn invalid_parameter(text: &str) -> String {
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
        let token = Login::Token("t".to_owned());
        let password = Login::Password { user: "alice".to_owned(), password: "p".to_owned() };
        for (denial, login, expected) in [
            (Denial::Unknown, &Login::None, AUTHENTICATION_REQUIRED),
            (Denial::Unknown, &password, "wrong user name or password"),
            (Denial::Unknown, &token, "its user does not exist"),
            (Denial::Invalid, &token, "malformed"),
            (Denial::Algorithm, &token, "malformed"),
            (Denial::Expired, &token, "it has expired"),
            (Denial::Revoked, &password, "has a new password"),
            (Denial::Throttled, &password, "too many failed logins"),
            (Denial::Forbidden, &password, "user alice does not have the required permission"),
            (Denial::Forbidden, &token, "the token's user does not have"),
            (Denial::Policy, &token, "the policy service denied"),
        ] {
            let text = response(denial.status(), denial.text(), login);
            assert!(text.contains(expected) && !text.contains("Code"), "{denial:?}: {text}");
        }
    }

    #[test]
    fn name_validation_errors_get_a_readable_message() {
        let too_long = ParamError::TooLong { name: "dataId", max: 256 }.to_string();
        assert_eq!(invalid_parameter(&too_long), "the data ID is longer than 256 characters");
        let illegal = format!("caused: {};", ParamError::IllegalCharacters { name: "group" });
        assert!(invalid_parameter(&illegal).starts_with("the group has an illegal character"));
    }
}
