//! The verdict on the cluster's health: `/v3/console/nacre/verdict`.

use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::health::monitor::current_health;
use nacre_messages::health::ClusterHealth;
use nacre_shards::message::result::CallError;

pub async fn get_summary(api: &Api) -> Result<Json<ClusterHealth>, CallError> {
    Ok(Json::new(&current_health(control(api)).await.without_details()))
}

pub async fn get_details(api: &Api, input: &Input<'_>) -> Result<Json<ClusterHealth>, CallError> {
    match ReadAccess::new(api, input).is_on_call() {
        true => Ok(Json::new(&current_health(control(api)).await)),
        false => get_summary(api).await,
    }
}
