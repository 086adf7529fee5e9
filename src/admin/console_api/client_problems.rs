//! The problems of the clients of all nodes: `/v3/console/nacre/problems`.

use crate::controllers::{RequestCaller, control};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::problems::{Selection, collect, concerns_client};
use nacre_messages::problems::{ClientProblem, ClientProblems};
use nacre_shards::message::result::CallError;

pub async fn list_problems(
    api: &Api,
    input: &Input<'_>,
) -> Result<Json<ClientProblems>, CallError> {
    let (namespace, client) = (input.get("namespaceId"), input.get("client").map(str::trim));
    let selection = Selection {
        namespace,
        is_candidate: &|problem| namespace.is_none_or(|it| concerns_namespace(problem, it)),
        is_wanted: &|problem| client.is_none_or(|it| concerns_client(problem, it)),
        names: None,
    };
    Ok(Json::new(&collect(control(api), &RequestCaller { api, input }, selection).await?))
}

fn concerns_namespace(problem: &ClientProblem, namespace: &str) -> bool {
    problem.resource.as_ref().is_none_or(|resource| resource.namespace_id == namespace)
        || problem.matches.iter().any(|found| found.namespace_id == namespace)
}
