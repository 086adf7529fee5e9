//! Identifies the user and the cause of a denied request, for the audit log and client problems.

use super::Authenticator;
use crate::Credentials;
use crate::token::unverified_owner;
use nacre_shards::auth::{Denial, api_token};
use nacre_shards::problems::Kind;

impl Authenticator {
    /// The name of a user who was authenticated but denied permission; empty for other denials.
    /// Uses the authentication result that was just cached.
    pub fn denied_user_name(&self, credentials: &Credentials<'_>, denial: Denial) -> String {
        use Denial::{Forbidden, PolicyBusy, PolicyDenied, PolicyUnavailable};
        if !matches!(denial, Forbidden | PolicyDenied | PolicyUnavailable | PolicyBusy) {
            return String::new();
        }
        let Some(token) = credentials.token() else {
            let login = credentials.username.zip(credentials.password);
            return login.and_then(|login| self.cached_account_name(login)).unwrap_or_default();
        };

        let (now, identities) = (self.now(), self.identities().load());
        let cached =
            self.resolve_token_user(&mut self.0.state.borrow_mut(), token, now, &identities);
        cached.map(|cached| cached.claims.user.name.to_string()).unwrap_or_default()
    }

    /// The client problem behind a denial, and its user. `None` if the server is the cause.
    ///
    /// The user is empty unless it exists or is signed, because an unknown name may be a password.
    pub fn classify_denial(
        &self,
        credentials: &Credentials<'_>,
        has_access_key: bool,
        denial: Denial,
    ) -> Option<(Kind, String)> {
        let identities = self.identities().load();
        let known = credentials.username.filter(|name| identities.user(name).is_some());
        let known = known.unwrap_or_default().to_owned();
        let has_directory = self.0.policy.directory.is_some();

        Some(match (denial, credentials.token()) {
            (Denial::Forbidden, _) => {
                (Kind::PermissionDenied, self.denied_user_name(credentials, denial))
            }
            (Denial::PolicyDenied, _) => {
                (Kind::PolicyDenied, self.denied_user_name(credentials, denial))
            }
            (Denial::Throttled, _) => (Kind::LoginThrottled, known),
            (Denial::Expired, Some(token)) => (Kind::ExpiredToken, self.token_owner(token)),
            (Denial::Revoked | Denial::BadCredentials, Some(token)) => {
                (Kind::RevokedToken, self.token_owner(token))
            }
            (Denial::InvalidToken, Some(token)) if token.starts_with(api_token::TEXT_PREFIX) => {
                (Kind::RevokedToken, String::new())
            }
            (Denial::InvalidToken | Denial::BadAlgorithm, token) => {
                let owner = token.and_then(|token| unverified_owner(token, &identities));
                (Kind::InvalidToken, owner.unwrap_or_default())
            }
            (Denial::BadCredentials | Denial::LoginIncomplete, None) => {
                match credentials.username {
                    Some(_) if known.is_empty() && !has_directory => (Kind::UnknownUser, known),
                    Some(_) => (Kind::WrongPassword, known),
                    None if has_access_key => (Kind::AccessKeyOnly, known),
                    None => (Kind::NoCredentials, known),
                }
            }
            _ => return None,
        })
    }

    /// The user to whom this cluster has issued a token that may no longer be valid; else empty.
    fn token_owner(&self, token: &str) -> String {
        if let Some((name, _)) = api_token::find(self.identities().load().api_tokens(), token) {
            return format!("{}{name}", api_token::USER_PREFIX);
        }
        let state = self.0.state.borrow();
        state.signers.iter().find_map(|signer| signer.subject(token)).unwrap_or_default()
    }
}
