//! The account that searches the directory, whose password can change while the node runs.
//!
//! The settings and the directory never change at the same instant. So the previous password stays
//! in use until the directory accepts the configured one.

use crate::password::Password;
use arc_swap::ArcSwap;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BindCredentials {
    /// Empty for an anonymous search.
    pub dn: String,
    pub password: Password,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BindStatus {
    Untested,
    Accepted,
    Rejected,
}

#[derive(Debug, Clone)]
pub(super) struct AccountState {
    pub configured: BindCredentials,
    /// The directory's last response to `configured`.
    pub status: BindStatus,
    /// Earlier credentials that the directory has not rejected.
    pub previous: Option<BindCredentials>,
}

#[derive(Debug)]
pub(super) struct SearchAccount(ArcSwap<AccountState>);

impl SearchAccount {
    pub fn new(configured: BindCredentials) -> Self {
        let state = AccountState { configured, status: BindStatus::Untested, previous: None };
        Self(ArcSwap::from_pointee(state))
    }

    pub fn state(&self) -> Arc<AccountState> {
        self.0.load_full()
    }

    fn update(&self, edit: impl Fn(&mut AccountState)) {
        self.0.rcu(|state| {
            let mut state = AccountState::clone(state);
            edit(&mut state);
            state
        });
    }

    /// Returns whether the credentials are new.
    pub fn configure(&self, credentials: &BindCredentials) -> bool {
        if self.state().configured == *credentials {
            return false;
        }

        self.update(|state| {
            let replaced = std::mem::replace(&mut state.configured, credentials.clone());
            if state.status != BindStatus::Rejected {
                state.previous.get_or_insert(replaced);
            }
            state.previous.take_if(|previous| previous == credentials);
            state.status = BindStatus::Untested;
        });
        true
    }

    /// The credentials in the order in which to try them. Rejected ones come last unless they are
    /// to be retested, because failed binds can lock the account.
    pub fn candidates(&self, retests: bool) -> Vec<BindCredentials> {
        let state = self.state();
        let mut all = vec![state.configured.clone()];
        all.extend(state.previous.clone());
        if state.status == BindStatus::Rejected && !retests {
            all.reverse();
        }
        all
    }

    pub fn record(&self, tried: &BindCredentials, is_accepted: bool) {
        self.update(|state| match (state.configured == *tried, is_accepted) {
            (true, true) => {
                state.status = BindStatus::Accepted;
                state.previous = None;
            }
            (true, false) => state.status = BindStatus::Rejected,
            (false, true) => {}
            (false, false) => _ = state.previous.take_if(|previous| previous == tried),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn working_password_outlasts_a_mistyped_one() {
        let [old, mistyped, new] = ["old", "mistyped", "new"]
            .map(|it| BindCredentials { dn: "cn=a".into(), password: Password(it.into()) });
        let account = SearchAccount::new(old.clone());

        account.configure(&mistyped);
        account.record(&mistyped, false);
        assert_eq!(account.candidates(false), [old.clone(), mistyped]);

        account.configure(&new);
        assert_eq!(account.candidates(false), [new.clone(), old]);

        account.record(&new, true);
        assert_eq!(account.candidates(false), [new]);
    }
}
