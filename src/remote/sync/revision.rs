//! The commit that a directory was checked out from, and its ancestors.

use super::source;
use std::collections::HashSet;
use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Maximum number of Git commits that are searched to find the last one applied to the server.
const ANCESTORS_MAX: usize = 100_000;

/// A Git commit in the form that the server stores: `ID TIME PARENT`. Each part may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Revision {
    pub id: String,
    /// The committer's time, in Unix seconds.
    pub time: Option<i64>,
    pub parent: String,
}

impl Revision {
    pub fn parse(text: &str) -> Self {
        let mut parts = text.split(' ');
        let [id, time, parent] = [(); 3].map(|()| parts.next().unwrap_or_default());
        Self { id: id.to_owned(), time: time.parse().ok(), parent: parent.to_owned() }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.time.map(|time| time.to_string()).unwrap_or_default();
        out.write_str(format!("{} {time} {}", self.id, self.parent).trim_end())
    }
}

#[derive(Debug, Default)]
pub struct GitCheckout {
    pub revision: Revision,
    pub ancestors: HashSet<String>,
    /// Whether `ancestors` contains the whole history.
    pub is_complete: bool,
}

impl GitCheckout {
    /// Reads the checkout's revision; `named` is the value of `--revision`. If `git` is missing, or
    /// distrusts the directory's owner, only the commit's ID is known.
    pub fn read(directory: &Path, named: Option<&str>) -> Self {
        let only_id = |id: String| Self {
            revision: Revision { id, ..Revision::default() },
            ..Self::default()
        };
        match named {
            Some(id) => only_id(id.to_owned()),
            None => Self::from_git(directory)
                .unwrap_or_else(|| only_id(source::head_commit(directory).unwrap_or_default())),
        }
    }

    fn from_git(directory: &Path) -> Option<Self> {
        let git = |arguments: &[&str]| {
            let mut command = Command::new("git");
            command.arg("-C").arg(directory).args(arguments).stdin(Stdio::null());
            // Git hooks set these variables, possibly to paths relative to another directory.
            let output = command.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").output().ok()?;
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        };
        let history = git(&["rev-list", &format!("--max-count={ANCESTORS_MAX}"), "HEAD", "--"])?;
        let id = history.lines().next()?;
        // Read the parents from the commit object, because a shallow clone's history omits them.
        let commit = git(&["cat-file", "commit", id])?;
        let header = commit.lines().take_while(|line| !line.is_empty());
        let parents = header.clone().filter_map(|line| line.strip_prefix("parent "));
        let committer = header.clone().find(|line| line.starts_with("committer "))?;
        let revision = Revision {
            id: id.to_owned(),
            time: committer.rsplit(' ').nth(1).and_then(|time| time.parse().ok()),
            parent: parents.clone().next().unwrap_or_default().to_owned(),
        };
        let ancestors: HashSet<_> =
            history.lines().skip(1).chain(parents).map(Into::into).collect();
        let is_shallow = git(&["rev-parse", "--is-shallow-repository"])?.trim() != "false";
        let is_complete = !is_shallow && ancestors.len() + 1 < ANCESTORS_MAX;
        Some(Self { revision, ancestors, is_complete })
    }
}
