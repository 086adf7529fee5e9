//! `nacre migrate check`: reads both clusters, and says whether each step of a migration is safe.
//!
//! It writes to neither server nor to the state directory. Evidence that cannot be read makes an
//! answer unknown, never yes.

mod clients;
mod compatibility;
mod members;
mod ports;
mod report;
mod stop;
mod switch;

use super::copy_configs::ConflictPolicy;
use super::http::HttpError;
use super::import::{Import, ImportOptions, ImportPlan};
use super::parallel;
use super::passwords::PasswordHashes;
use super::services::Service;
use super::side::Server;
use super::state::StateDirectory;
use members::Members;
use nacre_runtime::clock::Epoch;
use report::{Finding, Status};
pub use report::{Question, Report};
use serde_json::Value;
use std::collections::BTreeSet;

/// Everything that was read once for all questions. Arrays have the old server first.
struct Evidence<'a> {
    sides: [&'a Server; 2],
    /// The servers' descriptions of themselves.
    states: [Value; 2],
    plan: ImportPlan,
    services: [Vec<Service>; 2],
    /// The members of the old cluster.
    members: Members,
    directory: &'a StateDirectory,
    jobs: usize,
}

/// Answers `questions`. `directory` is the state directory of the import and the bridge, and need
/// not exist. `jobs` limits concurrent requests.
///
/// # Errors
/// Fails if a server is unreachable or rejects the user, if both are the same cluster, or if
/// neither is nacre.
pub fn run(
    old: Server,
    new: &Server,
    directory: &StateDirectory,
    questions: &[Question],
    jobs: usize,
) -> Result<Report, HttpError> {
    if !old.is_nacre() && !new.is_nacre() {
        let address = new.http.base_url();
        let text = format!("{address} is not nacre; the new server's address is set with --to");
        return Err(HttpError::permanent(text));
    }

    let old = &old;
    let plan = compare(old, new, directory, jobs)?;

    let mut namespaces: BTreeSet<_> = plan.namespaces.iter().map(|it| it.id.clone()).collect();
    let old_services = read_services(old, &namespaces, jobs)?;
    namespaces.extend(new.service_namespaces()?);
    let evidence = Evidence {
        sides: [old, new],
        states: [old.state()?, new.state()?],
        services: [old_services, read_services(new, &namespaces, jobs)?],
        members: Members::read(old, jobs),
        plan,
        directory,
        jobs,
    };

    let sections = questions.iter().map(|question| match question {
        Question::Move => compatibility::assess(&evidence),
        Question::Switch => switch::assess(&evidence),
        Question::Stop => stop::assess(&evidence),
    });
    Ok(Report::new([old, new], sections.collect::<Result<_, _>>()?))
}

/// Returns the plan of an import that would make the new server equal to the old one.
fn compare(
    source: &Server,
    target: &Server,
    directory: &StateDirectory,
    jobs: usize,
) -> Result<ImportPlan, HttpError> {
    let options = ImportOptions {
        policy: ConflictPolicy::Overwrite,
        dry_run: true,
        namespaces: Vec::new(),
        jobs,
        history: 0,
        beta_only: Vec::new(),
        deletions_max: 0,
    };
    let import = Import {
        source,
        target,
        options: &options,
        hashes: &PasswordHashes::default(),
        state: Some(directory),
        is_stopped: &|| false,
        clock: Epoch::now(),
    };
    import.plan()
}

fn read_services(
    side: &Server,
    namespaces: &BTreeSet<String>,
    jobs: usize,
) -> Result<Vec<Service>, HttpError> {
    let mut services = Vec::new();
    for namespace in namespaces {
        let names = side.list_services(namespace)?;
        for service in parallel::map(&names, jobs, |name| side.get_service(name)) {
            services.extend(service?);
        }
    }
    Ok(services)
}

impl Evidence<'_> {
    /// Reports what could not be read, because that may hide anything.
    fn unreadable(&self) -> Option<Finding> {
        let text = "some data could not be read";
        Finding::listing("data", Status::Missing, text, self.plan.failures.clone())
    }

    /// Compares the stored data. Shows the diffs of configs if `with_diffs`.
    fn data(&self, with_diffs: bool) -> Finding {
        let (is_equal, counts) = self.plan.data_summary();
        if is_equal {
            return Finding::new("data", Status::Ok, counts);
        }

        let mut items = if with_diffs { self.plan.diffs.clone() } else { Vec::new() };
        items.extend(self.plan.data_differences());
        let text = format!("{counts}. Run `nacre import`, or resolve the bridge's conflicts");
        Finding { items, ..Finding::new("data", Status::Blocker, text) }
    }
}
