//! `nacre namespace networks`.

use super::{check_session_namespace, unknown_namespace_message};
use crate::client::Session;
use crate::error::Error;
use crate::output::{note_lines, pluralize, table};
use crate::risk::OnRisk;
use clap::{ArgGroup, Args};
use nacre_messages::networks::{ALL_NETWORKS, NetworkPreview, RefusedInstance};
use nacre_messages::requests::{GetNetworks, PreviewNetworks, SetNetworks};
use nacre_messages::to_json;
use nacre_proto::list::words;
use nacre_shards::naming::networks::AllowedNetworks;
use serde_json::json;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(group(ArgGroup::new("rule").args(["allow", "allow_all"])))]
pub struct NetworksArgs {
    /// ID of the namespace
    pub id: String,
    /// Accept registrations only from these addresses and CIDR ranges; replaces the current list
    #[arg(long, value_name = "NETWORK,...")]
    allow: Vec<String>,
    /// Accept registrations from everywhere
    #[arg(long)]
    allow_all: bool,
    /// List the instances that would be refused, but change nothing
    #[arg(long, requires = "rule")]
    dry_run: bool,
    /// Proceed even if current instances would be refused, or a node does not respond
    #[arg(long, requires = "rule")]
    force: bool,
}

impl NetworksArgs {
    pub fn is_write(&self) -> bool {
        self.allow_all || !self.allow.is_empty()
    }
}

pub fn run(session: &Session, args: &NetworksArgs, on_risk: OnRisk) -> Result<(), Error> {
    check_session_namespace(session)?;

    let result = if args.is_write() { set(session, args, on_risk) } else { show(session) };
    match result {
        Err(Error::NotFound(_)) if !session.namespace_exists()? => {
            Err(Error::NotFound(unknown_namespace_message(session)))
        }
        result => result,
    }
}

fn show(session: &Session) -> Result<(), Error> {
    let rule = session.client.send(&GetNetworks { namespace_id: session.namespace.clone() })?;
    session.output.print(&to_json(&rule), || describe(session, "accepts", &rule.networks))
}

fn describe(session: &Session, verb: &str, networks: &[String]) -> String {
    let sources = match networks {
        [] => "from all networks".to_owned(),
        _ => format!("only from {}", networks.join(", ")),
    };
    format!("namespace {} {verb} registrations {sources}\n", session.namespace)
}

fn set(session: &Session, args: &NetworksArgs, on_risk: OnRisk) -> Result<(), Error> {
    let list = Vec::from_iter(args.allow.iter().flat_map(|list| words(list))).join(",");
    let allowed = AllowedNetworks::parse(&list).map_err(|error| Error::Input(error.to_string()))?;
    if list.is_empty() && !args.allow_all {
        return Err(Error::Input("--allow is empty; --allow-all accepts all networks".to_owned()));
    }

    let list = if args.allow_all { ALL_NETWORKS } else { &list };
    let rule =
        PreviewNetworks { namespace_id: session.namespace.clone(), networks: list.to_owned() };
    let preview = session.client.send(&rule)?;

    if !args.dry_run {
        if let Some(risk) = describe_risk(&preview) {
            note_lines(format_preview(&preview).trim_end());
            if !args.force {
                on_risk.confirm(&risk, "use --force if that is intended")?;
            }
        }
        let PreviewNetworks { namespace_id, networks } = rule;
        session.client.send(&SetNetworks { namespace_id, networks })?;
    }

    let networks = allowed.to_strings();
    let result = json!({
        "namespaceId": session.namespace,
        "networks": networks,
        "dryRun": args.dry_run,
        "refused": preview,
    });
    session.output.print(&result, || match args.dry_run {
        true => describe(session, "would accept", &networks) + &format_preview(&preview),
        false => describe(session, "accepts", &networks),
    })
}

fn describe_risk(preview: &NetworkPreview) -> Option<String> {
    if preview.total > 0 {
        let instances = pluralize(preview.total, "instance");
        return Some(format!("{instances} would be refused at the next registration"));
    }

    let is_incomplete = preview.truncated || !preview.silent.is_empty();
    is_incomplete.then(|| "some instances could not be checked".to_owned())
}

fn format_preview(preview: &NetworkPreview) -> String {
    let row = |it: &RefusedInstance| {
        let source = it.source.map_or("not recorded".to_owned(), |source| source.to_string());
        let service = format!("{}/{}", it.group_name, it.service_name);
        [service, it.instance.clone(), source, it.app_name.clone()]
    };

    let mut text = match preview.total {
        0 if describe_risk(preview).is_some() => "unknown who would be refused\n".to_owned(),
        0 => "no current instance would be refused\n".to_owned(),
        total => {
            let header = ["SERVICE", "INSTANCE", "SOURCE", "APPLICATION"];
            let rows = table(header, preview.rows.iter().map(row));
            format!("{} could not register again:\n{rows}", pluralize(total, "instance"))
        }
    };

    if preview.total > preview.rows.len() {
        text += &format!("and {} more\n", preview.total - preview.rows.len());
    }
    if preview.truncated {
        text += "the search ended at its limit, so there may be more\n";
    }
    for node in &preview.silent {
        text += &format!("node {node} did not respond: its clients are missing\n");
    }
    text
}
