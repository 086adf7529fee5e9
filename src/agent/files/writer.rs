//! Decides whether a file may be replaced, and replaces it: render, validate, rename.

use super::reload::{self, Reloader};
use super::render::{self, FileError};
use super::staging::StagingDir;
use crate::atomic::{self, FileReplacement};
use crate::context::{Context, FileState};
use crate::process;
use crate::report::Event;
use crate::settings::file::OutputFile;
use crate::settings::value::CommandLine;
use crate::store::{Origin, WatchedValues};
use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::sync::Arc;

/// Environment variable with the path of the file to validate; also expanded as an argument.
const CANDIDATE_VARIABLE: &str = "NACRE_FILE";

pub struct FileUpdater<'a> {
    context: &'a Context,
    file: &'a OutputFile,
    reloader: Option<&'a Reloader>,
    /// The inputs from which the file's current content was rendered, as far as known.
    written_inputs: WatchedValues,
}

impl<'a> FileUpdater<'a> {
    pub fn new(context: &'a Context, file: &'a OutputFile, reloader: Option<&'a Reloader>) -> Self {
        Self { context, file, reloader, written_inputs: WatchedValues::default() }
    }

    pub async fn update_file(&mut self) -> Result<FileState, FileError> {
        let (context, file) = (self.context, self.file);
        let (inputs, source) =
            (render::template_inputs(context, file), render::least_reliable_source(context, file));
        let may_fall_back = *context.may_fall_back.borrow();
        // Do not overwrite the file with possibly older data from the cache or a quorum-less node.
        if file.path.exists() && !context.store.supersedes(&inputs, &self.written_inputs) {
            let is_equal = self.file_matches_inputs(&inputs).await;
            if is_equal {
                self.written_inputs = inputs;
            }
            let is_settled = may_fall_back || is_equal && source != Origin::Cache;
            return Ok(if is_settled { FileState::Cached } else { FileState::Pending });
        }
        if source == Origin::Cache && !may_fall_back {
            return Ok(FileState::Pending);
        }
        self.replace_file(render::render_content(context, file, &inputs).await?).await?;
        if source != Origin::Cache {
            context.store.accept_values(inputs.clone());
        }
        self.written_inputs = inputs;
        Ok(if source == Origin::Confirmed { FileState::Current } else { FileState::Cached })
    }

    /// Creates a missing file from the last accepted inputs. Fails if there are none.
    pub async fn restore_from_accepted_inputs(&mut self) -> Result<(), FileError> {
        let inputs = self.context.store.accepted.borrow().clone();
        let content = render::render_content(self.context, self.file, &inputs).await?;
        if !self.file.path.exists() {
            self.replace_file(content).await?;
            self.written_inputs = inputs;
        }
        Ok(())
    }

    async fn file_matches_inputs(&self, inputs: &WatchedValues) -> bool {
        let Ok(content) = render::render_content(self.context, self.file, inputs).await else {
            return false;
        };
        let path = self.file.path.clone();
        atomic::run_blocking(move || fs::read(path)).await.is_ok_and(|old| old == content)
    }

    async fn replace_file(&self, content: Vec<u8>) -> Result<(), FileError> {
        let (context, file) = (self.context, self.file);
        let (path, attributes) = (file.path.clone(), file.attributes);
        let replacement =
            atomic::run_blocking(move || FileReplacement::new(&path, content, attributes));
        let Some(replacement) = replacement.await?.map(Arc::new) else { return Ok(()) };
        if let Some(command) = &file.validate {
            let replacement = replacement.clone();
            let staging = atomic::run_blocking(move || StagingDir::new(&replacement)).await?;
            self.validate(command, &staging.candidate).await?;
        }
        let written = atomic::run_blocking(move || replacement.prepare()).await?;
        // A child process that has not started yet needs no reload: it will read the new file.
        let is_read = context.settings.child.is_none() || *context.is_active.borrow();
        let reloader = self.reloader.filter(|_| is_read);
        // Do not await before `request_reload`, or the reloader could remove this marker.
        if reloader.is_some() {
            fs::write(reload::marker_path(&file.path), "")?;
        }
        let directory = written.commit()?;
        if let Some(reloader) = reloader {
            reloader.request_reload(&file.path);
        }
        context.file_replaced.send_replace(());
        context.report.record_event(Event::FileWritten, &file.path.display().to_string());
        Ok(atomic::run_blocking(move || directory.sync_all()).await?)
    }

    async fn validate(&self, line: &CommandLine, candidate: &Path) -> Result<(), FileError> {
        let arguments = line.0.iter().map(|argument| match argument.strip_prefix('$') {
            Some(CANDIDATE_VARIABLE) => candidate.as_os_str(),
            _ => OsStr::new(argument),
        });
        let mut command = process::build_command(&arguments.collect::<Vec<_>>());
        command.env(CANDIDATE_VARIABLE, candidate);
        let Context { settings, processes, report, .. } = self.context;
        Ok(processes.run(&mut command, settings.command_timeout, report).await?)
    }
}
