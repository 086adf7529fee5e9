//! The name under which the server keeps a directory's baselines. All checkouts of a repository
//! derive the same name, without a committed file or a `git` binary.

use super::batch::Baseline;
use crate::config::api::Key;
use crate::error::Error;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// `HOST/REPOSITORY/PATH` inside a Git checkout with a remote; otherwise the absolute path.
pub fn name(directory: &Path) -> Result<String, Error> {
    let path = fs::canonicalize(directory).map_err(|error| Error::file(directory, error))?;
    let root = path.ancestors().find(|root| root.join(".git").exists());
    let in_repository = root.and_then(|root| {
        let config = fs::read_to_string(git_directory(root).join("config")).ok()?;
        let mut name = PathBuf::from(repository(remote_url(&config)?));
        name.extend(path.strip_prefix(root).ok()?);
        Some(name)
    });
    Ok(in_repository.as_ref().unwrap_or(&path).to_string_lossy().into_owned())
}

/// The directory with the repository's `config`, also for a submodule or a linked worktree.
fn git_directory(root: &Path) -> PathBuf {
    let link = fs::read_to_string(root.join(".git")).unwrap_or_default();
    let own = root.join(link.strip_prefix("gitdir:").map_or(".git", str::trim));
    own.join(fs::read_to_string(own.join("commondir")).unwrap_or_default().trim())
}

/// The URL of `origin`, or else of the first remote.
fn remote_url(config: &str) -> Option<&str> {
    let (mut section, mut first) = ("", None);
    for line in config.lines().map(str::trim) {
        match line.split_once('=') {
            _ if line.starts_with('[') => section = line,
            Some((key, url)) if key.trim() == "url" && section.starts_with("[remote ") => {
                let url = url.trim().trim_matches('"');
                if section == r#"[remote "origin"]"# {
                    return Some(url);
                }
                first = first.or(Some(url));
            }
            _ => {}
        }
    }
    first
}

/// A remote's URL without what differs between clones: protocol, credentials, port and suffix.
fn repository(url: &str) -> String {
    let (authority, path) = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/').unwrap_or((rest, "")),
        None if url.starts_with('/') => ("", url),
        None => url.split_once(':').unwrap_or((".", url)),
    };
    let host = authority.rsplit('@').next().and_then(|it| it.split(':').next());
    let path = path.split('?').next().unwrap_or(path).trim_matches('/');
    let path = path.trim_end_matches(".git").trim_end_matches(['/', '.']);
    format!("{}/{path}", host.unwrap_or_default().to_lowercase())
}

/// The source of which a directory at a new path is a copy: it has files for most of that source's
/// configs, and one of them is unchanged. Only sources that are named by a path qualify.
pub fn original<'a>(
    baselines: &'a [Baseline],
    file_md5: &dyn Fn(&Key) -> Option<String>,
) -> Option<&'a str> {
    #[derive(Default)]
    struct Counts {
        configs: usize,
        files: usize,
        unchanged: usize,
        owned: usize,
    }
    let mut sources = BTreeMap::<&str, Counts>::new();
    for baseline in baselines.iter().filter(|it| it.source.starts_with('/')) {
        let (counts, md5) = (sources.entry(&baseline.source).or_default(), file_md5(&baseline.key));
        counts.configs += 1;
        counts.files += usize::from(md5.is_some());
        counts.unchanged += usize::from(md5.as_ref() == Some(&baseline.md5));
        counts.owned += usize::from(md5.is_some() && baseline.owner);
    }
    sources.retain(|_, it| 2 * it.files > it.configs && it.unchanged > 0);
    sources.into_iter().max_by_key(|(_, it)| it.owned).map(|(source, _)| source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clones_have_the_same_name_without_credentials() {
        for url in [
            "https://ci:secret@Git.example.com/team/app.git",
            "https://git.example.com/team/app/?token=secret",
            "ssh://git@git.example.com:2222/team/app.git",
            "git@git.example.com:team/app.git",
        ] {
            assert_eq!(repository(url), "git.example.com/team/app", "{url}");
        }
        for url in ["/srv/app", "/srv/app/.git", "/srv/app/.", "file:///srv/app.git"] {
            assert_eq!(repository(url), "/srv/app", "{url}");
        }
        let config = "[submodule \"s\"]\n\turl = s\n[remote \"fork\"]\n\turl = f\n";
        assert_eq!(remote_url(config), Some("f"));
        assert_eq!(remote_url(&format!("{config}[remote \"origin\"]\nurl=o\n")), Some("o"));
    }
}
