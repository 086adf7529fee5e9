//! `nacre import` from a server: prints the plan, copies the data, and compares both servers.

mod accounts;
mod rejections;
mod summary;

use super::ai;
use super::configs::Name;
use super::copy_ai::AiResources;
use super::copy_configs::{self, ConfigCopier, ConflictPolicy, CopyStats, LISTED_MAX, STOPPED};
use super::copy_services::{self, WriteOptions};
use super::http::HttpError;
use super::item::Item;
use super::passwords::PasswordHashes;
use super::progress::Progress;
use super::removed;
use super::side::{ApiVersion, Namespace, PUBLIC, Server};
use super::state::{ImportedItems, StateDirectory};
use super::uncopied;
use super::users::{AccountDiff, Accounts};
use nacre_runtime::clock::Epoch;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

#[derive(Debug, Clone)]
pub struct ImportOptions {
    pub policy: ConflictPolicy,
    pub dry_run: bool,
    /// The namespaces to import; all if empty.
    pub namespaces: Vec<String>,
    pub jobs: usize,
    /// The number of history versions to copy per config.
    pub history: usize,
    /// Configs that exist only as a beta release. No API lists them, so the operator names them.
    pub beta_only: Vec<Name>,
    /// The maximum number of deletions. If the import plan has more, nothing is written.
    pub deletions_max: usize,
}

pub struct Import<'a> {
    pub source: &'a Server,
    pub target: &'a Server,
    pub options: &'a ImportOptions,
    /// The password hashes that the source does not reveal.
    pub hashes: &'a PasswordHashes,
    /// Where import state is saved; `None` if no directory is usable.
    pub state: Option<&'a StateDirectory>,
    pub is_stopped: &'a (dyn Fn() -> bool + Sync),
    pub clock: Epoch,
}

/// The result of comparing source and target, before the import writes anything.
#[derive(Default)]
pub struct ImportPlan {
    pub(crate) namespaces: Vec<Namespace>,
    new_namespaces: Vec<Namespace>,
    configs: copy_configs::ConfigDiff,
    services: copy_services::ServiceDiff,
    /// `None` if a server does not list its accounts.
    pub(crate) accounts: Option<AccountDiff>,
    /// The diffs of the first few configs that differ, each below the config's name.
    pub(crate) diffs: Vec<String>,
    /// The AI resources in each namespace to import, by namespace ID.
    ai: BTreeMap<String, AiResources>,
    /// Descriptions of the data that cannot be imported, with workarounds.
    pub(crate) unsupported: Vec<String>,
    /// Kinds of data that the source may have, but that no API lists.
    pub(crate) unlisted: Vec<String>,
    /// Whether the target accepts the source's tokens; `None` if that was not tried.
    pub(crate) accepts_tokens: Option<bool>,
    /// Whether the keys agree, but the target rejects the token of the source's administrator.
    pub(crate) rejects_administrator_tokens: bool,
    /// AI resources that the target lacks and no import can copy; they make the import incomplete.
    pub(crate) ai_missing: Vec<String>,
    /// Items that cannot be compared, with the reason. Any failure makes the import incomplete.
    pub(crate) failures: Vec<String>,
    /// The items that the target will reject, with the reason.
    rejections: Vec<String>,
    warnings: Vec<String>,
    /// Items that this or an earlier import saw on the source, and that the target may still have.
    imported: ImportedItems,
    /// Imported items that the source no longer has but the target still has.
    removed_on_source: Vec<Item>,
    /// Imported items that the source still has but that were deleted on the target.
    deleted_on_target: BTreeSet<Item>,
    /// The subset of `deleted_on_target` that the conflict policy excludes from being copied again.
    excluded: BTreeSet<Item>,
    /// Items that the source has and the target lacks.
    absent: BTreeSet<Item>,
}

