//! `nacre sharing`: manages the exports and links that share resources between namespaces.

use crate::args::ServiceName;
use crate::args::sharing::{ConsumerArgs, LinkArgs, ResourceSelector, SharingCommand};
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::listing::{Listing, Part};
use crate::output::{note, table};
use crate::request::Encoded;
use crate::risk::OnRisk;
use crate::{links, namespace};
use nacre_messages::requests::{
    AddConsumers, DeleteExport, DeleteLink, GetSharing, PutExport, PutLink, RemoveConsumers,
    RuleParams,
};
use nacre_messages::sharing::{
    DependentLink, Export, ExportRequest, LinkRequest, LinkSource, Sharing, SharingRule, Source,
    SourceRequest,
};
use nacre_messages::to_json;
use nacre_shards::config::sharing::pattern;
use nacre_shards::config::sharing::record::ROLE_PREFIX;
use serde_json::json;
use std::collections::BTreeSet;

pub fn run(session: &mut Session, command: &SharingCommand, on_risk: OnRisk) -> Result<(), Error> {
    let shared = &*session;
    let editor = |is_forced| Editor { session: shared, on_risk, is_forced };

    match command {
        SharingCommand::List(scope) => {
            let header =
                &["TYPE", "NAME", "KIND", "GROUP", "PATTERN", "MODE?", "NAMESPACES", "USED BY?"];
            let fetch = &|session: &Session| sharing_rows(session, !scope.all_namespaces);
            Listing { noun: "exports or links", header, fetch }.print(session, *scope)
        }
        SharingCommand::Export { record, to, to_role, interfaces, ignore_in_rollouts, force } => {
            let (kind, pattern) = kind_and_pattern(&record.selector);
            let export = ExportRequest {
                kind,
                group_name: record.selector.group.clone(),
                pattern,
                comment: record.comment.clone().unwrap_or_default(),
                consumers: to.clone(),
                roles: to_role.clone(),
                dubbo: record.dubbo,
                dubbo_interfaces: interfaces.clone().unwrap_or_default(),
                count_in_rollouts: ignore_in_rollouts.then_some(false),
            };
            check_consumers(session, to)?;
            let editor =
                editor(*force).check(|| find_dependents(session, &record.name, Some(&export)))?;
            editor.send("save", "export", &record.name, &|rule| {
                Encoded::with_body(&PutExport { rule }, &export)
            })
        }
        SharingCommand::AddConsumer(args) => {
            check_consumers(session, &args.consumers)?;
            editor(false).send("save", "export", &args.name, &|rule| {
                Encoded::new(&AddConsumers { rule, consumers: args.consumers.join(",") })
            })
        }
        SharingCommand::RemoveConsumer { args, force } => remove_consumers(editor(*force), args),
        SharingCommand::Unexport { name, force } => {
            let editor = editor(*force).check(|| find_dependents(session, name, None))?;
            editor.send("delete", "export", name, &|rule| Encoded::new(&DeleteExport { rule }))
        }
        SharingCommand::Link(args) => {
            let link = link_request(args);
            for source in &link.sources {
                namespace::check_referenced_namespace(session, &source.namespace_id)?;
            }
            editor(args.force).send("save", "link", &args.record.name, &|rule| {
                Encoded::with_body(&PutLink { rule }, &link)
            })
        }
        SharingCommand::Unlink { name } => {
            editor(false).send("delete", "link", name, &|rule| Encoded::new(&DeleteLink { rule }))
        }
        SharingCommand::Sources(selector) => print_sources(session, selector),
    }
}

/// Sends the edits of exports and links.
struct Editor<'a> {
    session: &'a Session,
    on_risk: OnRisk,
    is_forced: bool,
}

impl Editor<'_> {
    /// Forces the edit if `find_risk` finds one that the user accepts at the terminal. A script
    /// gets an error instead of a warning, because every release has rejected these edits.
    fn check(
        self,
        find_risk: impl FnOnce() -> Result<Option<String>, Error>,
    ) -> Result<Self, Error> {
        let risk = if self.is_forced { None } else { find_risk()? };
        let Some(risk) = risk else { return Ok(self) };

        let on_risk = if self.on_risk == OnRisk::Ask { OnRisk::Ask } else { OnRisk::Refuse };
        on_risk.confirm(&risk, "use --force")?;
        Ok(Self { is_forced: true, ..self })
    }

    /// Sends the request that `encode` builds. `verb` and `side` describe it, as in "save link".
    fn send(
        &self,
        verb: &str,
        side: &str,
        name: &str,
        encode: &dyn Fn(RuleParams) -> Encoded,
    ) -> Result<(), Error> {
        let Self { session, on_risk, is_forced } = *self;
        let result = on_risk.send_edit(&session.client, is_forced, &|force| {
            let (namespace, name) = (session.namespace_param(), name.to_owned());
            encode(RuleParams { namespace, name, revision: None, force })
        });
        result.map_err(|error| error.context(format_args!("failed to {verb} {side} {name}")))?;

        let json = json!({ "type": side, "name": name, "result": format!("{verb}d") });
        session.output.print(&json, || format!("{verb}d {side} {name}\n"))
    }
}

