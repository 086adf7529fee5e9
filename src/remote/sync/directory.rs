//! The files of a config directory. All access is relative to an open directory and does not follow
//! symbolic links, so it stays inside the directory.

use super::names;
use crate::config::api::Key;
use crate::config::content;
use crate::error::{Error, format_list};
use crate::output::note;
use rustix::fs::{self as at, AtFlags, Dir, FileType, Mode, OFlags};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// Maximum total size of the files. They stay in memory, so the validated bytes get published.
const TOTAL_BYTES_MAX: usize = 1 << 30;

/// The temporary file for atomic writes. Scans ignore it.
const TEMP_FILE: &str = ".nacre-tmp";

pub struct ConfigDirectory {
    file: File,
    path: PathBuf,
}

impl ConfigDirectory {
    /// Opens the directory that the user named; `None` if it does not exist.
    pub fn open(path: &Path) -> Result<Option<Self>, Error> {
        match at::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()) {
            Ok(file) => Ok(Some(Self { file: file.into(), path: path.to_owned() })),
            Err(Errno::NOENT) => Ok(None),
            Err(error) => Err(Error::for_file(path, error)),
        }
    }

    /// Locks the directory against other commands until it is closed.
    pub fn lock(&self) -> Result<(), Error> {
        self.file.try_lock().map_err(|error| match error {
            std::fs::TryLockError::WouldBlock => {
                Error::for_file(&self.path, "in use by another command")
            }
            std::fs::TryLockError::Error(error) => Error::for_file(&self.path, error),
        })
    }

    pub fn error(&self, name: &str, reason: impl std::fmt::Display) -> Error {
        Error::for_file(&self.path.join(name), reason)
    }

    fn file_type(&self, name: &str) -> Result<Option<FileType>, Error> {
        match at::statat(&self.file, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(FileType::from_raw_mode(stat.st_mode))),
            Err(Errno::NOENT) => Ok(None),
            Err(error) => Err(self.error(name, error)),
        }
    }

    fn open_entry(&self, name: &str, expected: FileType) -> Result<Option<File>, Error> {
        let problem = match self.file_type(name)? {
            None => return Ok(None),
            Some(found) if found == expected => {
                let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
                let file = at::openat(&self.file, name, flags, Mode::empty());
                return Ok(Some(file.map_err(|error| self.error(name, error))?.into()));
            }
            Some(FileType::Symlink) => "symbolic links are not allowed",
            Some(_) if expected == FileType::Directory => "expected a directory",
            Some(_) => "expected a regular file; the layout is GROUP/DATA_ID",
        };
        Err(self.error(name, problem))
    }

    pub fn open_subdirectory(&self, name: &str) -> Result<Option<Self>, Error> {
        let file = self.open_entry(name, FileType::Directory)?;
        Ok(file.map(|file| Self { file, path: self.path.join(name) }))
    }

    pub fn create_subdirectory(&self, name: &str) -> Result<Self, Error> {
        match at::mkdirat(&self.file, name, Mode::from_raw_mode(0o777)) {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(error) => return Err(self.error(name, error)),
        }
        self.open_subdirectory(name)?.ok_or_else(|| self.error(name, ErrorKind::NotFound))
    }

    pub fn open_file(&self, name: &str) -> Result<Option<File>, Error> {
        self.open_entry(name, FileType::RegularFile)
    }

    fn read(&self, name: &str) -> Result<Option<String>, Error> {
        let content = self.open_file(name)?.map(content::read_content).transpose();
        content.map_err(|reason| self.error(name, reason))
    }

    /// Replaces a file atomically, keeping its permissions. A new one may have secrets, so it is
    /// private.
    pub fn write(&self, name: &str, content: &[u8]) -> Result<(), Error> {
        let old = self.open_file(name)?;
        let write = || -> io::Result<()> {
            // Remove any temporary file that an interrupted run has left.
            let _ = at::unlinkat(&self.file, TEMP_FILE, AtFlags::empty());
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
            let mut file =
                File::from(at::openat(&self.file, TEMP_FILE, flags, Mode::from_raw_mode(0o600))?);
            if let Some(old) = &old {
                file.set_permissions(old.metadata()?.permissions())?;
            }
            file.write_all(content)?;
            file.sync_all()?;
            Ok(at::renameat(&self.file, TEMP_FILE, &self.file, name)?)
        };
        write().map_err(|error| self.error(name, error))
    }

    fn visible_entries(&self) -> Result<Vec<String>, Error> {
        let failed = |error| Error::for_file(&self.path, error);
        let mut names = Vec::new();
        for entry in Dir::read_from(&self.file).map_err(failed)? {
            names.push(entry.map_err(failed)?.file_name().to_string_lossy().into_owned());
        }
        names.retain(|name| !name.starts_with('.'));
        names.sort();
        Ok(names)
    }

    fn decode_file_name(&self, name: &str) -> Result<String, Error> {
        let reason = "invalid name: expected ASCII letters, digits and _ - . :";
        names::decode_file_name(name).ok_or_else(|| self.error(name, reason))
    }

    /// Reads the config files of `only_group`, or of all groups if it is `None`.
    pub fn scan(&self, only_group: Option<&str>) -> Result<BTreeMap<Key, String>, Error> {
        let (mut files, mut problems, mut bytes) = (BTreeMap::new(), Vec::new(), 0);
        let filter = only_group.map(names::encode_file_name);
        for name in self.visible_entries()? {
            match &filter {
                Some(filter) if !filter.eq_ignore_ascii_case(&name) => continue,
                Some(filter) if *filter != name => {
                    return Err(
                        self.error(&name, format_args!("differs from {filter} only in case"))
                    );
                }
                _ => {}
            }
            if self.file_type(&name)? == Some(FileType::RegularFile) {
                note(&format!("ignoring {name}: it is not in a group directory"));
                continue;
            }
            let group = self.decode_file_name(&name)?;
            let Some(child) = self.open_subdirectory(&name)? else { continue };
            for name in child.visible_entries()? {
                if name.ends_with(['~', '#']) {
                    note(&format!("ignoring {group}/{name}: it is a backup copy"));
                    continue;
                }
                match child.read_config(&group, &name) {
                    Ok((key, content)) => {
                        bytes += content.len();
                        files.insert(key, content);
                    }
                    Err(error) => problems.push(error.to_string()),
                }
                if bytes > TOTAL_BYTES_MAX {
                    return Err(Error::for_file(&self.path, "the files exceed 1 GiB; use --group"));
                }
            }
        }
        match problems.is_empty() {
            true => Ok(files),
            false => Err(Error::Input(format_list("invalid files", &problems))),
        }
    }

    fn read_config(&self, group: &str, name: &str) -> Result<(Key, String), Error> {
        let key = Key { group: group.to_owned(), data_id: self.decode_file_name(name)? };
        if key.is_encrypted() {
            return Err(self.error(name, "encrypted configs are not kept in files; use config put"));
        }
        Ok((key, self.read(name)?.ok_or_else(|| self.error(name, ErrorKind::NotFound))?))
    }

    /// Writes or deletes a config's file, unless it has changed since the scan returned `old`.
    pub fn replace_config(
        &self,
        key: &Key,
        old: Option<&str>,
        new: Option<&str>,
    ) -> Result<(), Error> {
        let group = self.create_subdirectory(&names::encode_file_name(&key.group))?;
        let name = names::encode_file_name(&key.data_id);
        let unmarked = |text: &str| text.trim_start_matches(content::MARK).to_owned();
        if group.read(&name)?.as_deref().map(unmarked) != old.map(unmarked) {
            return Err(Error::Conflict(format!(
                "{} was edited during the pull",
                names::path_of(key)
            )));
        }
        match new {
            Some(content) => group.write(&name, content.as_bytes()),
            None => at::unlinkat(&group.file, &*name, AtFlags::empty())
                .map_err(|error| group.error(&name, error)),
        }
    }
}
