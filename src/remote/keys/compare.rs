//! `nacre config compare`. In each pair, `after` is the source and `before` the target.

use super::api;
use crate::args::keys::{CompareArgs, FailOn, SecretArgs, TargetArgs};
use crate::client::Session;
use crate::error::{EXIT_NEGATIVE, Error, SUCCESS};
use crate::key_text::{change_line, file_name};
use crate::namespace::check_referenced_namespace;
use crate::output::{note, pluralize};
use nacre_messages::keys::{KeyComparison, KeyDiff, KeyDiffRequest, KeyProblem};
use nacre_messages::requests::{CompareKeys, DiffKeys};
use nacre_messages::to_json;
use nacre_runtime::escape;
use nacre_shards::key::DEFAULT_GROUP;

pub fn run(session: &Session, args: &CompareArgs) -> Result<u8, Error> {
    let mut all = match &args.data_id {
        None => compare_namespaces(session, args)?,
        Some(data_id) => {
            let group = args.group.as_deref().unwrap_or(DEFAULT_GROUP);
            let pair = compare_config(session, [group, data_id], &args.target, args.secrets)?;
            let pairs =
                Vec::from_iter(Some(pair).filter(|pair| !nacre_keys::report::is_equal(pair)));
            KeyComparison { same: 1 - pairs.len(), pairs, ..KeyComparison::default() }
        }
    };

    all.pairs.sort_by_key(|pair| !lacks_something(pair));
    let incomplete = all.pairs.iter().filter(|pair| lacks_something(pair)).count();
    session.output.print(&to_json(&all), || {
        let pairs = String::from_iter(all.pairs.iter().map(|pair| describe(pair, args.values)));
        let others = all.pairs.len() - incomplete;
        format!(
            "{pairs}{incomplete} with missing keys, {others} with other differences, {} equal\n",
            all.same
        )
    })?;

    if all.unreadable > 0 {
        note(&format!(
            "not compared, for lack of read permission: {}",
            pluralize(all.unreadable, "config")
        ));
    }
    let unknown = all.unreadable + all.pairs.iter().filter(|pair| has_unknown_keys(pair)).count();
    match args.fail_on {
        FailOn::Never => Ok(SUCCESS),
        FailOn::Any if !all.pairs.is_empty() => Ok(EXIT_NEGATIVE),
        _ if incomplete > 0 => Ok(EXIT_NEGATIVE),
        _ if unknown > 0 => Err(Error::Request(format!(
            "the keys of {} could not be compared",
            pluralize(unknown, "config")
        ))),
        _ => Ok(SUCCESS),
    }
}

fn target_namespace<'a>(session: &'a Session, target: &'a TargetArgs) -> Result<&'a str, Error> {
    let Some(namespace) = &target.to else { return Ok(&session.namespace) };
    if *namespace == session.namespace && target.to_data_id.is_none() && target.to_group.is_none() {
        return Err(Error::Input(format!(
            "{namespace} is both source and target; name the source with -n"
        )));
    }

    check_referenced_namespace(session, namespace)?;
    Ok(namespace)
}

fn compare_namespaces(session: &Session, args: &CompareArgs) -> Result<KeyComparison, Error> {
    let target = target_namespace(session, &args.target)?;

    let mut all = KeyComparison { next: Some(String::new()), ..KeyComparison::default() };
    while let Some(from) = all.next.take() {
        let page = session.client.send(&CompareKeys {
            namespace: session.namespace_param(),
            with: target.to_owned(),
            group_name: args.group.clone(),
            data_id: None,
            from: Some(from),
            show_secrets: args.secrets.show_secrets,
        })?;
        all.pairs.extend(page.pairs);
        all.same += page.same;
        all.unreadable += page.unreadable;
        all.next = page.next;
    }

    // A mistyped source must not pass as a target that lacks nothing.
    if all.same + all.unreadable == 0 && !all.pairs.iter().any(|pair| pair.after.exists) {
        let source = &session.namespace;
        return Err(Error::Input(format!("namespace {source} has no configs to compare")));
    }
    Ok(all)
}

/// Compares an existing config with the named target, or else with its counterpart.
pub fn compare_config(
    session: &Session,
    [group, data_id]: [&str; 2],
    target: &TargetArgs,
    secrets: SecretArgs,
) -> Result<KeyDiff, Error> {
    let source = &*session.namespace;
    let namespace = target_namespace(session, target)?;

    if target.to_data_id.is_none() && target.to_group.is_none() {
        let mut found = session.client.send(&CompareKeys {
            namespace: session.namespace_param(),
            with: namespace.to_owned(),
            group_name: Some(group.to_owned()),
            data_id: Some(data_id.to_owned()),
            from: None,
            show_secrets: secrets.show_secrets,
        })?;
        if found.unreadable > 0 {
            let text =
                format!("read permission is missing for {group}/{data_id}, or for its counterpart");
            return Err(Error::Denied(text));
        }
        if let Some(pair) = found.pairs.pop().filter(|pair| pair.after.exists) {
            return Ok(pair);
        }
    }

    let target_group = target.to_group.as_deref().unwrap_or(group);
    let request = KeyDiffRequest {
        before: api::source(
            namespace,
            target_group,
            target.to_data_id.as_deref().unwrap_or(data_id),
        ),
        after: api::source(source, group, data_id),
    };
    let pair = session
        .client
        .send_with_body(&DiffKeys { show_secrets: secrets.show_secrets }, &request)?;
    api::require_existing(&pair.after)?;
    Ok(pair)
}

/// Whether the target has a profile. One that only the source has belongs to its environment.
pub fn has_profile(pair: &KeyDiff, profile: &String) -> bool {
    profile.is_empty() || pair.before.profiles.contains(profile)
}

fn lacks_something(pair: &KeyDiff) -> bool {
    !pair.before.exists
        || pair.changes.iter().any(|it| it.before.is_none() && has_profile(pair, &it.profile))
}

fn problem(pair: &KeyDiff) -> Option<&KeyProblem> {
    pair.after.problem.as_ref().or(pair.before.problem.as_ref())
}

/// Whether the source may have keys that the target lacks. A plain text or a YAML list has none.
fn has_unknown_keys(pair: &KeyDiff) -> bool {
    // Spring reads a data ID without an extension as properties.
    let has_extension = pair.after.data_id.contains('.');
    let has_no_keys = pair
        .after
        .problem
        .as_ref()
        .is_some_and(|it| it.code == "not-a-map" || it.code == "format" && has_extension);
    pair.after.exists && !has_no_keys && problem(pair).is_some()
}

fn describe(pair: &KeyDiff, with_values: bool) -> String {
    let source = file_name(&pair.after);
    let target = file_name(&pair.before);
    if !pair.after.exists {
        return format!("{target}\n  only in the target\n");
    }

    let mut text = format!("{source} -> {target}\n");
    if !pair.before.exists {
        return text + "  the target does not exist\n";
    }
    if let Some(problem) = problem(pair) {
        return format!("{text}  differs as text: {}\n", problem.text);
    }

    let changes = pair.changes.iter().filter(|it| with_values || has_profile(pair, &it.profile));
    let (listed, folded): (Vec<_>, Vec<_>) = changes.partition(|it| {
        with_values || it.items.is_some() || it.before.is_none() || it.after.is_none()
    });
    text.extend(listed.into_iter().map(change_line));
    for profile in pair.after.profiles.iter().filter(|it| !has_profile(pair, it)) {
        text += &format!("  only the source has the profile {}\n", escape::one_line(profile));
    }
    if !folded.is_empty() {
        text += &format!("  {} (--values)\n", pluralize(folded.len(), "different value"));
    }
    text
}
