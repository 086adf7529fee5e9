//! `/v3/console/nacre/changes`: a long poll that lets the console show service changes immediately.

use futures_lite::future;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::typed_request::raw_name;
use nacre_api::http_api::{Api, identity};
use nacre_messages::requests::WatchService;
use nacre_messages::services::ServiceRevision;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult};
use nacre_transport::http1::pause;
use std::time::Duration;

/// How long a long poll waits for changes. Many proxies time out after one minute.
const HOLD_SECONDS: u16 = 25;

/// The seconds added to [`HOLD_SECONDS`] in the connection's deadline, to send the response.
const GRACE_SECONDS: u16 = 5;

/// Waits for a service's revision to exceed `since` and returns it, or `since` on timeout.
pub async fn wait_for_change(
    api: &Api,
    input: &Input<'_>,
    request: WatchService,
) -> Result<Json<ServiceRevision>, CallError> {
    let since = request.since.unwrap_or(0);
    let name = raw_name(&request.service);
    if let Some(deadline) = input.deadline {
        deadline.extend_to(HOLD_SECONDS + GRACE_SECONDS);
    }
    let changed = api.shard_client.call_cancellable(
        Call::Watch { name, after: since, merges: false, is_consumer: false },
        Call::CancelWatch,
    );
    let changed = async { Some(changed.await) };
    let unchanged = async {
        pause(Duration::from_secs(HOLD_SECONDS.into())).await;
        None
    };
    let revoked = async {
        let denial = api
            .authenticator
            .wait_until_revoked(input.claims.as_ref().map(|claims| &claims.user))
            .await;
        Some(CallResult::Rejected(identity::denial_to_error(denial)))
    };
    match future::or(revoked, future::or(changed, unchanged)).await {
        Some(CallResult::View(view)) => Ok(Json::new(&ServiceRevision { since: view.revision })),
        Some(CallResult::Rejected(rejection)) => Err(rejection),
        Some(other) => Err(unexpected_result(&other)),
        None => Ok(Json::new(&ServiceRevision { since })),
    }
}
