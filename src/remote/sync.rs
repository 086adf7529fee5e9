//! Synchronizes configs with a directory: `nacre config pull`, `diff` and `apply`.

mod baselines;
mod directory;
mod failed;
mod names;
mod order;
mod pending;
mod plan;
mod proposal;
mod report;
mod revision;
mod source;
mod state;
mod upload;
mod workspace;

use crate::args::{ApplyArgs, DiffArgs, DirectoryScope, PullArgs};
use crate::client::{JOBS, Session};
use crate::config::api;
use crate::config::content::{self, ContentValidator, FormatCheck};
use crate::config::delivery::ExpectedVersion;
use crate::error::{EXIT_NEGATIVE, Error, SUCCESS, format_list};
use crate::output::{note, note_lines};
use crate::plan::{PROPOSAL_HINT, Plan};
use crate::{key_text, links, parallel, pasted};
use baselines::NO_BASELINES;
use directory::ConfigDirectory;
use nacre_terminal::colour::mark_diff;
use order::OutdatedReason;
use pending::OpenChanges;
use plan::{Action, ConfigVersions, Owner};
use report::SyncReport;
use serde_json::json;
use std::path::Path;
use workspace::{Item, Workspace};

/// Maximum number of configs downloaded before they are processed.
const DOWNLOADS_MAX: usize = 32;

pub fn pull(session: &Session, pull: &PullArgs) -> Result<(), Error> {
    let path = &pull.scope.directory;
    let decide = |versions: &_| plan::decide_pull(versions, pull.prune, pull.force);
    let mut workspace =
        Workspace::load(session, &pull.scope, ConfigDirectory::open(path)?, decide)?;
    if let Some(group) = pull.scope.group.as_ref().filter(|_| workspace.items.is_empty()) {
        return Err(Error::Input(format!("group {group} has no configs")));
    }
    if !pull.force {
        workspace.check_sync_target("use --force")?;
    }
    names::check_file_names(workspace.items.iter().map(|item| &item.key))?;

    // The failed change keeps this content, so it is no local edit that could be lost.
    failed::mark_repeats(session, &mut workspace, false)?;
    for item in workspace.items.iter_mut().filter(|it| is_restored_by_pull(it)) {
        item.action = Action::Update;
    }

    let remedy = "Commit or copy your edits, then use --force and merge them.";
    let mut report = SyncReport::start(session.output, &workspace.items, pull.dry_run, remedy)?;
    if pull.dry_run {
        report.add_writes(&workspace.items);
        return report.summarize(Ok(()), &[]);
    }
    let directory = match workspace.directory.take() {
        Some(directory) => directory,
        None => {
            std::fs::create_dir_all(path).map_err(|error| Error::for_file(path, error))?;
            let directory = open_existing_directory(path)?;
            directory.lock()?;
            if workspace.source.is_empty() {
                workspace.source = source::source_name(path)?;
            }
            directory
        }
    };
    workspace.items.iter_mut().for_each(|item| item.versions.record.diffed = None);
    // Only the first pull records baselines (last-synced MD5s) on the server. Those of a later pull
    // would let another checkout revert or prune files that are not committed yet. `is_first`
    // considers all groups, regardless of `--group`.
    let is_first = !workspace.sources.contains(&workspace.source)
        && directory.scan(None).is_ok_and(|files| files.is_empty());
    let mut items: Vec<_> = workspace.items.iter_mut().filter(|it| it.action.is_write()).collect();
    let result = download_configs(session, &mut items, |item, config| {
        let content = config.map(|config| &*config.content);
        directory.replace_config(&item.key, item.content.as_deref(), content)?;
        item.set_synchronized(item.versions.server.clone());
        item.versions.record.pulled = !is_first && item.versions.has_baselines;
        report.add(item);
        Ok(())
    });
    workspace.directory = Some(directory);
    let result = result.and(workspace.save());
    if is_first && result.is_ok() {
        let unowned = workspace.items.iter().filter(|item| item.versions.owner == Owner::None);
        upload::record_baselines(
            session,
            &workspace,
            &unowned.map(|it| (it, false)).collect::<Vec<_>>(),
        );
    }
    report.summarize(result, &[])
}

