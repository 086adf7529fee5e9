//! Configs in a directory: `nacre config pull`, `diff` and `apply`.

mod directory;
mod names;
mod plan;
mod report;
mod state;
mod workspace;

use crate::args::{Apply, Diff, Pull};
use crate::client::{JOBS, Session};
use crate::config::content::{self, FormatCheck, Validator};
use crate::config::delivery::{self, Expected, Pollers};
use crate::config::{api, new_metadata};
use crate::error::{Error, NEGATIVE, SUCCESS};
use crate::output::note;
use crate::parallel;
use directory::Directory;
use plan::Action;
use report::Report;
use serde_json::json;
use similar::TextDiff;
use std::path::Path;
use std::time::Duration;
use workspace::{Item, Workspace};

/// Contents that are downloaded before they are processed.
const BATCH: usize = 32;

/// After this time, the diff of one config is correct but no longer minimal.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

pub fn pull(session: &Session, pull: &Pull) -> Result<(), Error> {
    let path = &pull.scope.directory;
    let decide = |versions: &_| plan::pull(versions, pull.prune, pull.force);
    let mut workspace = Workspace::load(session, &pull.scope, Directory::open(path)?, decide)?;
    if !pull.force {
        workspace.check_target("use --force")?;
    }
    names::check(workspace.items.iter().map(|item| &item.key))?;
    let remedy = "Commit or copy your edits, then use --force and merge them.";
    let mut report = Report::start(session.output, &workspace.items, pull.dry_run, remedy)?;
    if pull.dry_run {
        workspace.items.iter().filter(|it| it.action.is_write()).for_each(|item| report.add(item));
        return report.finish(Ok(()), &[]);
    }
    let directory = match workspace.directory.take() {
        Some(directory) => directory,
        None => {
            std::fs::create_dir_all(path).map_err(|error| Error::file(path, error))?;
            let directory = existing(path)?;
            directory.lock()?;
            directory
        }
    };
    workspace.items.iter_mut().for_each(|item| item.versions.record.diffed = None);
    let result = download(session, &mut workspace.items, |item, content| {
        directory.replace(&item.key, item.content.as_deref(), content)?;
        item.set_synchronized(item.versions.server.clone());
        report.add(item);
        Ok(())
    });
    workspace.directory = Some(directory);
    let saved = workspace.save();
    report.finish(result.and(saved), &[])
}

pub fn diff(session: &Session, diff: &Diff, check_format: FormatCheck) -> Result<u8, Error> {
    let mut workspace = prepare(session, diff, true, check_format)?;
    workspace.items.iter_mut().for_each(|item| item.versions.record.diffed = None);
    let (mut changes, mut text) = (Vec::new(), String::new());
    download(session, &mut workspace.items, |item, old| {
        let (versions, new) = (&mut item.versions, item.content.as_deref());
        let overwrites = versions.record.base.is_some() && versions.record.base != versions.server;
        if overwrites {
            note(&format!(
                "warning: {} has changed on the server; apply overwrites that",
                item.key
            ));
        }
        versions.record.diffed = Some(versions.server.clone().unwrap_or_default());
        let label = |side, content: Option<&str>| match content {
            Some(_) => format!("{side}/{}", names::path(&item.key)),
            None => "/dev/null".to_owned(),
        };
        let unified = TextDiff::configure()
            .timeout(DIFF_TIMEOUT)
            .diff_lines(old.unwrap_or_default(), new.unwrap_or_default())
            .unified_diff()
            .header(&label("server", old), &label("local", new))
            .to_string();
        text += &unified;
        let mut change = report::entry(item);
        (change["diff"], change["changedOnServer"]) = (unified.into(), overwrites.into());
        changes.push(change);
        Ok(())
    })?;
    let kept = workspace.items.iter().filter(|it| matches!(it.action, Action::Keep(_))).count();
    if kept > 0 {
        note(&format!("configs without a file: {kept}; --prune includes their deletion"));
    }
    // Only a diff that was printed allows `apply` to overwrite.
    session.output.print(&json!({ "changes": changes }), || text)?;
    workspace.save()?;
    Ok(if changes.is_empty() { SUCCESS } else { NEGATIVE })
}

