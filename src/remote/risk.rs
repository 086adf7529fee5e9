//! What a command does before a step that may be a mistake, such as a deletion on a server that
//! nobody has named. Scripts of earlier releases rely on these steps, so by default they proceed.

use crate::client::Client;
use crate::error::Error;
use crate::http::{HttpClient, HttpError};
use crate::output::note;
use crate::request::Encoded;
use crate::variable::{self, Environment};
use clap::ValueEnum;
use nacre_messages::reasons::ReasonCode;
use nacre_runtime::escape;
use std::io::{self, IsTerminal};

/// The response to a risk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OnRisk {
    Ask,
    Warn,
    Refuse,
}

impl OnRisk {
    /// Selects the response from the flag or the variable. Without a terminal, `Ask` is `Warn`.
    ///
    /// # Errors
    /// The variable has an invalid value.
    pub fn select(flag: Option<Self>, environment: &Environment) -> Result<Self, Error> {
        let selected = match (flag, variable::get_variable(environment, variable::ON_RISK)) {
            (Some(flag), _) => flag,
            (None, None) => Self::Ask,
            (None, Some(text)) => Self::from_str(text, false).map_err(|_| {
                Error::Input(format!("invalid {}: expected ask, warn or refuse", variable::ON_RISK))
            })?,
        };

        Ok(if selected == Self::Ask && !can_ask() { Self::Warn } else { selected })
    }

    /// Succeeds if the command may proceed despite `risk`. `remedy` says how to avoid it.
    pub fn confirm(self, risk: &str, remedy: &str) -> Result<(), Error> {
        match self {
            Self::Ask => ask(risk),
            Self::Warn => {
                note(&format!("warning: {risk}; {remedy}"));
                Ok(())
            }
            Self::Refuse => Err(Error::Input(format!("refused: {risk}; {remedy}"))),
        }
    }

    /// Sends an edit whose risk only the server knows. `request` builds it for a value of `force`.
    pub(crate) fn send_edit(
        self,
        client: &Client,
        is_forced: bool,
        request: &dyn Fn(Option<bool>) -> Encoded,
    ) -> Result<(), Error> {
        let send = |http: &HttpClient, force| request(Some(force)).send_to(http).map(drop);

        if !is_forced {
            let risk = client.call(|http| match send(http, false) {
                Ok(()) => Ok(None),
                Err(error) if self == Self::Refuse => Err(error),
                Err(error) => risk_in_refusal(&error).map(Some).ok_or(error),
            })?;
            let Some(risk) = risk else { return Ok(()) };
            self.confirm(&escape::one_line(&risk), "use --force if that is intended")?;
        }
        client.call(|http| send(http, true))
    }
}

/// What the edit would break, if `force=true` would permit it.
fn risk_in_refusal(error: &HttpError) -> Option<String> {
    let reason = error.reason.as_ref()?;
    reason.has_code(ReasonCode::ForceRequired).then(|| reason.text.clone())
}

/// Whether a user is there to read a question and to answer it.
pub fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks at the terminal, and returns whether the answer is yes.
pub fn agrees(question: &str) -> Result<bool, Error> {
    eprint!("nacre: {} [y/N] ", escape::one_line(question));

    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Error::Input(format!("failed to read the answer: {error}")))?;

    Ok(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}

/// Any answer but yes cancels the command.
fn ask(risk: &str) -> Result<(), Error> {
    match agrees(&format!("{risk}. Continue?"))? {
        true => Ok(()),
        false => Err(Error::Input("cancelled; nothing was changed".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_messages::reason;

    #[test]
    fn risk_is_recognized_only_by_its_code() {
        let mut truncated = HttpError::new(409, "link a/b, link a/c, li");
        assert_eq!(risk_in_refusal(&truncated), None);

        truncated.reason = Some(Box::new(reason!(ForceRequired, "links break")));
        assert_eq!(risk_in_refusal(&truncated).as_deref(), Some("links break"));

        let uncoded = HttpError::new(400, "no export: export it first, or use --force");
        assert_eq!(risk_in_refusal(&uncoded), None);
    }
}