pub fn diff(
    session: &Session,
    diff: &DiffArgs,
    show_secrets: bool,
    check_format: FormatCheck,
) -> Result<u8, Error> {
    let mut workspace = plan_apply(session, diff, PlanMode::Diff)?;
    preview_checks(session, &workspace, (!diff.no_validate).then_some(check_format))?;
    workspace.items.iter_mut().for_each(|item| item.versions.record.diffed = None);
    let (mut changes, mut text) = (Vec::new(), String::new());
    let differs = |item: &&mut Item| item.action.is_write() || item.action.is_conflict();
    let mut items: Vec<_> = workspace.items.iter_mut().filter(differs).collect();
    let created = items.iter().filter(|it| it.versions.server.is_none()).map(|it| &it.key);
    let linked = links::overridden_contents(session, &created.collect::<Vec<_>>())?;

    download_configs(session, &mut items, |item, config| {
        let old = config.map(|it| &it.content).or(linked.get(&item.key)).map(String::as_str);
        let new = item.content.as_deref();
        let origin = if config.is_some() { "server" } else { "linked" };
        let versions = &mut item.versions;
        let has_changed = versions.has_changed_on_server();
        if has_changed && item.action.is_write() {
            note(&format!(
                "warning: {} has changed on the server; apply overwrites that",
                item.key
            ));
        }
        versions.record.diffed = Some(versions.server.clone().unwrap_or_default());
        let label = |side, content: Option<&str>| match content {
            Some(_) => format!("{side}/{}", names::path_of(&item.key)),
            None => "/dev/null".to_owned(),
        };
        let texts = [old, new].map(Option::unwrap_or_default);
        let contents =
            key_text::to_contents(item.config_type.as_deref().unwrap_or_default(), texts);
        let mut unified = key_text::reviewed_hunks(&item.key.data_id, &contents, show_secrets);
        // The heading stays if the masks hide all differences.
        if texts[0] != texts[1] {
            unified = format!("--- {}\n+++ {}\n{unified}", label(origin, old), label("local", new));
        }
        text += &mark_diff(&unified);
        let mut change = report::change_json(item);
        (change["diff"], change["changedOnServer"]) = (unified.into(), has_changed.into());
        changes.push(change);
        Ok(())
    })?;
    let kept =
        workspace.items.iter().filter(|it| it.action == Action::Keep(plan::REASON_NO_FILE)).count();
    if kept > 0 {
        note(&format!("configs without a file: {kept}; --prune includes their deletion"));
    }
    let conflicts = workspace.items.iter().filter(|item| item.action.is_conflict());
    let conflicts: Vec<_> = conflicts.map(report::describe_conflict).collect();
    if !conflicts.is_empty() {
        let conflicts = format_list("warning: apply will fail with conflicts", &conflicts);
        note_lines(&format!("{conflicts}\n{}", conflict_hint(session, diff, &workspace)));
    }
    let superseded =
        OpenChanges::fetch(session, &workspace, diff.scope.group.as_deref())?.superseded;
    superseded.iter().for_each(|change| note(&format!("apply would cancel change {}", change.id)));
    let detects_drift = workspace.has_baselines;
    let json =
        json!({ "changes": changes, "source": workspace.source, "detectsDrift": detects_drift });
    // Record the diff only after printing it, because only then does it count as reviewed.
    session.output.print(&json, || text)?;
    workspace.save()?;
    Ok(if changes.is_empty() && superseded.is_empty() { SUCCESS } else { EXIT_NEGATIVE })
}

