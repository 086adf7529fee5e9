//! Warnings about settings that have no effect, or a different one than expected.

use super::{Reader, Settings, Sources, auth, plugins};
use crate::settings::keys;
use crate::settings::text::visible;

/// Largest number of names or lines listed in one warning.
const LISTED_MAX: usize = 20;

/// Returns one warning for each cause.
pub(super) fn what_has_no_effect(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Vec<String> {
    let layers = reader.layers;
    let unknown = layers.unknown().into_iter().map(|(name, _)| match keys::nearest(name) {
        Some(near) => format!("{} (nearest: {near})", visible(name)),
        None => visible(name),
    });
    let causes = [
        ("unknown keys are ignored:", unknown.collect()),
        ("invalid values of keys that have no effect:", layers.doubtful.iter().cloned().collect()),
        (
            "unsupported features are ignored:",
            layers.lacking().into_iter().map(str::to_owned).collect(),
        ),
        (
            "values contain invisible characters, such as no-break spaces:",
            layers.unseen().into_iter().map(str::to_owned).collect(),
        ),
        ("JVM options are ignored (pass -D to nacre itself): -Dnacos... in", of_java(sources)),
        ("YAML files are ignored (use application.properties):", of_spring(sources, settings)),
    ];
    let mut warnings: Vec<String> = causes
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(cause, names)| format!("{cause} {}", listed(names)))
        .collect();
    warnings.extend(foreign_lines(reader, sources));
    warnings.extend(alone(reader, settings));
    warnings.extend(auth::ignored_key(reader, settings));
    warnings.extend(super::ldap::ignored_template(reader, settings));
    warnings.extend(plugins::unknown_control(reader));
    warnings
}

fn listed(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(LISTED_MAX);
    names.truncate(LISTED_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    names.join(", ") + &more
}

/// Environment variables with options for a Java process, as container images and scripts set them.
fn of_java(sources: &Sources) -> Vec<String> {
    let of_java = sources.environment.iter().filter(|(_, value)| value.contains("-Dnacos."));
    of_java.map(|(name, _)| visible(name)).collect()
}

/// YAML files that Spring would read in addition to the properties file.
fn of_spring(sources: &Sources, settings: &Settings) -> Vec<String> {
    let conf = settings.data.join("conf");
    let file = sources.file.as_ref().map(|(path, _)| path.as_path());
    let directory = file.and_then(|path| path.parent()).unwrap_or(&conf);
    let names = ["application.yml", "application.yaml"];
    let paths = names.map(|name| directory.join(name)).into_iter().filter(|path| path.is_file());
    paths.map(|path| path.display().to_string()).collect()
}

fn foreign_lines(reader: &Reader<'_>, sources: &Sources) -> Option<String> {
    let lines: Vec<_> = reader.layers.foreign.iter().map(usize::to_string).collect();
    let (path, _) = sources.file.as_ref().filter(|_| !lines.is_empty())?;
    Some(format!(
        "{}: not UTF-8, decoded as ISO-8859-1 as in Java; if the file uses another encoding, \
         such as GBK, convert it to UTF-8: line {}",
        path.display(),
        listed(lines)
    ))
}

/// Whoever asked for a cluster and misspelt its list would have several nodes that do not know each
/// other.
fn alone(reader: &mut Reader<'_>, settings: &Settings) -> Option<String> {
    let (value, origin) = reader.given(&keys::STANDALONE)?;
    let is_alone = keys::flag(&value) == Some(false) && settings.cluster.is_none();
    let list = keys::MEMBERS.name;
    is_alone
        .then(|| format!("running standalone: {origin} requests a cluster, but {list} is empty"))
}