fn check_consumers(session: &Session, consumers: &[String]) -> Result<(), Error> {
    let mut ids = consumers.iter().filter(|it| !it.contains('*') && !it.starts_with(ROLE_PREFIX));
    ids.try_for_each(|id| namespace::check_referenced_namespace(session, id))
}

fn allows(consumers: &[String], namespace: &str) -> bool {
    consumers.iter().any(|consumer| pattern::matches(consumer, namespace))
}

fn remove_consumers(editor: Editor<'_>, args: &ConsumerArgs) -> Result<(), Error> {
    let all = fetch_sharing_records(editor.session)?;
    let old = all.exports.iter().find(|it| it.rule.name == args.name);
    let mut remaining = old.map(|old| old.consumers.clone()).unwrap_or_default();
    remaining.retain(|consumer| !args.consumers.contains(consumer));

    let remains = |role: &str| !args.consumers.contains(&format!("{ROLE_PREFIX}{role}"));
    let risk = old.and_then(|old| describe_loss(old, &remaining, remains));
    editor.check(|| Ok(risk))?.send("save", "export", &args.name, &|rule| {
        Encoded::new(&RemoveConsumers { rule, consumers: args.consumers.join(",") })
    })?;

    for consumer in args.consumers.iter().filter(|it| allows(&remaining, it)) {
        note(&format!("warning: a pattern of export {} still matches {consumer}", args.name));
    }
    Ok(())
}

fn kind_and_pattern(selector: &ResourceSelector) -> (String, String) {
    let kind = if selector.service.is_some() { "service" } else { "config" };
    (kind.to_owned(), selector.service.clone().or(selector.config.clone()).unwrap_or_default())
}

fn link_request(link: &LinkArgs) -> LinkRequest {
    let (kind, pattern) = kind_and_pattern(&link.record.selector);
    let sources = link.from.iter().map(|source| {
        let (namespace, group) = source.split_once('/').unwrap_or((source, ""));
        SourceRequest { namespace_id: namespace.to_owned(), group_name: Some(group.to_owned()) }
    });

    LinkRequest {
        kind,
        group_name: link.record.selector.group.clone(),
        pattern,
        comment: link.record.comment.clone().unwrap_or_default(),
        sources: sources.collect(),
        mode: link.merge.then(|| "merge".to_owned()),
        min_available: link.min_available,
        stable_seconds: link.stable_seconds,
        bypass_approval: link.bypass_approval,
        dubbo: link.record.dubbo,
    }
}

fn fetch_sharing_records(session: &Session) -> Result<Sharing, Error> {
    session.client.send(&GetSharing { namespace: session.namespace_param() })
}

fn namespaced_name(link: &DependentLink) -> String {
    format!("{}/{}", link.namespace_id, link.name)
}

/// Describes the links or sites that replacing the export `name` with `new` could break.
fn find_dependents(
    session: &Session,
    name: &str,
    new: Option<&ExportRequest>,
) -> Result<Option<String>, Error> {
    let all = fetch_sharing_records(session)?;
    let Some(old) = all.exports.iter().find(|it| it.rule.name == name) else { return Ok(None) };

    let covering = new.filter(|new| {
        let patterns = [(&new.group_name, &old.rule.group_name), (&new.pattern, &old.rule.pattern)];
        new.kind == old.rule.kind && patterns.iter().all(|(new, old)| new == old || *new == "*")
    });

    let remains = |role: &str| covering.is_some_and(|it| it.roles.iter().any(|it| it == role));
    Ok(describe_loss(old, covering.map_or(&[], |new| &new.consumers), remains))
}

