//! `nacre problems` and `nacre explain`.

use crate::args::{ConfigName, ExplainCommand, ServiceName};
use crate::client::{Client, Session};
use crate::config::api::Key;
use crate::error::Error;
use crate::links::describe_source;
use crate::output::{Output, format_time, pluralize, table};
use crate::restarts;
use crate::{namespace, outage};
use nacre_messages::explain::{
    ConfigVersion, ExplainedInstance, ExplanationContext, GrayRule, ServiceExplanation,
    WatchingClient,
};
use nacre_messages::problems::{ClientProblem, ClientProblems, ProblemResource};
use nacre_messages::requests::{ExplainConfig, ExplainService, ListClientProblems};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape::one_line;
use nacre_shards::problems::Kind;
use nacre_terminal::colour::Tone;
use nacre_transport::outbound::authority;
use std::net::IpAddr;

pub fn fetch_problems(
    client: &Client,
    request: &ListClientProblems,
) -> Result<ClientProblems, Error> {
    client.send(request)
}

pub fn fetch_service(
    session: &Session,
    name: &ServiceName,
    client: Option<IpAddr>,
) -> Result<ServiceExplanation, Error> {
    let client = client.map(|address| address.to_string());
    let request = ExplainService { service: session.service_params(name), client };
    session.client.send(&request)
}

/// Joins lines, which may contain the texts of clients.
fn join_lines(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| format!("{}\n", one_line(&line))).collect()
}

fn silent_lines(nodes: &[String]) -> String {
    join_lines(
        nodes
            .iter()
            .map(|node| Tone::Bad.mark(format!("node {node} IS UNREACHABLE: its data is missing"))),
    )
}

/// Finding no problem is a success only if the selection exists, and the user may read it.
pub fn list_problems(
    server: Client,
    output: Output,
    namespace: Option<String>,
    client: Option<&str>,
) -> Result<u8, Error> {
    let session = &Session { client: server, namespace: namespace.unwrap_or_default(), output };
    let request = ListClientProblems {
        namespace_id: Some(session.namespace.clone()),
        client: client.map(str::to_owned),
        strict: true,
    };
    let problems = fetch_problems(&session.client, &request)?;
    // A problem without a resource, such as a failed login, is listed for every namespace.
    let is_named = problems.rows.iter().any(|problem| names_namespace(problem, &session.namespace));
    if !is_named && !session.namespace.is_empty() {
        namespace::require_known(session)?;
    }

    session.output.print(&to_json(&problems), || {
        let mut text = problems.rows.iter().map(format_problem).collect::<Vec<_>>().join("\n");
        match problems.total - problems.rows.len() {
            _ if problems.total == 0 && !problems.silent.is_empty() => {
                text += "unknown: the nodes that responded report no problem\n"
            }
            _ if problems.total == 0 => text += "no client problems\n",
            0 => {}
            more => text += &format!("\nand {more} more; use --namespace or --client\n"),
        }
        text + &silent_lines(&problems.silent)
    })?;

    Ok(Verdict::from_search(problems.total > 0, &problems.silent).exit_code())
}

fn names_namespace(problem: &ClientProblem, namespace: &str) -> bool {
    problem.resource.iter().chain(&problem.requested).any(|it| it.namespace_id == namespace)
}

pub(crate) fn format_problem(problem: &ClientProblem) -> String {
    let mut lines = vec![Tone::Bad.mark(format!("{}: {}", problem.kind, problem.message))];
    if !problem.address.is_empty() {
        lines.extend(client_lines(problem));
    }
    for name in &problem.requested {
        let ProblemResource { r#type, namespace_id, group_name, name } = name;
        let noun = if r#type == "naming" { "service" } else { r#type };
        lines.push(format!("  asks    {noun} {group_name}/{name} in namespace {namespace_id}"));
    }
    lines.extend(problem.outage.iter().map(|it| format!("  outage  {}", outage::describe(it))));

    lines.push(format!("  remedy  {}", problem.remedy));
    join_lines(lines)
}

fn client_lines(problem: &ClientProblem) -> [String; 2] {
    let mut client = problem.address.clone();
    for (label, text) in [
        ("own address", &problem.reported_address),
        ("application", &problem.app_name),
        ("user", &problem.user),
    ] {
        client.extend((!text.is_empty()).then(|| format!(", {label} {text}")));
    }
    client.extend(problem.sdk.iter().map(|sdk| format!(", SDK {sdk}")));

    let (first, last) = (format_time(problem.first_time), format_time(problem.last_time));
    let time = match problem.count {
        _ if problem.ongoing && problem.client_ids.is_empty() => "now".to_owned(),
        _ if problem.ongoing => format!("now; connected since {first} UTC"),
        1 => format!("once, at {last} UTC"),
        count => format!("{count} times from {first} to {last} UTC"),
    };

    [format!("  client  {client}"), format!("  seen    {time}")]
}

/// Exits with 1 if a client receives nothing, and with 2 if a node is missing.
pub fn explain(session: &Session, command: &ExplainCommand) -> Result<u8, Error> {
    let receives = match command {
        ExplainCommand::Config { name, client } => explain_config(session, name, *client)?,
        ExplainCommand::Service { name, client } => explain_service(session, name, *client)?,
    };
    Ok(receives.exit_code())
}

fn explanation_verdict(context: &ExplanationContext, receives: bool) -> Verdict {
    let is_blocked = context.problems.iter().any(|it| it.kind == Kind::NotConnected.name());
    Verdict::from_search(!receives || is_blocked, &context.silent)
}

/// Why a client that listens or subscribes gets nothing.
fn obstacle(client: &WatchingClient) -> Option<&'static str> {
    let too_large = client.too_large.then_some("too large for its SDK");
    client.withheld.then_some("read permission revoked").or(too_large)
}

