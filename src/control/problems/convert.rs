//! Converts a node's record of a problem to its message.

use nacre_messages::problems::{ClientProblem, NearMatch, Permission, ProblemResource};
use nacre_shards::auth::{ResourceKind, api_token};
use nacre_shards::problems::{Kind, Problem, Target, sdk};

pub fn to_message(problem: &Problem, matches: Vec<NearMatch>, ongoing: bool) -> ClientProblem {
    let Problem { kind, client, target, detail, .. } = problem;
    let is_denial = matches!(kind, Kind::PermissionDenied | Kind::PolicyDenied);
    let permission = target.as_ref().filter(|_| is_denial).map(|target| Permission {
        resource: permission_resource(target),
        action: detail.to_string(),
    });

    let (address, reported_address) = match kind {
        // The instance's address may be a host name.
        Kind::ForbiddenTarget | Kind::Drained => {
            (client.reported_address.to_string(), String::new())
        }
        _ => (client.address.to_string(), client.reported_address.to_string()),
    };

    ClientProblem {
        kind: kind.name().to_owned(),
        address,
        reported_address,
        client_ids: Vec::from_iter(client.id()),
        app_name: client.app.to_string(),
        user: client.user.to_string(),
        resource: target.as_ref().and_then(to_resource),
        requested: problem.requested.iter().filter_map(|(target, _)| to_resource(target)).collect(),
        sdk: (!problem.sdk.is_empty()).then(|| problem.sdk.to_string()),
        jvm_option: jvm_option(problem).map(str::to_owned),
        permission,
        detail: if is_denial { String::new() } else { detail.to_string() },
        matches,
        ongoing,
        count: problem.count,
        first_time: problem.first_ms,
        last_time: problem.last_ms,
        ..ClientProblem::default()
    }
}

/// The remedy for a config client that may have no thread with which to log in again.
fn jvm_option(problem: &Problem) -> Option<&'static str> {
    use Kind::{ExpiredToken, InvalidToken, NoCredentials, OverdueToken};
    let needs_login =
        matches!(problem.kind, OverdueToken | ExpiredToken | InvalidToken | NoCredentials);
    let is_config_client = problem.target.as_ref()?.kind == Some(ResourceKind::Config);
    let has_api_token = problem.client.user.starts_with(api_token::USER_PREFIX);

    sdk::login_thread_option(&problem.sdk)
        .filter(|_| needs_login && is_config_client && !has_api_token)
}

fn to_resource(target: &Target) -> Option<ProblemResource> {
    Some(ProblemResource {
        r#type: target.kind?.text().to_owned(),
        namespace_id: target.namespace.to_string(),
        group_name: target.group.to_string(),
        name: target.name.to_string(),
    })
}

/// The narrowest resource of a permission that covers the target.
fn permission_resource(target: &Target) -> String {
    let Some(kind) = target.kind else { return target.name.to_string() };
    let [group, name] =
        [&*target.group, &target.name].map(|it| if it.is_empty() { "*" } else { it });
    format!("{}:{group}:{}/{name}", target.namespace, kind.text())
}
