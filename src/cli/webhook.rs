//! `nacre webhook`.

use crate::cli::cluster::command_error;
use crate::cli::command::WebhookAction;
use nacre_admin::commands::webhooks::format_text;
use nacre_admin::commands::wire::{CommandError, CommandResult, Request, decode};
use nacre_messages::webhooks::WebhookTests;
use nacre_remote::release::Feature;

/// Returns the output and the exit code. `send` passes a request to the selected node.
pub fn run(
    action: &WebhookAction,
    send: impl FnOnce(&Request) -> CommandResult,
) -> Result<(String, u8), CommandError> {
    let WebhookAction::Test { number, json } = *action;
    let response = send(&Request::TestWebhooks { number }).map_err(explain_unknown_request)?;
    let tests: WebhookTests = decode(&response)?;

    let text = if json { format!("{response:#}\n") } else { format_text(&tests) };
    let has_failed = tests.webhooks.iter().any(|it| it.error.is_some());
    Ok((text, has_failed.into()))
}

/// Releases up to 0.4.0 respond with the error of their JSON parser.
fn explain_unknown_request(error: CommandError) -> CommandError {
    match error.text.contains("unknown variant") {
        true => command_error(Feature::WEBHOOK_TEST.missing()),
        false => error,
    }
}