fn describe_connection(connected: Verdict) -> &'static str {
    match connected {
        Verdict::Yes => "This address is connected.",
        Verdict::No => {
            "This address is NOT CONNECTED over gRPC. Until it is, only HTTP gets the following."
        }
        Verdict::Unknown => {
            "It is unknown whether this address is connected: not every node has reported."
        }
    }
}

fn describe_client(client: Option<IpAddr>) -> String {
    client.map_or("By default, a client".to_owned(), |address| format!("A client at {address}"))
}

/// The heading, the verdict, and what exists instead.
fn opening(
    noun: &str,
    context: &ExplanationContext,
    verdict: String,
    obstacle: Option<&str>,
) -> Vec<String> {
    let verdict = obstacle
        .map_or(verdict, |it| format!("A client at this address does not receive it: {it}."));
    let ExplanationContext { namespace_id, group_name, name, .. } = context;
    let mut lines = Vec::from_iter(context.connected.map(|it| describe_connection(it).to_owned()));
    lines.extend([format!("{noun} {group_name}/{name} in namespace {namespace_id}"), verdict]);

    if !context.namespace_exists {
        lines.push(format!("  namespace {namespace_id} does not exist"));
    }
    lines.extend(context.matches.iter().map(|found| format!("  {found}")));

    for mirror in &context.mirrors {
        lines.push(format!("  mirror {}: {mirror}", mirror.namespace_id));
        let waiting = mirror.pending.iter().map(|it| (&it.action, &it.waits_for));
        lines.extend(
            waiting
                .map(|(action, cause)| format!("  a {action} at the origin waits for a {cause}")),
        );
    }
    lines
}

/// The table of clients and the problems. Each row is a client with its two further columns.
fn closing<'a>(
    context: &ExplanationContext,
    (verb, address): (&str, Option<IpAddr>),
    [first, second]: [&str; 2],
    clients: impl ExactSizeIterator<Item = (&'a WatchingClient, [String; 2])>,
) -> String {
    let row = |(client, [first, second]): (&WatchingClient, [String; 2])| {
        let WatchingClient { address, app_name, user, namespace_id, node, .. } = client.clone();
        let second = obstacle(client).map_or(second, str::to_owned);
        [address, app_name, user, namespace_id, node, first, second]
    };
    let header = ["CLIENT", "APPLICATION", "USER?", "NAMESPACE?", "NODE?", first, second];

    let mut text = match (clients.len(), address) {
        (0, None) => format!("\nNo client {verb} to it.\n"),
        (0, Some(address)) => format!("\nNo client at {address} {verb} to it.\n"),
        _ => format!("\n{}", table(header, clients.map(row))),
    };
    if context.has_more_clients {
        text += "and more; use --client\n";
    }
    text.extend(context.problems.iter().map(|it| format!("\n{}", format_problem(it))));
    text + &silent_lines(&context.silent)
}

