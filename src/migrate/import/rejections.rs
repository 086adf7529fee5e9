//! Asks the target which namespaces and configs it will reject, so that the plan can say so.

use super::{Import, ImportPlan};
use crate::configs::{Name, PAGE_ROWS};
use crate::copy_configs::ConflictPolicy;
use crate::http::HttpError;
use crate::item::Item;
use crate::parallel;
use nacre_admin::namespace::validate_namespace;
use nacre_messages::requests::ApplyBatch;
use nacre_remote::Error;
use nacre_remote::client::CONFLICT_CODES;
use nacre_remote::plan::Write;
use nacre_remote::plan::batches::DryRun;
use nacre_remote::request::Encoded;

impl Import<'_> {
    /// Nacos has no dry run, so its rejections show only in the import.
    pub fn plan_rejections(&self, plan: &mut ImportPlan) -> Result<(), HttpError> {
        for namespace in &plan.new_namespaces {
            let id = &namespace.id;
            if let Err(error) = validate_namespace(id, &namespace.name, &namespace.description) {
                plan.rejections.push(format!("{}: {}", Item::Namespace(id.clone()), error.text));
            }
        }

        for (id, ai) in plan.ai.iter().filter(|_| self.target.is_nacre()) {
            let absent = plan.absent.iter().chain(&plan.configs.absent);
            let absent =
                absent.filter(|it| !plan.excluded.contains(it)).filter_map(|it| match it {
                    Item::Config(name) => Some((name, false)),
                    _ => None,
                });
            let overwrites = self.options.policy == ConflictPolicy::Overwrite;
            let differing = plan.configs.differing_names.iter().filter(|_| overwrites);

            let mut names = Vec::from_iter(absent.chain(differing.map(|name| (name, true))));
            names.retain(|(name, _)| name.namespace == *id && !ai.is_resource_config(name));
            plan.rejections.extend(self.find_rejections(id, &names)?);
        }
        Ok(())
    }

    /// Each name comes with whether the target has that config.
    fn find_rejections(&self, id: &str, names: &[(&Name, bool)]) -> Result<Vec<String>, HttpError> {
        let send = |request: &ApplyBatch, body| {
            let request = Encoded::for_admin_api_with_body(request, body);
            request.send_to(&self.target.http).map(drop).map_err(|error| match error {
                _ if error.is_retryable() => Error::Unavailable(error.to_string()),
                _ if CONFLICT_CODES.contains(&error.code) => Error::Conflict(error.text),
                _ => Error::Request(error.text),
            })
        };

        let (mut dry_run, mut lines) = (DryRun::new(id, &send), Vec::new());
        for page in names.chunks(PAGE_ROWS) {
            let writes = parallel::map(page, self.options.jobs, |it| self.to_write(it.0, it.1));
            let writes: Vec<_> =
                writes.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
            let found = dry_run.find_rejections(&writes);

            // An interrupted import has left a version, which the next one replaces.
            for (key, error) in found.map_err(|it| HttpError::no_response(it.to_string()))? {
                if !matches!(error, Error::Conflict(_)) {
                    lines.push(format!("config {id} {} {}: {error}", key.group, key.data_id));
                }
            }
        }
        Ok(lines)
    }

    /// `None` if the config cannot be read, which the import itself reports.
    fn to_write(&self, name: &Name, exists: bool) -> Result<Option<Write>, HttpError> {
        let config = match self.source.config(name) {
            Err(error) if error.is_retryable() => return Err(error),
            result => result.ok().flatten(),
        };
        let existing = if exists { self.target.config(name)? } else { None };

        let base = existing.and_then(|it| it.server_md5).map(|md5| md5.to_hex());
        Ok(config.map(|it| it.into_incoming(true).to_unchecked_write(&name.key(), base)))
    }
}