pub fn apply(session: &Session, apply: &Apply, check_format: FormatCheck) -> Result<(), Error> {
    let mode = &apply.mode;
    let mut workspace = prepare(session, &apply.changes, apply.force, check_format)?;
    if !apply.force {
        workspace.check_target("run config diff first")?;
    }
    check_deletions(&workspace.items, apply.max_deletions)?;
    let remedy =
        "Run config pull to fetch these changes, or config diff to review and overwrite them.";
    let mut report = Report::start(session.output, &workspace.items, mode.dry_run, remedy)?;
    if apply.comment.is_some() {
        note_unused_comment(&workspace.items);
    }
    if !mode.dry_run {
        // Fails before the first publish if the directory is read-only.
        workspace.save()?;
    }
    let mut items: Vec<_> =
        workspace.items.iter_mut().filter(|it| !matches!(it.action, Action::Keep(_))).collect();
    // A renamed config exists under its new name before the old one is deleted.
    items.sort_by_key(|item| item.action == Action::Delete);
    if mode.dry_run {
        items.iter().filter(|item| item.action.is_write()).for_each(|item| report.add(item));
        return report.finish(Ok(()), &[]);
    }
    let mut expected = Vec::new();
    let result = items.into_iter().try_for_each(|item| {
        let mut pollers = Pollers::default();
        if item.action.is_write() {
            if mode.wait {
                pollers = Pollers::read(session, &item.key, item.versions.server.as_deref())?;
            }
            upload(session, item, apply.comment.as_deref())?;
            item.set_synchronized(item.versions.file.clone());
            report.add(item);
        }
        // Includes unchanged configs, which an interrupted run may have published.
        let md5 = item.versions.file.clone().unwrap_or_default();
        expected.push(Expected { key: item.key.clone(), md5, pollers });
        Ok(())
    });
    let saved = workspace.save();
    let result = result.and(saved);
    let pending = match mode.wait && result.is_ok() {
        true => delivery::wait(session, expected, mode.wait_timeout),
        false => Vec::new(),
    };
    report.finish(result.and(delivery::result(&pending)), &pending)
}

fn note_unused_comment(items: &[Item]) {
    if items.iter().any(|item| item.action == Action::Delete) {
        note("the comment is stored only with publishes, not with deletions");
    } else if !items.iter().any(|item| item.action.is_write()) {
        note("nothing has changed, so the comment is not stored");
    }
}

fn existing(path: &Path) -> Result<Directory, Error> {
    Directory::open(path)?.ok_or_else(|| Error::file(path, "the directory does not exist"))
}

/// Plans an apply and validates the files that it would publish.
fn prepare(
    session: &Session,
    options: &Diff,
    force: bool,
    check_format: FormatCheck,
) -> Result<Workspace, Error> {
    let path = &options.scope.directory;
    let decide = |versions: &_| plan::apply(versions, options.prune, force);
    let workspace = Workspace::load(session, &options.scope, Some(existing(path)?), decide)?;
    if workspace.items.iter().all(|item| item.content.is_none()) {
        return Err(Error::file(path, "no config files found; the layout is GROUP/DATA_ID"));
    }
    let remaining = workspace.items.iter().filter(|item| item.content.is_some() || !options.prune);
    names::check(remaining.map(|item| &item.key))?;
    let mut validator = Validator::new(check_format, options.no_validate);
    for item in workspace.items.iter().filter(|item| item.action != Action::Unchanged) {
        let Some(content) = &item.content else { continue };
        let by_extension = content::type_by_extension(&item.key.data_id);
        let config_type = item.config_type.as_deref().unwrap_or(by_extension);
        validator.check(&item.key, item.config_type.is_none(), config_type, content);
    }
    validator.finish()?;
    Ok(workspace)
}

/// Protects a namespace from a wrong or incomplete directory, also with `--force`.
fn check_deletions(items: &[Item], max_deletions: Option<usize>) -> Result<(), Error> {
    let total = items.iter().filter(|item| item.versions.server.is_some()).count();
    let deletions = items.iter().filter(|item| item.action == Action::Delete).count();
    let limit = max_deletions.unwrap_or(total / 2);
    if deletions <= limit {
        return Ok(());
    }
    Err(Error::Input(format!(
        "--prune would delete {deletions} of {total} configs, and the limit is {limit}; check the \
         directory, or use --max-deletions {deletions}"
    )))
}

/// Calls `visit` with the server's content of each item that has a write planned.
fn download(
    session: &Session,
    items: &mut [Item],
    mut visit: impl FnMut(&mut Item, Option<&str>) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut items: Vec<_> = items.iter_mut().filter(|item| item.action.is_write()).collect();
    for batch in items.chunks_mut(BATCH) {
        let configs = parallel::each(batch, JOBS, |item| read_planned(session, item));
        for (item, config) in batch.iter_mut().zip(configs) {
            visit(item, config?.as_ref().map(|config| &*config.content))?;
        }
    }
    Ok(())
}

/// Reads the version of a config that the plan is based on.
fn read_planned(session: &Session, item: &Item) -> Result<Option<api::Config>, Error> {
    let config = api::read(session, &item.key)?;
    match config.as_ref().map(|config| &config.md5) == item.versions.server.as_ref() {
        true => Ok(config),
        false => Err(api::changed_concurrently(&item.key)),
    }
}

fn upload(session: &Session, item: &Item, comment: Option<&str>) -> Result<(), Error> {
    // Provides the metadata. It is also the only check before a deletion, which has no
    // compare-and-set.
    let current = read_planned(session, item)?;
    current.iter().for_each(api::Config::warn_about_grays);
    let Some(content) = &item.content else { return api::delete(session, &item.key) };
    let metadata = current.map_or_else(|| new_metadata(&item.key), |config| config.metadata);
    api::publish(session, &item.key, content, &metadata, item.versions.server.as_deref(), comment)
}
