//! The problems of the clients of all nodes: `/v3/console/nacre/problems`.

use crate::controllers::{RequestCaller, control};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::applications::list::has_client;
use nacre_control::problems::{Selection, collect, concerns_client};
use nacre_messages::problems::{ClientProblem, ClientProblems};
use nacre_messages::requests::ListClientProblems;
use nacre_shards::message::result::CallError;

pub async fn list_problems(
    api: &Api,
    input: &Input<'_>,
    request: ListClientProblems,
) -> Result<Json<ClientProblems>, CallError> {
    let (namespace, client) =
        (request.namespace_id.as_deref(), request.client.as_deref().map(str::trim));
    let selection = Selection {
        namespace,
        is_candidate: &|problem| namespace.is_none_or(|it| concerns_namespace(problem, it)),
        is_wanted: &|problem| client.is_none_or(|it| concerns_client(problem, it)),
        names: None,
    };
    let caller = RequestCaller { api, input };
    let problems = collect(control(api), &caller, selection).await?;

    let is_all_clear = problems.total == 0 && problems.silent.is_empty();
    if request.strict && is_all_clear {
        check_selection(&caller, namespace, client).await?;
    }
    Ok(Json::new(&problems))
}

/// Fails if the caller could not have seen a problem of the selected clients.
async fn check_selection(
    caller: &RequestCaller<'_>,
    namespace: Option<&str>,
    client: Option<&str>,
) -> Result<(), CallError> {
    let namespaces = caller.select_namespaces(namespace).await?;
    let Some(client) = client else { return Ok(()) };

    let _permit = caller.api.searches.acquire()?;
    if has_client(control(caller.api), caller, namespaces, client.to_owned()).await? {
        return Ok(());
    }
    Err(CallError::invalid(format!(
        "it is unknown whether {client:.256} has problems: no running application that you may see \
         has this name, address or connection"
    )))
}

fn concerns_namespace(problem: &ClientProblem, namespace: &str) -> bool {
    problem.resource.as_ref().is_none_or(|resource| resource.namespace_id == namespace)
        || problem.matches.iter().any(|found| found.namespace_id == namespace)
}