/// Names the roles of `old` that do not remain, and its links that `consumers` does not allow.
fn describe_loss(
    old: &Export,
    consumers: &[String],
    remains: impl Fn(&str) -> bool,
) -> Option<String> {
    let name = &old.rule.name;
    let sites = old.roles.iter().filter(|role| !remains(role)).map(|role| {
        format!("sites with the role {role} may mirror export {name}, and would lose their copies")
    });
    let mut losses = Vec::from_iter(sites);

    let is_lost = |link: &&DependentLink| !allows(consumers, &link.namespace_id);
    let links =
        Vec::from_iter(old.dependents.iter().filter(is_lost).map(namespaced_name)).join(", ");
    if !links.is_empty() {
        losses.push(format!("these links use export {name} and may lose their source: {links}"));
    }

    (!losses.is_empty()).then(|| losses.join("; "))
}

fn format_source(source: &Source) -> String {
    format!("{}/{}", source.namespace_id, source.group_name).trim_end_matches('/').to_owned()
}

fn format_link_source(link: &LinkSource) -> String {
    format_source(&link.source) + if link.exported { "" } else { " (not exported)" }
}

/// A list of all namespaces needs no offers, because it has them as exports.
fn sharing_rows(session: &Session, with_offers: bool) -> Result<Part, Error> {
    let mut all = fetch_sharing_records(session)?;
    all.offers.retain(|_| with_offers);

    let row = |side: &str, rule: &SharingRule, mode: &str, namespaces, dependents| {
        let SharingRule { name, kind, group_name, pattern, .. } = rule.clone();
        let kind = kind + if rule.dubbo { "+dubbo" } else { "" };
        [side.to_owned(), name, kind, group_name, pattern, mode.to_owned(), namespaces, dependents]
    };

    let exports = all.exports.iter().map(|export| {
        let suffix =
            if export.count_in_rollouts == Some(false) { " (ignored in rollouts)" } else { "" };
        let roles = export.roles.iter().map(|role| format!("{ROLE_PREFIX}{role}"));
        let consumers = Vec::from_iter(export.consumers.iter().cloned().chain(roles));
        let namespaces = format!("to {}{suffix}", consumers.join(","));
        let sites =
            BTreeSet::from_iter(export.readers.iter().map(|it| format!("site:{}", it.token)));
        let dependents = Vec::from_iter(export.dependents.iter().map(namespaced_name).chain(sites));

        let mut rule = export.rule.clone();
        if !export.dubbo_interfaces.is_empty() {
            rule.pattern = format!("{} ({})", rule.pattern, export.dubbo_interfaces);
        }
        row("export", &rule, "", namespaces, dependents.join(","))
    });
    let links = all.links.iter().map(|link| {
        let sources = Vec::from_iter(link.sources.iter().map(format_link_source));
        row("link", &link.rule, &link.mode, format!("from {}", sources.join(",")), String::new())
    });
    let offers = all.offers.iter();
    let offers =
        offers.map(|it| row("offer", it, "", format!("from {}", it.namespace_id), String::new()));

    let mut part = Part::new(to_json(&all), exports.chain(links).chain(offers));
    for link in &all.links {
        for problem in link.sources.iter().filter_map(|it| it.problem.as_ref()) {
            part.notes.push(format!("warning: link {}: {problem}", link.rule.name));
        }
    }
    for node in &all.silent {
        part.notes.push(format!("warning: node {node} did not report which sites read from it"));
    }
    Ok(part)
}

fn print_sources(session: &Session, selector: &ResourceSelector) -> Result<(), Error> {
    let (group, (_, name)) = (selector.group.clone(), kind_and_pattern(selector));
    let row = |source, link: &Option<String>, active: bool, value| {
        [format_source(source), link.clone().unwrap_or_default(), active.to_string(), value]
    };

    let (services, configs);
    let (json, title, rows): (_, _, Vec<_>) = if selector.service.is_some() {
        services = links::service_sources(session, &ServiceName { service: name, group })?;
        let rows = services.sources.iter();
        let rows = rows
            .map(|it| row(&it.source, &services.link, it.active, it.available_count.to_string()));
        (to_json(&services), "AVAILABLE", rows.collect())
    } else {
        configs = links::config_sources(session, &Key { group, data_id: name })?;
        let rows = configs.sources.iter();
        let rows = rows.map(|it| {
            row(&it.source, &configs.link, it.active, it.md5.clone().unwrap_or_default())
        });
        (to_json(&configs), "MD5", rows.collect())
    };

    if rows.is_empty() && !session.namespace_exists()? {
        return Err(Error::NotFound("the name has no sources".to_owned()));
    }
    session.output.print(&json, || table(["SOURCE", "LINK", "ACTIVE", title], rows.into_iter()))
}
