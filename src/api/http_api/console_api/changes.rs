//! A long poll for changes of a service: `/v3/console/nacre/changes`. It lets a page show a change
//! immediately without polling.

use super::{Api, Refused};
use crate::http_api::input::Input;
use crate::http_api::{identity, unexpected};
use futures_lite::future;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_transport::http1::pause;
use serde_json::{Value, json};
use std::time::Duration;

/// Seconds that a request is held. Proxies time out requests after a minute.
const HELD_SECONDS: u16 = 25;

/// Additional seconds for sending the response.
const BEYOND_SECONDS: u16 = 5;

/// The revision of a service, once it is higher than `since`; the same one if nothing has changed.
pub async fn of_service(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let wrong =
        |_| Refused::invalid("invalid cursor 'since': expected the value from a previous response");
    let since =
        input.get("since").map_or(Ok(0), |text| text.trim().parse::<u64>().map_err(wrong))?;
    let name = input.name()?;
    if let Some(patience) = input.patience {
        patience.lasts(HELD_SECONDS + BEYOND_SECONDS);
    }
    let changed = api.shard_client.ask_held(Call::Follow { name, after: since }, Call::Unfollow);
    let changed = async { Some(changed.await) };
    let unchanged = async {
        pause(Duration::from_secs(HELD_SECONDS.into())).await;
        None
    };
    let revoked = async {
        let denial = api.authenticator.revoked(input.who.as_ref().map(|who| &who.user)).await;
        Some(Answer::Refused(identity::of_denial(denial)))
    };
    match future::or(revoked, future::or(changed, unchanged)).await {
        Some(Answer::View(view)) => Ok(json!({ "since": view.revision })),
        Some(Answer::Refused(refused)) => Err(refused),
        Some(other) => Err(unexpected(&other)),
        None => Ok(json!({ "since": since })),
    }
}
