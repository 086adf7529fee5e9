//! Finds the bundles in an archive. Their files may be at the top or in directories of any depth.

use super::archive::Files;
use super::layout::split_path;
use crate::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct ArchiveBundles {
    /// The files of each bundle, keyed by its directory. A key is empty or ends with `/`.
    pub bundles: BTreeMap<String, Files>,
    pub other_paths: Vec<String>,
}

/// The directories that contain `path`, outermost first.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    std::iter::once("").chain(path.match_indices('/').map(|(end, _)| &path[..=end]))
}

impl ArchiveBundles {
    /// Splits files into bundles, one per `main_file`. A nested `main_file` is an ordinary file.
    pub fn new(files: Files, main_file: &str) -> Self {
        let roots: BTreeSet<String> = files
            .keys()
            .filter(|path| split_path(path).1 == main_file)
            .map(|path| path[..path.len() - main_file.len()].to_owned())
            .collect();
        let mut split = Self::default();
        for (path, file) in files {
            let root = ancestors(&path).find(|directory| roots.contains(*directory));
            match root.map(str::to_owned) {
                Some(root) => {
                    let relative = path[root.len()..].to_owned();
                    split.bundles.entry(root).or_default().insert(relative, file);
                }
                None => split.other_paths.push(path),
            }
        }
        split
    }

    /// The outermost directories that contain no bundle, except hidden ones such as `.git`.
    pub fn other_directories(&self) -> BTreeSet<String> {
        let parents: BTreeSet<_> = self.bundles.keys().flat_map(|root| ancestors(root)).collect();
        let outermost = self.other_paths.iter().filter_map(|path| {
            ancestors(path).skip(1).find(|directory| !parents.contains(directory))
        });
        let is_hidden = |path: &str| split_path(path.trim_end_matches('/')).1.starts_with('.');
        outermost.filter(|directory| !is_hidden(directory)).map(str::to_owned).collect()
    }

    pub fn require_main_file(&self, main_file: &str) -> Result<()> {
        if !self.bundles.is_empty() {
            return Ok(());
        }
        let is_similar = |path: &&String| {
            split_path(path).1.to_lowercase().starts_with(&main_file.to_lowercase())
        };
        let hint =
            self.other_paths.iter().find(is_similar).map(|path| format!("; rename {path:?}"));
        Err(Error::invalid(format!("the archive has no {main_file}{}", hint.unwrap_or_default())))
    }

    /// Returns the only bundle. Files outside it are an error, because they would be lost.
    pub fn into_single(mut self, main_file: &str) -> Result<Files> {
        self.require_main_file(main_file)?;
        let (root, files) = self.bundles.pop_first().unwrap_or_default();
        if let Some(second) = self.bundles.keys().next() {
            return Err(Error::invalid(format!(
                "the archive has {main_file} in both {root:?} and {second:?}; expected one"
            )));
        }
        if let Some(path) = self.other_paths.first() {
            return Err(Error::invalid(format!(
                "file {path:?} is outside {root:?}, which has {main_file}; zip only that directory"
            )));
        }
        Ok(files)
    }
}