impl ImportPlan {
    /// Whether any item differs between source and target, or was deleted on only one of them.
    pub fn has_conflicts(&self) -> bool {
        self.configs.differing + self.configs.differing_betas + self.services.differing > 0
            || !self.removed_on_source.is_empty()
            || !self.deleted_on_target.is_empty()
            || self.accounts.as_ref().is_some_and(|it| !it.passwords.differing.is_empty())
    }

    /// The number of items that `--conflict overwrite` would delete.
    pub fn deletion_count(&self) -> usize {
        self.removed_on_source.len()
    }

    pub fn has_failures(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Whether the import is known to end incomplete.
    pub fn predicts_failure(&self) -> bool {
        self.has_failures() || !self.rejections.is_empty()
    }

    fn ai_conflicts(&self) -> Vec<String> {
        self.ai.values().flat_map(AiResources::conflict_reports).collect()
    }

    fn ai_scope_errors(&self) -> Vec<String> {
        self.ai.values().flat_map(AiResources::scope_loss_reports).collect()
    }
}

impl Import<'_> {
    /// Compares source and target, and returns the import plan. Nothing is written.
    pub fn plan(&self) -> Result<ImportPlan, HttpError> {
        self.ensure_distinct_servers()?;
        let mut plan = ImportPlan::default();
        let (namespaces, existing) = (self.select_namespaces()?, self.target.list_namespaces()?);
        for namespace in namespaces {
            let id = &namespace.id;
            let compared =
                AiResources::from_comparison(self.source, self.target, id, self.options.jobs)
                    .and_then(|ai| Ok((self.compare_namespace(id, &ai, true)?, ai)));
            match compared {
                Ok(((configs, services, failures), ai)) => {
                    plan.ai.insert(id.clone(), ai);
                    plan.configs.merge(configs);
                    plan.services.merge(services);
                    plan.failures.extend(failures);
                    plan.namespaces.push(namespace);
                }
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => plan.failures.push(format!("namespace {}: {error}", namespace.id)),
            }
        }
        let is_new =
            |one: &&Namespace| one.id != PUBLIC && !existing.iter().any(|o| o.id == one.id);
        plan.new_namespaces = plan.namespaces.iter().filter(is_new).cloned().collect();
        let source = self.source;
        Self::plan_items_not_copied(source, &mut plan)?;
        self.plan_accounts(source, &mut plan)?;
        let accounts = plan.accounts.as_ref().map(|diff| diff.items.clone());
        self.plan_warnings(source, &mut plan);
        self.plan_uncopied_ai_resources(source, &mut plan)?;
        self.plan_source_deletions(source, accounts.as_ref(), &mut plan)?;
        let extra = accounts.iter().flat_map(|[source, target]| target.difference(source));
        let extra = extra.filter(|item| !plan.removed_on_source.contains(item));
        plan.warnings.extend(extra.map(|item| format!("only on the new server: {item}")));
        self.plan_diffs(&mut plan)?;
        Ok(plan)
    }

    /// Fails if source and target are the same cluster, which would look like a complete import.
    fn ensure_distinct_servers(&self) -> Result<(), HttpError> {
        let source = self.source;
        let id = self.target.cluster_id()?;
        if id.is_some() && id == source.cluster_id()? {
            return Err(HttpError::permanent(format!(
                "{} is the new server itself; if its DNS name was repointed, use the old \
                 server's IP address and the same --state",
                source.http.base_url()
            )));
        }
        Ok(())
    }

    /// Compares a namespace's configs and services. Also returns the comparison failures.
    fn compare_namespace(
        &self,
        id: &str,
        ai: &AiResources,
        betas: bool,
    ) -> Result<(copy_configs::ConfigDiff, copy_services::ServiceDiff, Vec<String>), HttpError>
    {
        let mut configs = self.copier(&BTreeSet::new(), ai).compare_namespace(id, betas)?;
        let (services, mut failures) = copy_services::sync_namespace(
            self.source,
            self.target,
            id,
            ai,
            self.options.jobs,
            None,
        )?;
        failures.append(&mut configs.failures);
        Ok((configs, services, failures))
    }

