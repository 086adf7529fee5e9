//! `nacre import` of a dump, an archive, a directory or a backup, which its caller has read.

mod policies;
mod report;

use crate::args::{OnConflict, WriteModeArgs};
use crate::client::Session;
use crate::config::api::Key;
use crate::error::{EXIT_NEGATIVE, Error, SUCCESS};
use crate::namespace;
use crate::plan::{self, NamespaceDetails, Origin, Plan, Route};
use crate::transfer::{self, Action, Incoming};
use nacre_messages::policies::Policy;
use report::Report;
use std::collections::BTreeMap;

const NO_CONFIGS: &str = "found no config; a zip file must have them as GROUP/DATA_ID, so unpack \
                          any other, and import its dump or its directory";

const CONFLICT_REMEDY: &str = "--conflict skip keeps what the new server has, --conflict overwrite \
                               replaces it";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceKind {
    /// A dump or an archive. What the server rejects is left out.
    Migration,
    /// A person's files. They are imported whole, or not at all.
    Directory,
    /// The server must accept all configs that can be imported.
    Backup,
}

#[derive(Debug, Default)]
pub struct SourceNamespace {
    /// `None` if only the user has named the namespace. It must then exist.
    pub details: Option<NamespaceDetails>,
    pub configs: BTreeMap<Key, Incoming>,
    pub policies: Vec<Policy>,
}

#[derive(Debug)]
pub struct Source {
    pub kind: SourceKind,
    pub namespaces: BTreeMap<String, SourceNamespace>,
    /// What is left out by design, each with the reason.
    pub skipped: Vec<String>,
    /// The configs that cannot be read or imported, which make the import incomplete.
    pub failures: Vec<String>,
    /// The configs whose content differs from the checksum that the source has for it.
    pub mismatches: Vec<String>,
}

pub struct Import<'a> {
    pub mode: &'a WriteModeArgs,
    pub on_conflict: OnConflict,
    pub origin: Origin,
    /// For the history, without `-m`.
    pub comment: &'a str,
}

impl Import<'_> {
    /// Prints the plan and its outcome, and returns the exit code.
    pub fn run(&self, session: &mut Session, mut source: Source) -> Result<u8, Error> {
        let mut plan = Plan::new(session, self.mode, Route::Batch)?;
        let mut namespaces = std::mem::take(&mut source.namespaces);
        let is_empty = namespaces.values().all(|it| it.configs.is_empty());
        if is_empty && source.kind != SourceKind::Backup {
            source.failures.push(NO_CONFIGS.to_owned());
        }

        let mut report = Report::new(session, source, self.mode.dry_run);
        for (id, namespace) in &mut namespaces {
            session.namespace.clone_from(id);
            self.add_namespace(session, namespace, &mut plan, &mut report)
                .map_err(|error| namespace::add_namespace_hint(session, error))?;
        }
        if report.source.kind == SourceKind::Migration {
            report.rejections = plan.leave_out_rejected(session)?;
        }
        report.print_plan(session)?;

        let result = match self.obstacle(&report) {
            Some(reason) => Err(Error::Unmet(format!("nothing was written: {reason}"))),
            None => plan.execute(session).and_then(|()| {
                let mut written = namespaces.iter().filter(|_| !self.mode.dry_run);
                written.try_for_each(|(id, it)| policies::set_all(session, id, &it.policies))
            }),
        };

        let is_kept = report.has_conflicts() && self.on_conflict != OnConflict::Overwrite;
        let exit = match &result {
            Ok(()) if is_kept || report.has_omissions() => EXIT_NEGATIVE,
            Ok(()) => SUCCESS,
            Err(Error::Request(_) | Error::Denied(_) | Error::Conflict(_))
                if plan.changes.is_empty() =>
            {
                EXIT_NEGATIVE
            }
            Err(error) => error.exit_code(),
        };
        report.print_outcome(session, &plan, result.as_ref().err(), exit == SUCCESS)?;
        match result {
            Err(error @ (Error::Input(_) | Error::Unavailable(_))) => Err(error),
            _ => Ok(exit),
        }
    }

    /// Leaves only the policies that are to be written in `source`.
    fn add_namespace(
        &self,
        session: &Session,
        source: &mut SourceNamespace,
        plan: &mut Plan<'_>,
        report: &mut Report,
    ) -> Result<(), Error> {
        let id = &session.namespace;
        let creation = match (source.details.take(), source.configs.keys().next()) {
            (Some(details), _) => (!session.namespace_exists()?).then_some(details),
            (None, first) => {
                namespace::check_session_namespace(session)?;
                first.map_or(Ok(()), |key| plan::require_namespace(session, &key.group))?;
                None
            }
        };

        let configs = std::mem::take(&mut source.configs);
        let comparison = transfer::compare(session, configs, self.on_conflict, self.origin)?;
        report.add_namespace(id, creation.is_some(), &comparison);
        plan.add(id, comparison.writes, Some(self.comment));
        if let Some(details) = creation {
            plan.create_namespace(details);
        }

        let policies = std::mem::take(&mut source.policies);
        for (policy, action) in policies::compare(session, policies, self.on_conflict)? {
            let is_write = matches!(action, Action::Create | Action::Update);
            // It would take effect before the drafts, and could spare them their approvals.
            if is_write && plan.route() == Route::Change {
                let remedy =
                    "once the configs are published, import again without --propose and --rollout";
                report.source.failures.push(format!("policy {}: {remedy}", policy.name));
                continue;
            }
            report.policies.push((policy.name.clone(), action));
            source.policies.extend(is_write.then_some(policy));
        }
        if source.policies.is_empty() { Ok(()) } else { policies::require_administrator(session) }
    }

    fn obstacle(&self, report: &Report) -> Option<&'static str> {
        if report.source.kind == SourceKind::Directory && !report.source.failures.is_empty() {
            return Some("a directory is imported whole, so correct or remove what has failed");
        }
        (self.on_conflict == OnConflict::Abort && report.has_conflicts()).then_some(CONFLICT_REMEDY)
    }
}
