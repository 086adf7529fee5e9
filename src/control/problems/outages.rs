//! Makes the problems agree with the table of outages.

use crate::context::Context;
use nacre_messages::problems::{ClientProblem, ProblemResource};
use nacre_shards::auth::ResourceKind;
use nacre_shards::config::sharing::record::Kind as Module;
use nacre_shards::problems::Kind;
use nacre_timeline::outages::{Outage, Outages};

/// The service of a client that gets no instance.
pub fn missing_service(problem: &ClientProblem) -> Option<[&str; 3]> {
    if problem.kind != Kind::NoProviders.name() {
        return None;
    }

    let ProblemResource { namespace_id, group_name, name, .. } = problem.resource.as_ref()?;
    Some([namespace_id, group_name, name])
}

/// Whether the outage of the service, or of one that it links to, was dismissed, and none is open.
pub fn is_dismissed(cx: &Context, outages: &Outages, service: [&str; 3]) -> bool {
    let rules = cx.tables.sharing().rules();
    let all = || rules.sources(Module::Service, service).chain([service]);
    all().any(|it| outages.is_dismissed(it)) && all().all(|it| outages.find(it).is_none())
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