    /// Finds items that earlier imports saw on the source and that it no longer has. `accounts` has
    /// the users, roles and permissions of the source and the target, if both list them.
    fn plan_source_deletions(
        &self,
        source: &Server,
        accounts: Option<&[BTreeSet<Item>; 2]>,
        plan: &mut ImportPlan,
    ) -> Result<(), HttpError> {
        let Some(state) = self.state else {
            let text = "no state directory is writable, so a later import cannot detect deletions \
                        on the old server; specify one with --state";
            plan.warnings.push(text.to_owned());
            return Ok(());
        };
        let earlier = state.load_imported().map_err(|it| HttpError::permanent(it.to_string()))?;
        plan.imported.clusters = [source.cluster_id()?, self.target.cluster_id()?];
        // Keep the item list even if the target was restored, which can revive deleted items.
        let is_same_source = earlier.clusters[0] == plan.imported.clusters[0];
        let is_same_pair = earlier.clusters == plan.imported.clusters;
        let copied = if is_same_pair { earlier.copied } else { BTreeSet::new() };
        let earlier = if is_same_source { earlier.items } else { BTreeSet::new() };
        plan.imported.items.extend(plan.namespaces.iter().map(|it| Item::Namespace(it.id.clone())));
        plan.imported
            .items
            .extend(plan.configs.items.drain(..).chain(plan.services.items.drain(..)));
        plan.imported.items.extend(accounts.iter().flat_map(|[source, _]| source).cloned());
        self.plan_target_deletions(copied, accounts, plan);
        let selected = &self.options.namespaces;
        let is_selected = |item: &Item| match item.namespace() {
            Some(id) => selected.is_empty() || selected.iter().any(|it| it == id),
            None => {
                accounts.is_some_and(|[_, target]| selected.is_empty() || target.contains(item))
            }
        };
        let unlisted = earlier.into_iter().filter(|item| !plan.imported.items.contains(item));
        let (candidates, others): (Vec<_>, Vec<_>) = unlisted.partition(is_selected);
        plan.imported.items.extend(others);
        let sides = [source, self.target];
        let found = removed::check_presence(sides, accounts, &candidates, self.options.jobs);
        for (item, found) in candidates.into_iter().zip(found) {
            match found {
                Ok([false, false]) => continue,
                Ok([false, true]) => match item.namespace().map(|id| plan.ai.get_mut(id)) {
                    // Keep it: its namespace was not compared, so an AI resource may own it.
                    Some(None) => {}
                    Some(Some(ai)) => plan
                        .removed_on_source
                        .extend((!ai.blocks_deletion(&item)).then(|| item.clone())),
                    None => plan.removed_on_source.push(item.clone()),
                },
                Ok([true, _]) => {}
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => plan.failures.push(format!("{item}: {error}")),
            }
            plan.imported.items.insert(item);
        }
        let ImportedItems { items, copied, .. } = &mut plan.imported;
        // Users resolve an AI resource conflict by deleting the resource on the target. Forget that
        // it was copied, so that the next import does not report that deletion as a conflict.
        let is_in_conflict = |item: &Item| {
            item.namespace()
                .and_then(|id| plan.ai.get(id))
                .is_some_and(|ai| ai.is_in_conflict(item))
        };
        copied.retain(|item| items.contains(item) && !is_in_conflict(item));
        Ok(())
    }