fn describe_gray(gray: &GrayRule) -> String {
    match (gray.change, &*gray.expression) {
        (Some(id), _) => format!("the rollout of change {id}"),
        (None, "") => format!("gray release {}", gray.name),
        (None, expression) => format!("gray release {} ({} {expression})", gray.name, gray.r#type),
    }
}

fn describe_version(version: Option<&ConfigVersion>, group: &str) -> String {
    let Some(ConfigVersion { md5, source, link, gray }) = version else {
        return "nothing, because the config does not exist".to_owned();
    };
    let content = gray.as_ref().map_or("the regular content".to_owned(), describe_gray);
    let origin = match source {
        Some(source) => {
            let link = link.as_deref().unwrap_or_default();
            format!("{} through link {link}", describe_source(source, group))
        }
        None => "its own namespace".to_owned(),
    };
    format!("{content} from {origin}, MD5 {md5:.8}")
}

fn explain_config(
    session: &Session,
    name: &ConfigName,
    client: Option<IpAddr>,
) -> Result<Verdict, Error> {
    let key = Key::from(name);
    let request = ExplainConfig {
        data_id: key.data_id.clone(),
        group_name: key.group.clone(),
        namespace: session.namespace_param(),
        client: client.map(|address| address.to_string()),
    };
    let found = session.client.send(&request)?;

    // A connected client has labels, which may select another version than its address does.
    let connected = found.clients.iter().find(|it| it.client.namespace_id == session.namespace);
    let receives =
        connected.filter(|_| client.is_some()).map_or(&found.receives, |it| &it.receives);
    let obstacle = client.and(found.clients.iter().find_map(|it| obstacle(&it.client)));

    let has_listeners = client.is_none() && found.receives.is_some() && !found.clients.is_empty();
    let starts = has_listeners.then(|| restarts::of_config(session, &key)).flatten();
    let mut json = to_json(&found);
    json["restarts"] = to_json(&starts);

    session.output.print(&json, || {
        let version = describe_version(receives.as_ref(), &key.group);
        let verdict = format!("{} receives {version}.", describe_client(client));
        let mut lines = opening("Config", &found.context, verdict, obstacle);
        let selected = receives.as_ref().and_then(|version| version.gray.as_ref());
        let others = found.gray_rules.iter().filter(|rule| Some(*rule) != selected);
        lines.extend(
            others.map(|rule| format!("  matching clients receive {}", describe_gray(rule))),
        );

        let clients = found.clients.iter().map(|it| {
            let state = match it.current {
                true if it.receives.is_none() => "-",
                true => "up to date",
                false => "OUTDATED",
            };
            let version = describe_version(it.receives.as_ref(), &it.client.group_name);
            (&it.client, [version, Tone::Warning.mark_if(!it.current, state)])
        });
        let columns = ["RECEIVES", "STATE"];
        join_lines(lines)
            + &closing(&found.context, ("listens", client), columns, clients)
            + &starts.as_ref().map(restarts::describe).unwrap_or_default()
    })?;
    Ok(explanation_verdict(&found.context, receives.is_some() && obstacle.is_none()))
}

fn instance_row(instance: &ExplainedInstance, group: &str) -> [String; 5] {
    let drained =
        instance.drain.as_ref().map(|it| format!("not sent: {}", crate::drain::describe(it)));
    let status = match &*instance.status {
        "available" => "used",
        "protected" => "used: unhealthy, but the protection threshold is reached",
        "unhealthy" => "not used: unhealthy",
        "zero-weight" => "not used: weight 0",
        "no-metadata" => {
            "not used: its Dubbo metadata is not linked; check --dubbo and --interfaces"
        }
        "disabled" => drained.as_deref().unwrap_or("not sent: disabled"),
        "other-cluster" => "not sent: the client selects other clusters",
        other => other,
    };
    let suffix = if instance.overridden { " (edited by an operator)" } else { "" };
    [
        authority(&instance.ip, u16::try_from(instance.port).ok()),
        instance.cluster_name.clone(),
        instance.weight.to_string(),
        instance.source.as_ref().map_or("own".to_owned(), |it| describe_source(it, group)),
        Tone::Warning.mark_if(instance.status != "available", format!("{status}{suffix}")),
    ]
}

fn explain_service(
    session: &Session,
    name: &ServiceName,
    client: Option<IpAddr>,
) -> Result<Verdict, Error> {
    let found = fetch_service(session, name, client)?;
    let is_usable = |it: &&ExplainedInstance| matches!(&*it.status, "available" | "protected");
    // The server omits only usable instances, unless it lists none.
    let listed = found.instances.iter().filter(is_usable).count();
    let usable = listed + if listed > 0 { found.instance_count - found.instances.len() } else { 0 };
    let obstacle = client.and(found.clients.iter().find_map(|it| obstacle(&it.client)));

    session.output.print(&to_json(&found), || {
        let all = pluralize(found.instance_count, "instance");
        let verdict = match found.instance_count {
            0 => format!(
                "{} receives no instances, because none is listed.",
                describe_client(client)
            ),
            _ => format!("{} can use {usable} of {all}.", describe_client(client)),
        };
        let mut lines = opening("Service", &found.context, verdict, obstacle);
        lines.extend(found.outage.iter().map(|it| format!("  {}", outage::describe(it))));
        lines.extend(found.link.iter().map(|link| format!("  link {link} applies to this name")));
        if !found.clusters.is_empty() {
            lines.push(format!("  it selects only the clusters {}", found.clusters));
        }
        for instance in &found.instances {
            let address = authority(&instance.ip, u16::try_from(instance.port).ok());
            lines.extend(instance.hidden_metadata.iter().map(|it| format!("  {address}: {it}")));
        }
        if found.protected {
            let threshold = found.protect_threshold;
            lines.push(format!(
                "  the healthy share is at most the protection threshold, {threshold}"
            ));
        }

        let mut text = join_lines(lines);
        if !found.instances.is_empty() {
            let rows = found.instances.iter().map(|it| instance_row(it, &name.group));
            text +=
                &format!("\n{}", table(["ADDRESS", "CLUSTER", "WEIGHT", "FROM", "STATUS"], rows));
        }
        let clients = found.clients.iter().map(|it| {
            let clusters = if it.clusters.is_empty() { "all" } else { &it.clusters };
            (&it.client, [clusters.to_owned(), "subscribed".to_owned()])
        });
        text + &closing(&found.context, ("subscribes", client), ["CLUSTERS", "STATE"], clients)
    })?;
    Ok(explanation_verdict(&found.context, usable > 0 && obstacle.is_none()))
}
