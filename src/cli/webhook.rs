//! `nacre webhook`.

use crate::cli::command::WebhookAction;
use nacre_admin::commands::webhooks::format_text;
use nacre_admin::commands::wire::{CommandError, CommandResult, Request, decode};
use nacre_messages::webhooks::WebhookTests;

/// Returns the output and the exit code. `send` passes a request to the selected node.
pub fn run(
    action: &WebhookAction,
    send: impl FnOnce(&Request) -> CommandResult,
) -> Result<(String, u8), CommandError> {
    let WebhookAction::Test { number, json } = *action;
    let response = send(&Request::TestWebhooks { number })?;
    let tests: WebhookTests = decode(&response)?;

    let text = if json { format!("{response:#}\n") } else { format_text(&tests) };
    let has_failed = tests.webhooks.iter().any(|it| it.error.is_some());
    Ok((text, has_failed.into()))
}