    /// Finds items that were deleted on the target since an earlier import. They are conflicts,
    /// because copying them again would undo a deletion or a revocation.
    fn plan_target_deletions(
        &self,
        mut copied: BTreeSet<Item>,
        accounts: Option<&[BTreeSet<Item>; 2]>,
        plan: &mut ImportPlan,
    ) {
        plan.absent.extend(plan.configs.absent.drain(..).chain(plan.services.absent.drain(..)));
        plan.absent.extend(plan.new_namespaces.iter().map(|it| Item::Namespace(it.id.clone())));
        plan.absent.extend(accounts.iter().flat_map(|[from, to]| from.difference(to)).cloned());
        plan.deleted_on_target = plan.absent.intersection(&copied).cloned().collect();
        if self.options.policy == ConflictPolicy::Overwrite {
            copied.retain(|item| !plan.deleted_on_target.contains(item));
        } else {
            plan.excluded.clone_from(&plan.deleted_on_target);
            if let Some(accounts) = &mut plan.accounts {
                accounts.missing.remove(&plan.excluded);
            }
            plan.new_namespaces
                .retain(|it| !plan.excluded.contains(&Item::Namespace(it.id.clone())));
        }
        copied.extend(plan.imported.items.difference(&plan.absent).cloned());
        plan.imported.copied = copied;
    }

    fn save_imported_items(&self, imported: &ImportedItems) -> Result<(), HttpError> {
        let saved = self.state.map_or(Ok(()), |state| state.save_imported(imported));
        saved.map_err(|error| HttpError::permanent(error.to_string()))
    }

    /// Saves which items this import created. `absent` lists the items that the target still lacks.
    fn save_copied_items(
        &self,
        plan: &ImportPlan,
        absent: &BTreeSet<Item>,
        has_rejections: bool,
    ) -> Result<(), HttpError> {
        let has_created = plan.accounts.as_ref().is_some_and(|it| !it.missing.is_empty());
        let accounts = has_created.then(|| Accounts::load(self.target)).transpose()?;
        let accounts = accounts.unwrap_or_default().removable_items();
        let is_copied = |item: &&Item| match item {
            Item::Config(_) | Item::Instance(..) => !absent.contains(item),
            Item::Namespace(_) | Item::Beta(_) => !has_rejections,
            Item::User(_) | Item::Role(..) | Item::Permission(..) => accounts.contains(item),
        };
        let mut imported = plan.imported.clone();
        imported.copied.extend(plan.absent.iter().filter(is_copied).cloned());
        self.save_imported_items(&imported)
    }

    fn plan_uncopied_ai_resources(
        &self,
        source: &Server,
        plan: &mut ImportPlan,
    ) -> Result<(), HttpError> {
        let namespaces = plan.namespaces.iter().map(|namespace| &*namespace.id);
        let uncopied = ai::find_uncopied_resources([source, self.target], namespaces)?;
        plan.ai_missing = uncopied.missing;
        plan.unsupported.extend(uncopied.notes);
        plan.failures.extend(uncopied.failures);
        Ok(())
    }

    fn plan_items_not_copied(source: &Server, plan: &mut ImportPlan) -> Result<(), HttpError> {
        if !source.is_nacre() {
            return Ok(());
        }
        match uncopied::describe_uncopied(source, &plan.namespaces) {
            Ok(lines) => plan.unsupported.extend(lines),
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => {
                plan.failures.push(format!("policies, exports, links and tokens: {error}"))
            }
        }
        Ok(())
    }

