//! The differences that a plan has found, as lines for an operator.

use super::{Import, ImportPlan};
use crate::copy_configs::LISTED_MAX;
use crate::diff;
use crate::http::HttpError;
use crate::item::Item;
use serde_json::{Value, json};
use std::collections::BTreeSet;

impl ImportPlan {
    /// The counts and the obstacles, for `nacre import --json`.
    pub fn to_json(&self) -> Value {
        let Self { configs, services, .. } = self;
        let new_namespaces = Vec::from_iter(self.new_namespaces.iter().map(|it| &it.id));

        json!({
            "namespaces": Vec::from_iter(self.namespaces.iter().map(|it| &it.id)),
            "newNamespaces": new_namespaces,
            "configs": {
                "new": configs.missing, "equal": configs.equal, "differing": configs.differing,
            },
            "services": {
                "new": services.missing, "equal": services.equal, "differing": services.differing,
            },
            "newUsers": self.accounts.as_ref().map_or(0, |it| it.missing.users.len()),
            "hasConflicts": self.has_conflicts(),
            "failures": self.failures,
            "rejections": self.rejections,
            "unsupported": self.unsupported,
            "warnings": self.warnings,
        })
    }
}

impl Import<'_> {
    /// Reads both versions of the first configs that differ.
    pub(super) fn plan_diffs(&self, plan: &mut ImportPlan) -> Result<(), HttpError> {
        for name in plan.configs.differing_names.iter().take(LISTED_MAX) {
            let old = self.source.config(name)?;
            let new = self.target.config(name)?;
            let lines = diff::describe_configs(name, [old.as_ref(), new.as_ref()]);
            plan.diffs.push(format!("{}\n{}", Item::Config(name.clone()), diff::indent(&lines, 2)));
        }
        Ok(())
    }
}

impl ImportPlan {
    /// Whether the target has all namespaces, configs and services of the source, and the counts.
    pub(crate) fn data_summary(&self) -> (bool, String) {
        let Self { configs, services, .. } = self;
        let text = format!(
            "configs: {} equal, {} differ, {} missing; services with persistent instances or \
             settings: {} equal, {} differ, {} missing",
            configs.equal,
            configs.differing + configs.differing_betas,
            configs.missing,
            services.equal,
            services.differing,
            services.missing,
        );
        (configs.missing + services.missing == 0 && self.data_differences().is_empty(), text)
    }

    /// A line for each missing or removed item except accounts, and for the first that differ.
    pub(crate) fn data_differences(&self) -> Vec<String> {
        let Self { configs, services, .. } = self;
        let namespaces = self.new_namespaces.iter().map(|it| Item::Namespace(it.id.clone()));
        let absent = self.absent.iter().chain(&configs.absent).chain(&services.absent);
        let absent: BTreeSet<_> = absent.cloned().chain(namespaces).collect();
        let is_data = |item: &&Item| item.namespace().is_some();

        let differing = configs.examples.iter().chain(&services.examples);
        let mut lines: Vec<_> = differing.map(|name| format!("{name}: differs")).collect();
        lines.extend(absent.iter().filter(is_data).map(|item| format!("{item}: missing")));
        lines.extend(self.removed_on_source.iter().filter(is_data).map(removal_line));
        lines.extend(self.ai_missing.iter().map(|name| format!("{name}: missing")));
        lines.extend(self.ai_conflicts().into_iter().chain(self.ai_scope_errors()));
        lines
    }

    /// A line for each imported user, role or permission that the source has revoked since.
    pub(crate) fn revoked_accounts(&self) -> impl Iterator<Item = String> {
        self.removed_on_source.iter().filter(|item| item.namespace().is_none()).map(removal_line)
    }
}

fn removal_line(item: &Item) -> String {
    format!("{item}: removed on the old server")
}