pub fn apply(
    session: &mut Session,
    apply: &ApplyArgs,
    check_format: FormatCheck,
) -> Result<(), Error> {
    let mode = &apply.mode;
    let mut workspace = plan_apply(
        session,
        &apply.changes,
        PlanMode::Apply { force: apply.force, is_staged: apply.mode.proposal.rollout.is_some() },
    )?;
    if !apply.force {
        workspace.check_sync_target("run config diff first")?;
    }
    check_deletion_limit(&workspace.items, apply.max_deletions)?;
    let mut remedy = conflict_hint(session, &apply.changes, &workspace);
    if apply.mode.proposal.is_proposal_requested() {
        remedy += "\nRepeat --propose or --rollout there; otherwise apply publishes directly.";
    }
    let mut report = SyncReport::start(session.output, &workspace.items, mode.dry_run, &remedy)?;
    let open = &OpenChanges::fetch(session, &workspace, apply.changes.scope.group.as_deref())?;
    open.check_may_cancel()?;

    let has_writes = workspace.items.iter().any(|item| item.action.is_write());
    let is_proposal = mode.proposal.is_proposal_requested() && has_writes;
    if is_proposal && !workspace.has_baselines {
        return Err(Error::Request(format!("changes are unavailable, because {NO_BASELINES}")));
    }
    if mode.comment.is_some() && !is_proposal {
        warn_if_comment_is_unused(&workspace.items);
    }

    let mut plan = upload::build_plan(session, &mut workspace, apply, open, check_format)?;
    let checked = plan.check(session);
    if mode.dry_run {
        open.superseded.iter().for_each(|it| note(&format!("apply would cancel change {}", it.id)));
        let result = match checked {
            // If only a policy denies the direct write, the files are checked as a proposal.
            Err(Error::Denied(text)) if text.ends_with(PROPOSAL_HINT) => {
                note("warning: a policy covers these configs, so apply them with --propose");
                plan.check_as_proposal(session)
            }
            result => result.and_then(|()| plan.apply(session)),
        };
        if result.is_ok() {
            report.add_writes(&workspace.items);
        }
        return report.summarize(result, &[]);
    }
    if is_proposal {
        checked?;
        return proposal::submit(
            session,
            &mut workspace,
            apply,
            open,
            plan.into_draft(),
            &mut report,
        );
    }

    let result =
        checked.and_then(|()| write(session, &mut workspace, apply, open, &mut plan, &mut report));
    report.summarize(result, &plan.pending)
}

/// Applies the plan directly, and records the result on the server and in the working copy.
fn write(
    session: &mut Session,
    workspace: &mut Workspace,
    apply: &ApplyArgs,
    open: &OpenChanges,
    plan: &mut Plan<'_>,
    report: &mut SyncReport,
) -> Result<(), Error> {
    // Save the state now, so that a read-only directory fails before the first publish.
    workspace.save()?;
    let result = plan.apply(session);

    let (mut written, mut unchanged) = (Vec::new(), Vec::new());
    for item in &mut workspace.items {
        if plan.written.contains(&(session.namespace.clone(), item.key.clone())) {
            item.set_synchronized(item.versions.file.clone());
            report.add(item);
            written.push(item.key.clone());
        } else if let Some(md5) = item.versions.file.clone() {
            unchanged.push(ExpectedVersion { key: item.key.clone(), md5 });
        }
    }
    plan.await_unchanged(unchanged);

    let result = result
        .and_then(|()| pending::cancel_changes(session, open.superseded_by_write(&written)))
        .and_then(|()| upload::confirm_unchanged(session, workspace))
        .and_then(|()| upload::log_no_op_apply(session, workspace));
    if result.is_ok() {
        workspace.record_applied_digest();
        upload::record_unchanged_baselines(session, workspace, apply.force);
    }
    result.and(workspace.save()).and_then(|()| plan.wait(session))
}

