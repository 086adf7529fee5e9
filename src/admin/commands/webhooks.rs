//! `nacre webhook test`: sends a test event from a running node, and shows the replies.

use super::wire::{CommandError, CommandResult};
use futures_util::future::try_join_all;
use nacre_messages::to_json;
use nacre_messages::webhooks::{WebhookTest, WebhookTests};
use nacre_node::audit;
use nacre_node::audit::action::{Action, Object, ServerAction};
use nacre_node::hooks::webhook::{self, Queue, Webhooks};
use nacre_node::telemetry::members::{MemberStatus, Members};
use nacre_runtime::escape::one_line;
use nacre_runtime::executor::run_on_new_thread;
use std::sync::Arc;

/// Tests the webhook `number`, or all concurrently. The limit of admin requests bounds the threads.
pub(super) async fn test(
    webhooks: &Webhooks,
    members: &Members,
    number: Option<u8>,
    now_ms: u64,
) -> CommandResult {
    let number = number.map(|it| it.to_string());
    let number = number.as_deref();
    let object = Object::Webhook(number.map(str::to_owned));
    audit::describe_change(Action::Server(ServerAction::TestWebhook), object);

    let selected = webhooks.0.iter().filter(|it| number.is_none() || it.settings.number == number);
    let webhooks = try_join_all(selected.map(|it| test_one(it.clone(), now_ms))).await?;
    if webhooks.is_empty() {
        let key = format!("nacre.webhook.{}.url", number.unwrap_or("1"));
        return Err(CommandError::rejected(format!(
            "no webhook to test: the node was started without {key}"
        )));
    }

    let members = members.snapshot();
    let local = members.iter().find(|it| it.status == MemberStatus::Local);
    let node = local.map(|it| it.address.clone()).unwrap_or_default();
    Ok(to_json(&WebhookTests { node, webhooks }))
}

async fn test_one(queue: Arc<Queue>, now_ms: u64) -> Result<WebhookTest, CommandError> {
    let send = move || {
        let attempt = webhook::send_test(&queue, now_ms);
        WebhookTest {
            name: webhook::name(queue.settings.number),
            receiver: queue.settings.route(),
            format: queue.settings.format.name().to_owned(),
            error: attempt.error().map(str::to_owned),
            status: attempt.status,
            reply: attempt.reply,
        }
    };

    let result = run_on_new_thread("webhook", send).await;
    result.map_err(|error| CommandError::cannot_run(format!("failed to start a thread: {error}")))
}

/// Formats the result of each webhook, with the receivers' texts escaped.
pub fn format_text(tests: &WebhookTests) -> String {
    let mut lines = Vec::new();
    for WebhookTest { name, receiver, format, status, reply, error } in &tests.webhooks {
        let result = if error.is_none() { "delivered" } else { "FAILED" };
        lines.push(format!("{name} ({format}) to {receiver}: {result}"));
        lines.extend(error.as_ref().map(|error| format!("  cause  {error}")));
        lines.extend(status.map(|status| format!("  reply  HTTP {status} {reply}")));
    }

    if !tests.node.is_empty() {
        lines.push(format!("sent by {}; the other nodes were not tested", tests.node));
    }
    lines.iter().map(|line| one_line(line.trim_end()).into_owned() + "\n").collect()
}
