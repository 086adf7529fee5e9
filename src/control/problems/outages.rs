//! Makes the problems agree with the table of outages.

use nacre_messages::problems::{ClientProblem, ProblemResource};
use nacre_shards::auth::ResourceKind;
use nacre_shards::problems::Kind;
use nacre_timeline::outages::Outage;

/// The service of a client that gets no instance.
pub fn missing_service(problem: &ClientProblem) -> Option<[&str; 3]> {
    if problem.kind != Kind::NoProviders.name() {
        return None;
    }

    let ProblemResource { namespace_id, group_name, name, .. } = problem.resource.as_ref()?;
    Some([namespace_id, group_name, name])
}

/// Describes an open outage for which no client is listed, as when its subscribers have crashed.
pub fn to_problem(outage: &Outage, now_ms: u64) -> ClientProblem {
    let resource = ProblemResource {
        r#type: ResourceKind::Naming.text().to_owned(),
        namespace_id: outage.service.namespace.clone(),
        group_name: outage.service.group.clone(),
        name: outage.service.name.clone(),
    };

    ClientProblem {
        kind: Kind::NoProviders.name().to_owned(),
        resource: Some(resource),
        ongoing: true,
        count: 1,
        first_time: outage.since_ms,
        last_time: now_ms,
        outage: outage.to_message(),
        ..ClientProblem::default()
    }
}
