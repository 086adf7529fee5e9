//! Derives the name under which the server stores a directory's sync baselines. All checkouts of a
//! repository get the same name, without needing a committed file or a `git` binary.

use super::names;
use crate::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns `HOST/REPOSITORY/PATH` in a Git checkout with a remote, otherwise the absolute path.
pub fn source_name(directory: &Path) -> Result<String, Error> {
    let path = fs::canonicalize(directory).map_err(|error| Error::for_file(directory, error))?;
    let in_repository = checkout_root(&path).and_then(|root| {
        let (_, common) = git_directories(root);
        let config = fs::read_to_string(common.join("config")).ok()?;
        let mut name = PathBuf::from(normalize_url(remote_url(&config)?));
        name.extend(path.strip_prefix(root).ok()?);
        Some(name)
    });
    Ok(in_repository.as_ref().unwrap_or(&path).to_string_lossy().into_owned())
}

pub fn head_commit(directory: &Path) -> Option<String> {
    let (worktree, common) = git_directories(checkout_root(&fs::canonicalize(directory).ok()?)?);
    let read = |path: PathBuf| Some(fs::read_to_string(path).ok()?.trim().to_owned());
    let head = read(worktree.join("HEAD"))?;
    let id = match head.strip_prefix("ref: ") {
        None => head,
        Some(branch) => read(common.join(branch)).or_else(|| {
            let packed = read(common.join("packed-refs"))?;
            let mut refs = packed.lines().filter_map(|line| line.split_once(' '));
            refs.find(|(_, name)| *name == branch).map(|(id, _)| id.to_owned())
        })?,
    };
    Some(id).filter(|id| id.len() <= 64 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

pub fn reject_sparse_checkout(directory: &Path, group: Option<&str>) -> Result<(), Error> {
    let mut path =
        fs::canonicalize(directory).map_err(|error| Error::for_file(directory, error))?;
    let Some(root) = checkout_root(&path).map(Path::to_owned) else { return Ok(()) };
    path.extend(group.map(names::encode_file_name));
    let (worktree, common) = git_directories(&root);
    let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
    let config = [common.join("config"), worktree.join("config.worktree")].map(read).join("\n");
    if !is_sparse_checkout(&config)
        || is_in_sparse_checkout(&read(worktree.join("info/sparse-checkout")), &root, &path)
    {
        return Ok(());
    }
    let reason = "the sparse checkout may omit files, whose configs --prune would delete; check out \
                  the whole directory, or select a complete group with --group";
    Err(Error::for_file(directory, reason))
}

fn is_sparse_checkout(config: &str) -> bool {
    let config = config.to_lowercase();
    let mut entries = config.lines().map(|line| line.split_once('=').unwrap_or((line, "true")));
    let last = entries.rfind(|(key, _)| key.trim() == "sparsecheckout");
    last.is_some_and(|(_, value)| !["false", "no", "off", "0"].contains(&value.trim()))
}

/// Whether a sparse-checkout pattern matches `path` or a parent, with no later exclusion pattern.
fn is_in_sparse_checkout(patterns: &str, root: &Path, path: &Path) -> bool {
    let last = patterns.lines().rev().take_while(|line| !line.starts_with('!'));
    last.filter(|line| !line.is_empty())
        .any(|line| path.starts_with(root.join(line.trim_end_matches('*').trim_matches('/'))))
}

fn checkout_root(path: &Path) -> Option<&Path> {
    path.ancestors().find(|root| root.join(".git").exists())
}

/// The Git directories of a checkout and of its repository. They differ for a linked worktree.
fn git_directories(root: &Path) -> (PathBuf, PathBuf) {
    let link = fs::read_to_string(root.join(".git")).unwrap_or_default();
    let worktree = root.join(link.strip_prefix("gitdir:").map_or(".git", str::trim));
    let common =
        worktree.join(fs::read_to_string(worktree.join("commondir")).unwrap_or_default().trim());
    (worktree, common)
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

/// Removes the URL parts that differ between clones: protocol, credentials, port and suffix.
fn normalize_url(url: &str) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clone_urls_normalize_to_one_name_without_credentials() {
        for url in [
            "https://ci:secret@Git.example.com/team/app.git",
            "https://git.example.com/team/app/?token=secret",
            "ssh://git@git.example.com:2222/team/app.git",
            "git@git.example.com:team/app.git",
        ] {
            assert_eq!(normalize_url(url), "git.example.com/team/app", "{url}");
        }
        for url in ["/srv/app", "/srv/app/.git", "/srv/app/.", "file:///srv/app.git"] {
            assert_eq!(normalize_url(url), "/srv/app", "{url}");
        }
        let config = "[submodule \"s\"]\n\turl = s\n[remote \"fork\"]\n\turl = f\n";
        assert_eq!(remote_url(config), Some("f"));
        assert_eq!(remote_url(&format!("{config}[remote \"origin\"]\nurl=o\n")), Some("o"));
    }
}