/// The checks of `apply` that need no write permission.
fn preview_checks(
    session: &Session,
    workspace: &Workspace,
    check_format: Option<FormatCheck>,
) -> Result<(), Error> {
    let mut validator = ContentValidator::default();
    for item in workspace.items.iter().filter(|item| item.action != Action::Unchanged) {
        let Some(content) = &item.content else { continue };
        let by_extension = content::type_by_extension(&item.key.data_id);
        let config_type = item.config_type.as_deref().unwrap_or(by_extension);
        validator.check(check_format, &item.key, item.config_type.is_none(), config_type, content);
    }
    validator.finish()?;

    let [created, deleted] = [Action::Create, Action::Delete].map(|action| {
        let items = workspace.items.iter().filter(|it| it.action == action);
        Vec::from_iter(items.map(|it| it.key.clone()))
    });
    links::note_writes(session, &created, &deleted);
    Ok(())
}

fn conflict_hint(session: &Session, options: &DiffArgs, workspace: &Workspace) -> String {
    let arguments = scope_arguments(&options.scope);
    let mut repeated =
        workspace.items.iter().filter(|it| it.action.is_conflict() && it.repeat.is_some());
    if let Some(failed) = repeated.clone().find_map(|it| it.repeat) {
        let undo = match repeated.any(is_restored_by_pull) {
            true => {
                let pull = session.command(&format!("config pull {arguments}"));
                format!("To undo the edit, run this and commit the files:\n  {pull}")
            }
            false => "Undo the edit in the files, as with git revert, or correct it.".to_owned(),
        };
        if !failed.is_whole {
            return format!(
                "{undo}\nIf another edit has corrected the failure, apply with --rollout."
            );
        }
        let retry = session.command(&format!("change retry {}", failed.change));
        return format!("{undo}\nIf the failure had another cause, try it again:\n  {retry}");
    }

    let mut conflicts = workspace.items.iter().filter(|item| item.action.is_conflict());
    let other_source = conflicts.clone().find_map(|item| match &item.versions.owner {
        Owner::Other(source) if item.versions.baseline.is_none() => Some(format!(
            "\nIf the directory is a copy of another source, name that source:\n  --source {}",
            pasted::quote(source)
        )),
        _ => None,
    });
    let flag = |is_set, text| if is_set { text } else { "" };
    let deletes = flag(conflicts.clone().any(|item| item.versions.server.is_none()), " --prune");
    let needs_force =
        conflicts.any(|item| !plan::decide_pull(&item.versions, true, false).is_write());
    let outdated = match workspace.outdated {
        None => "",
        Some(OutdatedReason::RepeatedFiles) => {
            "If this is a rollback and not a rerun, add --revision with a new ID.\n"
        }
        Some(_) => {
            "Apply a commit that contains the last applied one; undo changes with git revert.\n"
        }
    };
    let revision = pasted::option("--revision", options.revision.as_ref());
    let pull = format!("config pull {arguments}{deletes}{}", flag(needs_force, " --force"));
    let apply = format!("config apply {arguments}{}{revision}", flag(options.prune, " --prune"));
    format!(
        "{outdated}To adopt the server's versions{}, run this and commit the files:\n  {}\n\
         To overwrite them:\n  {} --force{}",
        flag(needs_force, " in place of all unapplied edits"),
        session.command(&pull),
        session.command(&apply),
        other_source.unwrap_or_default(),
    )
}

fn is_restored_by_pull(item: &Item) -> bool {
    item.repeat.is_some_and(|it| it.is_exact)
        && item.content.is_some()
        && item.versions.server.is_some()
}

/// The arguments that select the same files and the same source again.
fn scope_arguments(scope: &DirectoryScope) -> String {
    pasted::quote(&scope.directory.to_string_lossy())
        + &pasted::option("--group", scope.group.as_ref())
        + &pasted::option("--source", scope.source.as_ref())
}

fn warn_if_comment_is_unused(items: &[Item]) {
    if items.iter().any(|item| item.action == Action::Delete) {
        note("the comment is stored only with publishes, not with deletions");
    } else if !items.iter().any(|item| item.action.is_write()) {
        note("nothing has changed, so the comment is not stored");
    }
}