    /// Warns of data that no Nacos API lists, and if the target server rejects the source's tokens.
    fn plan_warnings(&self, source: &Server, plan: &mut ImportPlan) {
        let beta =
            "configs that have only a beta release: no API lists them; specify each with --beta";
        plan.unlisted.push(beta.to_owned());
        plan.unlisted.push("tag releases of configs: no API lists them".to_owned());
        if source.generation == ApiVersion::V3 {
            let text = "namespaces that were never created: Nacos 3.x may not list them; specify \
                        them with --namespace";
            plan.unlisted.push(text.to_owned());
            let text = "held locks: the servers do not exclude each other's holders, so switch \
                        all clients of a lock together";
            plan.unsupported.push(text.to_owned());
        }
        // Skip for an external database, where nacre itself writes rows with the tenant `public`.
        if source.generation == ApiVersion::V1 && !self.target.has_database {
            match source.count_literal_public_configs() {
                Ok(0) => {}
                Ok(count) => plan.unsupported.push(format!(
                    "{count} configs with the literal tenant_id 'public', which is not the default \
                     namespace of this Nacos; publish them again if clients use them"
                )),
                Err(error) => {
                    plan.warnings.push(format!("failed to check tenant 'public': {error}"))
                }
            }
        }
        if plan.services.overridden > 0 {
            plan.unsupported.push(format!(
                "the offline state or weight of {} ephemeral instances: run `nacre bridge` while \
                 their clients migrate",
                plan.services.overridden
            ));
        }
        if !source.requires_login || !self.target.requires_login {
            return;
        }
        // Try a source token on the target. A missing user or permission gives a different error.
        let pairs = [("dataId", "nacre-token-check"), ("group", "DEFAULT_GROUP")];
        let response = self.target.http.get_with_token_of(&source.http, "/v1/cs/configs", &pairs);
        // nacre binds a token to its user's hash, and the administrators' hashes always differ.
        let is_rejection =
            |it: HttpError| it.is_invalid_token() || it.is_revoked_token() && !source.is_nacre();
        plan.rejects_administrator_tokens =
            matches!(&response, Some(Err(error)) if error.is_revoked_token());
        plan.accepts_tokens = response.map(|it| !it.is_err_and(is_rejection));
        if plan.accepts_tokens == Some(false) {
            let text = "the new server rejects the old server's tokens, so migrated clients get \
                        403 until they log in again; set \
                        nacos.core.auth.plugin.nacos.token.secret.key to the old server's key, \
                        or after a change of password nacre.auth.unbound-tokens=accept";
            plan.warnings.push(text.to_owned());
        }
    }

    fn select_namespaces(&self) -> Result<Vec<Namespace>, HttpError> {
        let named = |id: &str| Namespace {
            id: id.to_owned(),
            name: id.to_owned(),
            description: String::new(),
            configs: 0,
        };
        let side = self.source;
        let (mut found, selected) = (side.list_namespaces()?, &self.options.namespaces);
        // Clients may use a namespace that was never created.
        let mut used = side.service_namespaces()?;
        used.extend(side.config_namespaces()?);
        used.extend(self.options.beta_only.iter().map(|name| name.namespace.clone()));
        used.retain(|id| !found.iter().any(|it| it.id == *id));
        found.extend(used.iter().map(|id| named(id)));
        for id in selected {
            if found.iter().any(|it| it.id == *id) {
                continue;
            }
            if side.config_page(id, 1, 1)?.1 == 0 && side.list_services(id)?.is_empty() {
                let available: Vec<_> = found.iter().map(|it| &*it.id).collect();
                let text =
                    format!("namespace {id} does not exist; available: {}", available.join(", "));
                return Err(HttpError::permanent(text));
            }
            found.push(named(id));
        }
        found.retain(|it| selected.is_empty() || selected.contains(&it.id));
        Ok(found)
    }

    fn fail_if_stopped(&self) -> Result<(), HttpError> {
        if (self.is_stopped)() { Err(HttpError::no_response(STOPPED)) } else { Ok(()) }
    }

