//! Identifies the user of a denied request, for the audit log.

use super::Authenticator;
use crate::Credentials;
use nacre_shards::auth::Denial;

impl Authenticator {
    /// The name of the user who was authenticated but not authorized; otherwise empty. Uses the
    /// result that authentication has just cached.
    pub fn denied_user(&self, credentials: &Credentials<'_>, denial: Denial) -> String {
        use Denial::{Forbidden, PolicyBusy, PolicyDenied, PolicyUnavailable};
        if !matches!(denial, Forbidden | PolicyDenied | PolicyUnavailable | PolicyBusy) {
            return String::new();
        }
        let cached = self.resolve_user(credentials, self.now(), &self.identities().load());
        cached.map(|cached| cached.claims.user.name.to_string()).unwrap_or_default()
    }
}
