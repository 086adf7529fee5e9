//! Watches a config, without reverting to stale content from a lagging node.
//!
//! A server accepts a watch whose `cached_md5` differs from its own only after confirming that it
//! is up to date. The agent always sends one, because a file may be newer than the agent's state.
//! If the server rejects the watch, a query provides unconfirmed content instead.

use super::WatchState;
use crate::client::Connection;
use crate::client::grpc::{CallError, NOT_FOUND, Responses, UNAVAILABLE};
use crate::store::{self, Config, Origin};
use nacre_proto::typed::config::{
    GetConfigRequest, GetConfigResponse, Key, WatchConfigRequest, WatchConfigResponse,
};
use nacre_proto::typed::naming::Service;
use std::time::Duration;

const WATCH_CONFIG: &str = "/nacre.config.v1.ConfigService/WatchConfig";
const GET_CONFIG: &str = "/nacre.config.v1.ConfigService/GetConfig";

/// A placeholder that matches the MD5 of no content.
const UNKNOWN_MD5: &str = "00000000000000000000000000000000";

pub(super) async fn watch_config(watch: WatchState) {
    let context = &watch.context;
    let slot = &context.store.configs[&watch.key];
    let Service { namespace, group, name } = super::qualified_service(context, &watch.key);
    let key = Some(Key { namespace, group, data_id: name });
    let md5 = || store::slot_value(slot).and_then(|it| Some(Option::as_ref(&it)?.md5.clone()));
    let read = async |mut responses: Responses| -> Result<(), CallError> {
        loop {
            let WatchConfigResponse { absent, content, r#type, md5 } = responses.next().await?;
            watch.mark_live();
            let config = (!absent).then_some(Config { content, r#type, md5 });
            context.store.update(slot, config, Origin::Confirmed);
        }
    };
    let attempt = async |connection: &Connection| {
        let is_confirmed = store::value_source(slot) == Some(Origin::Confirmed);
        let cached_md5 = md5().filter(|_| is_confirmed).unwrap_or_else(|| UNKNOWN_MD5.to_owned());
        // Without `after_md5`, the first response is immediate and shows that the watch is live.
        let request = WatchConfigRequest { key: key.clone(), after_md5: String::new(), cached_md5 };
        let result = context.client.call_streaming(connection, WATCH_CONFIG, &request, &read).await;
        let is_rejected = matches!(result, Err(CallError::Status(UNAVAILABLE, _)));
        // Query only if the agent knows nothing about the config. If it is known to be absent, even
        // from the cache, this server could return stale content.
        let is_known = store::value_source(slot).is_some_and(|it| it != Origin::Unconfirmed);
        if is_rejected && !is_known && md5().is_none() {
            let request = GetConfigRequest { key: key.clone() };
            let query = context.client.unary(connection, GET_CONFIG, &request, Duration::ZERO);
            let config = match query.await {
                Ok(GetConfigResponse { content, r#type, md5, .. }) => {
                    Some(Config { content, r#type, md5 })
                }
                Err(CallError::Status(NOT_FOUND, _)) => None,
                Err(error) => return Err(error),
            };
            context.store.update(slot, config, Origin::Unconfirmed);
        }
        result
    };
    watch.run_with_retries(attempt).await;
}
