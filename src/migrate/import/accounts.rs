//! The import of users, passwords, roles and permissions: its plan, copy and verification.

use super::{Import, ImportPlan, summarize_names};
use crate::copy_configs::{ConflictPolicy, log_previous};
use crate::http::HttpError;
use crate::item::Item;
use crate::passwords;
use crate::side::Server;
use crate::users::{AccountDiff, User};
use nacre_shards::auth::identities::FIRST_ADMINISTRATOR;
use serde_json::Value;

impl AccountDiff {
    pub(super) fn differing_passwords(&self) -> impl Iterator<Item = String> {
        self.passwords.differing.iter().map(|it| format!("password of {}", user_item(it)))
    }

    /// Describes the accounts and passwords that the target lacks.
    pub(crate) fn absences(&self) -> Vec<String> {
        let first = self.missing.users.iter().filter(|user| user.name == FIRST_ADMINISTRATOR);
        let missing = first.map(user_item).chain(self.missing.removable_items());
        let pending = self.passwords.pending.iter().map(user_item);

        let mut lines: Vec<_> = missing.map(|item| format!("{item}: missing")).collect();
        lines.extend(pending.map(|item| format!("{item}: has no password")));
        lines
    }

    /// Describes the passwords that differ between the servers.
    pub(crate) fn password_differences(&self) -> Vec<String> {
        self.differing_passwords().map(|line| format!("{line}: differs")).collect()
    }
}

fn user_item(user: &User) -> Item {
    Item::User(user.name.clone())
}

fn summarize(names: &[String]) -> String {
    summarize_names(&names.iter().map(String::as_str).collect::<Vec<_>>())
}

pub(super) fn plan_line(diff: &AccountDiff) -> String {
    format!(
        "users: {} new, roles: {}, permissions: {}; passwords of existing users: {} to set, {} \
         differ\n",
        diff.missing.users.len(),
        diff.missing.roles.len(),
        diff.missing.permissions.len(),
        diff.passwords.pending.len(),
        diff.passwords.differing.len(),
    )
}

impl Import<'_> {
    /// Plans the import of users, roles and permissions, unless a server does not list them.
    pub(super) fn plan_accounts(
        &self,
        source: &Server,
        plan: &mut ImportPlan,
    ) -> Result<(), HttpError> {
        let diff = match AccountDiff::new(
            [source, self.target],
            self.hashes,
            &self.options.namespaces,
            self.options.jobs,
        ) {
            Ok(diff) => diff,
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => {
                // These statuses mean that the server has no user API, and therefore no users.
                let has_users = !matches!(error.status, 404 | 410 | 501);
                let lines = if has_users { &mut plan.failures } else { &mut plan.unsupported };
                lines.push(format!("users, roles and permissions: {error}"));
                return Ok(());
            }
        };

        let reason = "it grants nothing, because its user is deleted or its role has no members";
        plan.unsupported.extend(diff.orphans.iter().map(|item| format!("{item}: {reason}")));
        if let count @ 1.. = diff.outside.len() {
            plan.unsupported.push(format!(
                "{count} users, roles and permissions that reach beyond these namespaces: only an \
                 import without --namespace copies them"
            ));
        }
        if !diff.passwords.unset.is_empty() {
            let remedy = match self.target.has_import_api {
                true => "the old server reveals no hash. Pass the hashes with --password-hashes",
                false => "the new server accepts no hash. Upgrade it before the import",
            };
            plan.unsupported.push(format!(
                "passwords of {}: these users cannot log in, because {remedy}, or run `nacre user \
                 password NAME`",
                summarize(&diff.passwords.unset)
            ));
        }
        if !diff.extra_administrators.is_empty() {
            plan.unsupported.push(format!(
                "the administrator role of {}: an import never assigns it; run `nacre role \
                 assign ROLE_ADMIN NAME`",
                summarize(&diff.extra_administrators)
            ));
        }

        for name in &diff.passwords.administrators {
            if source.http.has_same_password(&self.target.http, name) != Some(true) {
                plan.warnings.push(format!(
                    "the administrator {name} keeps its password on the new server; clients that \
                     log in as {name} need the same one on both"
                ));
            }
        }
        plan.accounts = Some(diff);
        Ok(())
    }

    /// Creates the missing accounts and sets passwords. Returns a message for each rejection.
    pub(super) fn copy_accounts(&self, diff: &AccountDiff) -> Result<Vec<String>, HttpError> {
        let mut rejected = diff.missing.create_on(self.target)?;

        let is_overwriting = self.options.policy == ConflictPolicy::Overwrite;
        let pending = diff.passwords.pending.iter().map(|user| (user, false));
        let replaced = diff.passwords.differing.iter().filter(|_| is_overwriting);
        for (user, overwrite) in pending.chain(replaced.map(|user| (user, true))) {
            let item = user_item(user);
            if overwrite {
                log_previous(self.state, "update", &item, &Value::Null)?;
            }
            match passwords::import_user(self.target, user, overwrite) {
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => rejected.push(format!("password of {item}: {error}")),
                Ok(()) => {}
            }
        }
        Ok(rejected)
    }

    /// Compares the accounts again and appends the counts to `text`. Returns the differences.
    pub(super) fn verify_accounts(
        &self,
        plan: &ImportPlan,
        text: &mut String,
    ) -> Result<Vec<String>, HttpError> {
        if plan.accounts.is_none() {
            return Ok(Vec::new());
        }
        let diff = AccountDiff::new(
            [self.source, self.target],
            self.hashes,
            &self.options.namespaces,
            self.options.jobs,
        )?;

        let passwords = &diff.passwords;
        text.push_str(&format!(
            "users, roles and permissions: {} missing; passwords: {} equal, {} differ, {} not set, \
             {} not compared\n",
            diff.missing.count(),
            passwords.equal,
            passwords.differing.len(),
            passwords.pending.len() + passwords.unset.len(),
            passwords.unverified.len() + passwords.administrators.len(),
        ));
        Ok([diff.absences(), diff.password_differences()].concat())
    }
}
