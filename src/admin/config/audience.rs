//! The numbers of listeners in the config list, and the listeners of gray releases.

use crate::coded_error::coded_error_reply;
use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::{HandlerError, HandlerResult};
use nacre_api::http_api::input::{Input, missing_param};
use nacre_api::http_api::route::Version;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::audience::counts::{ClusterCounts, ListenerCountsQuery, count_listeners};
use nacre_control::audience::gray::{AudienceQuery, find_audience};
use nacre_messages::audience::{ConfigAudience, ListenerCounts};
use nacre_messages::reason;
use nacre_messages::requests::{CountListeners, GetAudience};
use nacre_proto::code::Code;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::ResourceKind;
use nacre_shards::config::gray::LABEL_RULE_TYPE;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use nacre_types::ResourceName;
use std::collections::BTreeSet;

/// The console's largest page.
const NAMES_MAX: usize = 500;

/// Counts the listeners of the named configs. Omits those that the caller may not read.
pub async fn get_listener_counts(
    api: &Api,
    input: &Input<'_>,
    request: CountListeners,
) -> HandlerResult<Json<ListenerCounts>> {
    let namespace = request.namespace.id();
    let reader = ReadAccess::new(api, input);
    reader.require_configs(input, namespace)?;

    let mut names = BTreeSet::new();
    for (index, name) in request.configs.split(',').enumerate() {
        let Some((group, data_id)) = name.split_once('/').filter(|_| index < NAMES_MAX) else {
            let text = format!("invalid configs: expected up to {NAMES_MAX} of group/dataId");
            return Err(CallError::invalid(text).into());
        };
        if reader.may_read(ResourceKind::Config, [namespace, group, data_id]) {
            names.insert(name.to_owned());
        }
    }

    let query = ListenerCountsQuery { namespace: namespace.to_owned(), names: Some(names.clone()) };
    let found = count_listeners(control(api), query).await?;
    let counts = names.iter().map(|name| (name.clone(), found.get(name))).collect();
    Ok(Json::new(&ListenerCounts { counts, silent: found.silent }))
}

/// The counts for the filter `withoutListeners`. Fails unless all nodes respond, because people
/// delete what this filter finds.
pub async fn counts_for_filter(api: &Api, namespace: &str) -> HandlerResult<ClusterCounts> {
    let _searching = api.searches.acquire()?;
    let query = ListenerCountsQuery { namespace: namespace.to_owned(), names: None };
    let counts = count_listeners(control(api), query).await?;
    if counts.silent.is_empty() {
        return Ok(counts);
    }

    let node = counts.silent.join(", ");
    let reason = reason!(NodeUnreadable, "node {node} is unreachable", node);
    let text = format!("it is unknown which configs have no listeners: {reason}");
    let error = CallError::new(ErrorKind::Busy, Code::ResultServerError, text);
    Err(HandlerError::Response(Box::new(coded_error_reply(&error, &reason))))
}

/// Groups a config's listeners by gray release. With a rule, also lists those that match it.
pub async fn get_audience(
    api: &Api,
    _: &Input<'_>,
    request: GetAudience,
) -> HandlerResult<Json<ConfigAudience>> {
    let parts = request.config.to_array();
    let name = validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    let name = ResourceName::new(name.namespace, name.group, name.data_id);

    let mut rule = None;
    if let Some(expression) = request.gray_rule_exp.as_deref() {
        let kind = request.gray_type.as_deref().unwrap_or(LABEL_RULE_TYPE);
        let version = request
            .gray_version
            .as_deref()
            .ok_or_else(|| missing_param("grayVersion", Version::V3))?;
        rule = Some([kind, version, expression].map(|it| it.trim().to_owned()));
    }

    let audience = find_audience(control(api), AudienceQuery { name, rule }).await?;
    Ok(run_blocking(move || Json::new(&audience)).await)
}