    fn copier<'c>(&'c self, excluded: &'c BTreeSet<Item>, ai: &'c AiResources) -> ConfigCopier<'c> {
        ConfigCopier {
            excluded,
            ai,
            source: self.source,
            target: self.target,
            policy: self.options.policy,
            jobs: self.options.jobs,
            history: self.options.history,
            beta_only: &self.options.beta_only,
            state: self.state,
            is_stopped: self.is_stopped,
        }
    }

    /// Executes the plan and verifies it. Returns the report and whether the import is complete.
    ///
    /// # Errors
    /// Fails if a server is unreachable. Running the import again resumes it.
    pub fn run(&self, plan: &ImportPlan) -> Result<(String, bool), HttpError> {
        self.save_imported_items(&plan.imported)?;
        let mut rejected = Vec::new();
        let mut isolate = |id: &str, result: Result<Vec<String>, HttpError>| {
            match result {
                Ok(more) => rejected.extend(more),
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => rejected.push(format!("namespace {id}: {error}")),
            }
            Ok(())
        };
        for namespace in &plan.new_namespaces {
            isolate(&namespace.id, self.target.create_namespace(namespace).map(|()| Vec::new()))?;
        }
        if let Some(accounts) = &plan.accounts {
            // Create users first, because a user cannot own AI resources that were created earlier.
            isolate("", Ok(self.copy_accounts(accounts)?))?;
        }
        let ImportPlan { configs, .. } = plan;
        let total = configs.equal + configs.missing + configs.differing;
        let mut progress = Progress::new(self.clock, "configs", total);
        let mut copied = CopyStats::default();
        for (id, ai) in &plan.ai {
            let copier = self.copier(&plan.excluded, ai);
            isolate(id, ai.copy(&copier, &mut copied))?;
            isolate(id, copier.copy(id, &mut progress, &mut copied).map(|()| Vec::new()))?;
        }
        let mut text = format!("{}\n", progress.summary_line());
        let ImportOptions { policy, jobs, .. } = *self.options;
        let writer = Some(WriteOptions { policy, state: self.state, excluded: &plan.excluded });
        for (id, ai) in &plan.ai {
            self.fail_if_stopped()?;
            let copied =
                copy_services::sync_namespace(self.source, self.target, id, ai, jobs, writer);
            isolate(id, copied.map(|(_, rejected)| rejected))?;
        }
        if policy == ConflictPolicy::Overwrite {
            self.fail_if_stopped()?;
            rejected.extend(removed::delete(self.target, &plan.removed_on_source, self.state)?);
        }
        let _ =
            writeln!(text, "copied: {} configs, {} beta releases", copied.configs, copied.betas);
        let rejections = copied.rejections + rejected.len() as u64;
        rejected.extend(copied.rejected);
        append_section(&mut text, &format!("rejected by the new server: {rejections}"), &rejected);
        let (is_complete, absent) = self.verify_import(plan, &mut text)?;
        self.save_copied_items(plan, &absent, rejections > 0)?;
        let count =
            plan.ai_missing.len() + plan.ai_conflicts().len() + plan.ai_scope_errors().len();
        if count > 0 {
            let _ = writeln!(text, "AI resources that were not imported: {count}; see the plan");
        }
        let is_complete = is_complete && count == 0;
        let is_kept = policy != ConflictPolicy::Overwrite && plan.has_conflicts();
        Ok((text, is_complete && rejections == 0 && !is_kept && !plan.has_failures()))
    }

    /// Compares both servers by md5 and appends the differences to `text`. Returns whether the
    /// target has everything, and the configs and instances that it lacks.
    fn verify_import(
        &self,
        plan: &ImportPlan,
        text: &mut String,
    ) -> Result<(bool, BTreeSet<Item>), HttpError> {
        let mut configs = copy_configs::ConfigDiff::default();
        let mut services = copy_services::ServiceDiff::default();
        let mut failures = Vec::new();
        for (id, ai) in &plan.ai {
            self.fail_if_stopped()?;
            let compared = self.compare_namespace(id, ai, false)?;
            configs.merge(compared.0);
            services.merge(compared.1);
            failures.extend(compared.2);
        }
        let _ = writeln!(
            text,
            "compared by md5: {} configs equal, {} differ, {} missing, {} only on the new server",
            configs.equal, configs.differing, configs.missing, configs.target_only
        );
        let _ = writeln!(
            text,
            "services with persistent instances or settings: {} equal, {} differ, {} missing",
            services.equal, services.differing, services.missing
        );
        let accounts = self.verify_accounts(plan, text)?;
        let examples = configs.examples.into_iter().chain(services.examples);
        let examples: Vec<_> = examples.chain(accounts.iter().cloned()).collect();
        append_section(text, "different:", &examples);
        append_section(text, "failed:", &failures);
        let mismatches =
            configs.differing + configs.missing + services.differing + services.missing;
        let absent = configs.absent.into_iter().chain(services.absent).collect();
        Ok((mismatches == 0 && accounts.is_empty() && failures.is_empty(), absent))
    }

    pub fn render_plan(&self, plan: &ImportPlan) -> String {
        let Server { http, product, version, .. } = self.source;
        let from = format!("{} ({product} {version})", http.base_url());
        let mut text = format!("from {from} to {}\n", self.target.http.base_url());
        let new: Vec<_> = plan.new_namespaces.iter().map(|one| &*one.id).collect();
        let ImportPlan { configs, services, accounts, .. } = plan;
        let _ =
            writeln!(text, "namespaces: {}, new: {}", plan.namespaces.len(), summarize_names(&new));
        let _ = writeln!(
            text,
            "configs: {} new, {} equal, {} differ, {} only on the new server",
            configs.missing, configs.equal, configs.differing, configs.target_only
        );
        let _ = writeln!(
            text,
            "services with persistent instances or settings: {} new, {} equal, {} differ; {} \
             instances",
            services.missing, services.equal, services.differing, services.instances
        );
        text.push_str(&accounts::plan_line(accounts.as_ref().unwrap_or(&AccountDiff::default())));
        let _ = writeln!(
            text,
            "ephemeral instances: {}; their clients re-register them, or `nacre bridge` mirrors \
             them",
            services.ephemeral
        );
        let examples = configs.examples.iter().chain(&services.examples).cloned();
        let passwords = accounts.iter().flat_map(AccountDiff::differing_passwords);
        let examples: Vec<_> = examples.chain(passwords).collect();
        append_section(&mut text, "different on the new server:", &examples);
        append_section(&mut text, "diffs:", &plan.diffs);
        let removed: Vec<_> = plan.removed_on_source.iter().map(ToString::to_string).collect();
        append_section(&mut text, "removed on the old server since an earlier import:", &removed);
        let deleted: Vec<_> = plan.deleted_on_target.iter().map(ToString::to_string).collect();
        append_section(&mut text, "deleted on the new server since an earlier import:", &deleted);
        append_section(&mut text, "failed:", &plan.failures);
        append_section(&mut text, "the new server will reject:", &plan.rejections);
        append_section(&mut text, "cannot be imported:", &plan.unsupported);
        append_section(&mut text, "unknown, and not imported if there are any:", &plan.unlisted);
        // Do not truncate this list, because the operator must publish each resource manually.
        if !plan.ai_missing.is_empty() {
            text.push_str(
                "AI resources that cannot be imported; publish them on the new server:\n",
            );
            let _ = writeln!(text, "  {}", plan.ai_missing.join("\n  "));
        }
        let conflicts = plan.ai_conflicts();
        if !conflicts.is_empty() {
            text.push_str(
                "AI resources that differ and are left unchanged; to import one, delete it on the \
                 new server and run the import again:\n",
            );
            let _ = writeln!(text, "  {}", conflicts.join("\n  "));
        }
        append_section(
            &mut text,
            "AI resources that would lose their scope:",
            &plan.ai_scope_errors(),
        );
        append_section(&mut text, "warning:", &plan.warnings);
        text
    }
}

fn summarize_names(names: &[&str]) -> String {
    match names {
        [] => "none".to_owned(),
        names if names.len() <= LISTED_MAX => names.join(", "),
        names => {
            format!("{} and {} more", names[..LISTED_MAX].join(", "), names.len() - LISTED_MAX)
        }
    }
}

fn append_section(text: &mut String, title: &str, lines: &[String]) {
    if lines.is_empty() {
        return;
    }
    let _ = writeln!(text, "{title}");
    for line in lines.iter().take(LISTED_MAX) {
        text.push_str(&crate::diff::indent(line, 2));
    }
    if lines.len() > LISTED_MAX {
        let _ = writeln!(text, "  and {} more", lines.len() - LISTED_MAX);
    }
}
