//! `nacre config edit`. The edited file is deleted only if the server has its text.

use super::api::{self, Config, Key};
use super::content::{self, ContentValidator, FormatCheck};
use super::editor::{Editor, PrivateFile};
use super::not_found_error;
use super::single::SingleWrite;
use crate::args::EditorArgs;
use crate::client::Session;
use crate::error::Error;
use crate::key_text::{self, Review};
use crate::output::{note, note_lines};
use crate::pasted::quote;
use crate::plan::{Origin, PROPOSAL_HINT};
use crate::risk;
use nacre_messages::changes::{ItemContents, ItemVersion};
use nacre_runtime::escape;
use nacre_terminal::colour::mark_diff;
use serde_json::Value;
use std::time::Duration;

/// An editor that exits sooner has probably left the file open in a window.
const WAITING_EDITOR_MIN: Duration = Duration::from_secs(2);

pub struct Edit<'a> {
    pub args: &'a EditorArgs,
    pub editor: Editor,
    pub check_format: FormatCheck,
}

impl Edit<'_> {
    pub fn run(&self, session: &mut Session) -> Result<(), Error> {
        let key = Key::from(&self.args.name);
        let base = api::get_config(session, &key)?.ok_or_else(|| not_found_error(session, &key))?;
        if base.is_client_encrypted() {
            return Err(api::client_encrypted_error(&key));
        }

        let file = PrivateFile::create(&key.data_id, &base.content)?;
        // A signal may end this process before it can say where the text is.
        note(&format!("editing {}", file.path().display()));
        let result = self.edit(&file, &base).and_then(|text| self.publish(session, &base, &text));

        let is_saved = matches!(result, Ok(()) | Err(Error::Undelivered(_)));
        let is_original =
            |text: String| without_added_line_break(&base.content, &text) == base.content;
        let has_no_edit = !file.path().exists() || file.read().is_ok_and(is_original);
        if has_no_edit && result.is_err() && file.has_siblings() {
            let hint = format!("The editor has left files in {}", file.directory().display());
            return result.map_err(|error| error.with_hint(&hint));
        }
        if is_saved && !self.args.mode.dry_run || has_no_edit {
            file.remove();
            return result;
        }

        let recovery = self.describe_recovery(session, &base, &file, result.as_ref().err());
        result.map_err(|error| error.with_hint(&recovery))?;
        note_lines(&escape::multiline(&recovery));
        Ok(())
    }

    fn format_check(&self) -> Option<FormatCheck> {
        (!self.args.no_validate).then_some(self.check_format)
    }

    /// Returns a valid text. At a terminal, the user may correct an invalid one.
    fn edit(&self, file: &PrivateFile, base: &Config) -> Result<String, Error> {
        let mut rejected = None;
        loop {
            let duration = self.editor.open(file)?;
            let mut text = without_added_line_break(&base.content, &file.read()?).to_owned();
            content::drop_new_mark(&mut text, |it| it == base.content);
            if text == base.content {
                if duration < WAITING_EDITOR_MIN {
                    note(
                        "the editor has returned immediately; let it wait, as in EDITOR='code --wait'",
                    );
                }
                return Ok(text);
            }

            let mut validator = ContentValidator::default();
            validator.check(
                self.format_check(),
                &base.key,
                false,
                &base.metadata.config_type,
                &text,
            );
            let Err(error) = validator.finish() else { return Ok(text) };
            if !risk::can_ask() || rejected.as_ref() == Some(&text) {
                return Err(error);
            }

            note_lines(&escape::multiline(&error.to_string()));
            if !risk::agrees(&format!("Your text is in {}. Edit it again?", file.path().display()))?
            {
                return Err(Error::Input("cancelled; nothing was published".to_owned()));
            }
            rejected = Some(text);
        }
    }

    fn publish(&self, session: &mut Session, base: &Config, text: &str) -> Result<(), Error> {
        let (key, mode) = (&base.key, &self.args.mode);
        let origin = Origin::Person(self.format_check());
        if text == base.content {
            let new = Some((text, &base.metadata));
            return SingleWrite { key, current: Some(base), new, origin, mode }
                .run(session, "Edit");
        }
        self.print_difference(session, base, text)?;

        // Attributes that were changed meanwhile are no conflict, and must not be reverted.
        let current = api::get_config(session, key)?.filter(|it| it.content == base.content);
        let current = current.ok_or_else(|| {
            Error::Conflict(format!("{key} was changed or deleted while you edited it"))
        })?;

        let new = Some((text, &current.metadata));
        SingleWrite { key, current: Some(&current), new, origin, mode }.run(session, "Edit")
    }

    fn print_difference(&self, session: &Session, base: &Config, text: &str) -> Result<(), Error> {
        let version = |content: &str| {
            let r#type = base.metadata.config_type.clone();
            Some(ItemVersion { content: content.to_owned(), r#type, ..ItemVersion::default() })
        };
        let (before, after) = (version(&base.content), version(text));
        let contents = ItemContents { digest: String::new(), before, after };
        let review = Review::new(&base.key.data_id, &contents, self.args.secrets.show_secrets);

        // The masked texts may be equal, but the keys say which secret differs.
        let is_masked = review.hunks != key_text::unmasked_hunks(&contents);
        let keys = if is_masked { review.summary() } else { String::new() };
        let heading = format!("--- server/{0}\n+++ edited/{0}\n", base.key);

        if session.output.json {
            let text = format!("the difference:\n{heading}{}{keys}", review.hunks);
            note_lines(escape::multiline(&text).trim_end());
            return Ok(());
        }
        session.output.print(&Value::Null, || heading + &mark_diff(&review.hunks) + &keys)
    }

    /// Says where the text is, and which command publishes it.
    fn describe_recovery(
        &self,
        session: &Session,
        base: &Config,
        file: &PrivateFile,
        error: Option<&Error>,
    ) -> String {
        let name = format!("{} -g {}", quote(&base.key.data_id), quote(&base.key.group));
        let path = file.path().display().to_string();

        let mut mode = self.args.mode.clone();
        if matches!(error, Some(Error::Denied(text)) if text.ends_with(PROPOSAL_HINT)) {
            (mode.proposal.propose, mode.wait) = (true, false);
        }
        let validation = if self.args.no_validate { " --no-validate" } else { "" };
        let options = format!("{validation}{}", mode.to_options());
        let put = session.command(&format!("config put {name} {}{options}", quote(&path)));

        let steps = match error {
            Some(Error::Conflict(_)) => format!(
                "Merge the server's version into it. `{} --json` shows that, and its MD5. Then \
                 publish it:\n  {put} --if-md5 MD5",
                session.command(&format!("config get {name}"))
            ),
            _ => format!("To publish it:\n  {put} --if-md5 {}", base.md5),
        };
        let secrecy = if base.key.is_encrypted() { ", which is not encrypted" } else { "" };
        let directory = file.directory().display();
        format!("Your text is kept in {path}\n{steps}\nThen delete {directory}{secrecy}.")
    }
}

/// Many editors add a final line break when they save. It would change a value such as `true`.
fn without_added_line_break<'a>(original: &str, edited: &'a str) -> &'a str {
    if original.ends_with('\n') {
        return edited;
    }
    edited.strip_suffix("\r\n").or(edited.strip_suffix('\n')).unwrap_or(edited)
}
