//! Identifies the user of a denied request, for the audit log.

use super::Authenticator;
use crate::Credentials;
use nacre_shards::auth::Denial;

impl Authenticator {
    /// The name of a user who was authenticated but denied permission; empty for other denials.
    /// Uses the authentication result that was just cached.
    pub fn denied_user_name(&self, credentials: &Credentials<'_>, denial: Denial) -> String {
        use Denial::{Forbidden, PolicyBusy, PolicyDenied, PolicyUnavailable};
        if !matches!(denial, Forbidden | PolicyDenied | PolicyUnavailable | PolicyBusy) {
            return String::new();
        }
        let cached = self.resolve_user(credentials, self.now(), &self.identities().load());
        cached.map(|cached| cached.claims.user.name.to_string()).unwrap_or_default()
    }
}