fn open_existing_directory(path: &Path) -> Result<ConfigDirectory, Error> {
    ConfigDirectory::open(path)?
        .ok_or_else(|| Error::for_file(path, "the directory does not exist"))
}

#[derive(Clone, Copy)]
enum PlanMode {
    Diff,
    Apply { force: bool, is_staged: bool },
}

fn plan_apply(session: &Session, options: &DiffArgs, mode: PlanMode) -> Result<Workspace, Error> {
    let path = &options.scope.directory;
    let decide = |versions: &ConfigVersions| match mode {
        PlanMode::Apply { force, .. } => plan::decide_apply(versions, options.prune, force),
        // Preview what `apply` would do after this diff has been recorded as reviewed.
        PlanMode::Diff => plan::decide_apply(&versions.after_diff(), options.prune, false),
    };
    let mut workspace =
        Workspace::load(session, &options.scope, Some(open_existing_directory(path)?), decide)?;
    if workspace.items.iter().all(|item| item.content.is_none()) {
        return Err(Error::for_file(path, "no config files found; the layout is GROUP/DATA_ID"));
    }
    let is_forced = matches!(mode, PlanMode::Apply { force: true, .. });
    workspace.detect_outdated_checkout(options, is_forced);
    if !is_forced && workspace.outdated.is_none() {
        let is_staged = !matches!(mode, PlanMode::Apply { is_staged: false, .. });
        failed::mark_repeats(session, &mut workspace, is_staged)?;
    }
    for item in workspace.items.iter_mut().filter(|it| it.repeat.is_some() && it.action.is_write())
    {
        item.action = Action::Conflict("repeats an edit that has failed and was rolled back");
    }
    if workspace.items.iter().any(|item| item.action == Action::Delete) {
        source::reject_sparse_checkout(path, options.scope.group.as_deref())?;
    }
    let remaining = workspace.items.iter().filter(|item| item.content.is_some() || !options.prune);
    names::check_file_names(remaining.map(|item| &item.key))?;
    if !workspace.has_baselines {
        let updated = workspace.items.iter().filter(|item| item.action == Action::Update);
        let unverified = updated.filter(|item| item.versions.record.base != item.versions.server);
        let unverified: Vec<_> = unverified.map(|item| item.key.to_string()).collect();
        note(&format!(
            "warning: drift cannot be detected without the state file, because {NO_BASELINES}; \
             --prune deletes only what this working copy applied or pulled"
        ));
        if !unverified.is_empty() {
            note_lines(&format_list(
                "warning: apply may overwrite changes on the server in",
                &unverified,
            ));
        }
    }
    Ok(workspace)
}

/// Limits the deletions of `--prune`, even with `--force`, to protect a namespace from a wrong or
/// incomplete directory.
fn check_deletion_limit(items: &[Item], max_deletions: Option<usize>) -> Result<(), Error> {
    let managed = items.iter().filter(|item| item.versions.is_managed());
    let total = managed.filter(|item| item.versions.server.is_some()).count();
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

fn download_configs(
    session: &Session,
    items: &mut [&mut Item],
    mut visit: impl FnMut(&mut Item, Option<&api::Config>) -> Result<(), Error>,
) -> Result<(), Error> {
    for batch in items.chunks_mut(DOWNLOADS_MAX) {
        let configs = parallel::map(batch, JOBS, |item| read_planned_version(session, item));
        for (item, config) in batch.iter_mut().zip(configs) {
            visit(item, config?.as_ref())?;
        }
    }
    Ok(())
}

/// Reads the server's version of a config, which the sync plan was computed from.
fn read_planned_version(session: &Session, item: &Item) -> Result<Option<api::Config>, Error> {
    // A new config needs no read, because its write is conditional on its absence.
    if item.versions.server.is_none() {
        return Ok(None);
    }
    let config = api::get_config(session, &item.key)?;
    match config.as_ref().map(|config| &config.md5) == item.versions.server.as_ref() {
        true => Ok(config),
        false => Err(api::concurrent_change_error(&item.key)),
    }
}
