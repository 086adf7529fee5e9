//! `nacre namespace`, and the error hints for a wrong `--namespace`.

mod copy;
mod download;
pub mod networks;

use crate::Context;
use crate::args::NamespaceCommand;
use crate::client::{Client, Session};
use crate::error::Error;
use crate::explain;
use crate::http::{Method, Pair, REQUIRE_COMPLETE};
use crate::output::{Output, note, pluralize, table};
use crate::risk::OnRisk;
use nacre_runtime::escape;
use nacre_shards::config::class::{AI_CONTENT_GROUP, AI_RECORD_GROUP};
use nacre_shards::key::PUBLIC;
use nacre_shards::naming::check::{self, Params};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A namespace that is created unless it exists.
#[derive(Debug, Clone, Default)]
pub struct NamespaceDetails {
    pub name: String,
    pub description: String,
}

const AI_STORAGE_PATH: &str = "/v3/admin/ai/storage/list";
const NAMESPACE_PATH: &str = "/v3/console/core/namespace";

const ILLEGAL_IN_NAME: [char; 7] = ['@', '#', '$', '%', '^', '&', '*'];

/// The server's limit on a display name and a description, in UTF-16 units.
const TEXT_UNITS_MAX: usize = 256;

#[derive(Debug, Serialize, Deserialize)]
struct Namespace {
    #[serde(alias = "namespace")]
    id: String,
    #[serde(alias = "namespaceShowName")]
    name: String,
    #[serde(alias = "namespaceDesc")]
    description: Option<String>,
    /// The number of configs that the user may read.
    #[serde(alias = "configCount")]
    configs: usize,
    #[serde(default, rename = "configsUnreadable", skip_serializing)]
    is_unreadable: bool,
}

pub fn run(
    client: Client,
    output: Output,
    command: &NamespaceCommand,
    context: &Context<'_>,
    on_risk: OnRisk,
) -> Result<(), Error> {
    let session = |id: &String, client| Session { client, namespace: id.clone(), output };
    let (action, id, dry_run, result) = match command {
        NamespaceCommand::List => return list_namespaces(&client, output),
        NamespaceCommand::Copy(args) => {
            return copy::run(&mut session(&args.id, client), args, context.check_format);
        }
        NamespaceCommand::Download(args) => return download::run(&session(&args.id, client), args),
        NamespaceCommand::Networks(args) => {
            return networks::run(&session(&args.id, client), args, on_risk);
        }
        NamespaceCommand::Create { id, name, description, dry_run } => {
            let name = name.as_ref().unwrap_or(id).clone();
            let details = NamespaceDetails { name, description: description.clone() };
            ("create", id, *dry_run, create(&session(id, client), &details, *dry_run))
        }
        NamespaceCommand::Delete { id, force, dry_run } => {
            ("delete", id, *dry_run, delete_namespace(&session(id, client), *force, *dry_run))
        }
    };
    result.map_err(|error| error.context(format_args!("failed to {action} namespace {id}")))?;
    let suffix = if dry_run { " (dry run)" } else { "" };
    let result = json!({ "id": id, "action": action, "dryRun": dry_run });
    output.print(&result, || format!("{action} namespace {id}{suffix}\n"))
}

fn list_readable(client: &Client) -> Result<Vec<Namespace>, Error> {
    client.get("/v3/console/core/namespace/list", &[])
}

pub fn readable_ids(client: &Client) -> Result<Vec<String>, Error> {
    let mut ids = Vec::from_iter(list_readable(client)?.into_iter().map(|it| it.id));
    ids.sort();
    Ok(ids)
}

fn find_namespace(session: &Session) -> Result<Option<Namespace>, Error> {
    Ok(list_readable(&session.client)?.into_iter().find(|it| it.id == session.namespace))
}

fn list_namespaces(client: &Client, output: Output) -> Result<(), Error> {
    let all =
        list_readable(client).map_err(|error| error.context("failed to list the namespaces"))?;
    output.print(&json!(all), || {
        let row = |it: Namespace| {
            let configs = if it.is_unreadable { "-".to_owned() } else { it.configs.to_string() };
            [it.id, it.name, configs, it.description.unwrap_or_default()]
        };
        table(["ID", "NAME", "CONFIGS", "DESCRIPTION"], all.into_iter().map(row))
    })
}

pub fn create(session: &Session, details: &NamespaceDetails, dry_run: bool) -> Result<(), Error> {
    let (id, name, description) = (&*session.namespace, &*details.name, &*details.description);
    check_namespace_id(id).map_err(Error::Input)?;
    if name.trim().is_empty() || name.contains(ILLEGAL_IN_NAME) {
        let illegal = String::from_iter(ILLEGAL_IN_NAME);
        return Err(Error::Input(format!("--name must not be blank or contain any of {illegal}")));
    }
    if [name, description].iter().any(|text| text.encode_utf16().count() > TEXT_UNITS_MAX) {
        let text = format!("--name and --description are limited to {TEXT_UNITS_MAX} characters");
        return Err(Error::Input(text));
    }
    let conflict = || Error::Conflict(format!("namespace {id} already exists"));
    if session.namespace_exists()? {
        return Err(conflict());
    }
    if dry_run {
        return Ok(());
    }
    let pairs =
        [("customNamespaceId", id), ("namespaceName", name), ("namespaceDesc", description)];
    match submit(session, Method::Post, &pairs) {
        // The conflict may come from an earlier attempt that succeeded but lost its response.
        Err(Error::Conflict(_)) => {
            let is_ours = |it: &Namespace| {
                it.name == name && it.description.as_deref().unwrap_or_default() == description
            };
            find_namespace(session)?.filter(is_ours).map(drop).ok_or_else(conflict)
        }
        result => result,
    }
}

fn delete_namespace(session: &Session, force: bool, dry_run: bool) -> Result<(), Error> {
    let id = &*session.namespace;
    check_session_namespace(session)?;
    if id == PUBLIC {
        return Err(Error::Input("the namespace public cannot be deleted".to_owned()));
    }
    if !session.namespace_exists()? {
        return Err(Error::NotFound(unknown_namespace_message(session)));
    }
    let consequence = "deleting a namespace does not delete its configs and services; clients \
                       still receive them, and they are listed again if the ID is recreated. \
                       Its drafts, changes and baselines are deleted";
    match describe_contents(session) {
        Ok(None) => {}
        Ok(Some(contents)) if force => {
            note(&format!("warning: namespace {id} has {contents}; {consequence}"));
        }
        Ok(Some(contents)) => {
            return Err(Error::Input(format!(
                "namespace {id} is not empty: it has {contents}. Remove them in the console, or \
                 use --force: {consequence}"
            )));
        }
        Err(error) if force => {
            note(&format!("warning: namespace {id} may not be empty ({error}); {consequence}"));
        }
        Err(error) => {
            return Err(error.context("cannot check that it is empty (--force skips this)"));
        }
    }
    if dry_run { Ok(()) } else { submit(session, Method::Delete, &[("namespaceId", id)]) }
}

/// Describes the configs and services of the namespace; `None` if it has none.
fn describe_contents(session: &Session) -> Result<Option<String>, Error> {
    let pairs = [("namespaceId", &*session.namespace), ("pageNo", "1"), ("pageSize", "1")];
    let get = |path, more: &[Pair<'_>]| {
        let pairs = [&pairs[..], more].concat();
        session.client.call(|http| match http.json(Method::Get, path, &pairs, &[]) {
            // 501 means that the server's function mode has disabled this module.
            Err(error) if error.status == 501 => Ok(Value::Null),
            result => result,
        })
    };
    // List the configs too: without read permission, listing fails but counting just returns 0.
    let listed = get("/v3/console/cs/history/configs", &[])?;
    let listed = listed.as_array().map_or(&[][..], Vec::as_slice);
    // If the AI registry's storage cannot be read, its records are counted as user configs.
    let in_group = |group, exclude_deleted| {
        let filter = [("groupName", group), ("excludeDeleted", exclude_deleted)];
        let pairs = [&pairs[..], &filter].concat();
        let page = session.client.call(|http| http.json(Method::Get, AI_STORAGE_PATH, &pairs, &[]));
        page.ok().and_then(|page| page["totalCount"].as_u64()).unwrap_or(0) as usize
    };
    let internal = in_group(AI_RECORD_GROUP, "false") + in_group(AI_CONTENT_GROUP, "false");
    // A deleted AI resource leaves a tombstone record, which no user can remove.
    let ai_records = in_group(AI_RECORD_GROUP, "true");
    let configs = find_namespace(session)?.map_or(0, |it| it.configs).max(listed.len());
    let configs = configs.saturating_sub(internal);
    // Count orphaned gray releases. Nacos ignores this filter and lists published configs.
    let grays = get("/v3/console/cs/config/list", &[("orphanedGrays", "true")])?;
    let has_grays = grays["pageItems"][0]["grayNames"].is_array();
    let configs =
        configs + grays["totalCount"].as_u64().filter(|_| has_grays).unwrap_or(0) as usize;
    let services = get("/v3/console/ns/service/list", &[REQUIRE_COMPLETE])?;
    let services = services["totalCount"].as_u64().unwrap_or(0);
    let counts =
        [(configs, "config"), (ai_records, "AI registry record"), (services as usize, "service")];
    let counts = counts.iter().filter(|(number, _)| *number > 0);
    let counts: Vec<_> = counts.map(|(number, noun)| pluralize(*number, noun)).collect();
    Ok((!counts.is_empty()).then(|| counts.join(" and ")))
}

fn submit(session: &Session, method: Method, pairs: &[Pair<'_>]) -> Result<(), Error> {
    match session.client.call(|http| http.json(method, NAMESPACE_PATH, pairs, &[]))? {
        Value::Bool(true) => Ok(()),
        other => Err(Error::Request(format!("unexpected response {other}"))),
    }
}

fn check_namespace_id(id: &str) -> Result<(), String> {
    // The server would treat a blank namespace, such as an unset shell variable, as `public`.
    if id.trim().is_empty() {
        return Err("the namespace ID is blank; the default one is public".to_owned());
    }
    check::validate_params(&Params { namespace: Some(id), ..Params::default() }, usize::MAX)
        .map_err(|error| {
            format!(
                "invalid namespace {id:?}: {}",
                explain::explain_invalid_param(&error.to_string())
            )
        })
}

pub fn check_session_namespace(session: &Session) -> Result<(), Error> {
    check_namespace_id(&session.namespace).map_err(|reason| {
        Error::Input(display_name_hint(&session.client, &session.namespace).unwrap_or(reason))
    })
}

/// Rejects the name of a namespace where an option needs its ID, and warns about an unknown ID.
pub fn check_referenced_namespace(session: &Session, id: &str) -> Result<(), Error> {
    let all = list_readable(&session.client)?;
    if id == PUBLIC || all.iter().any(|it| it.id == id) {
        return Ok(());
    }
    match display_name_hint(&session.client, id) {
        Some(hint) => Err(Error::Input(hint)),
        None => {
            note(&format!("warning: namespace {id} does not exist"));
            Ok(())
        }
    }
}

fn display_name_hint(client: &Client, input: &str) -> Option<String> {
    let all = list_readable(client).ok()?;
    let ids: Vec<_> = all.iter().filter(|it| it.name == input).map(|it| &*it.id).collect();
    (!ids.is_empty() && all.iter().all(|it| it.id != input)).then(|| {
        let ids = ids.join(" or ");
        format!("{input:?} is the name of a namespace; specify its ID: {}", escape::one_line(&ids))
    })
}

pub fn unknown_namespace_message(session: &Session) -> String {
    let remedy = display_name_hint(&session.client, &session.namespace);
    let remedy = remedy.as_deref().unwrap_or("`nacre namespace list` shows the IDs");
    format!("namespace {} does not exist; {remedy}", session.namespace)
}

/// Warns if the namespace is unknown. That is no error: clients may use an ID without creating it.
pub fn warn_if_unknown(session: &Session) {
    if matches!(session.namespace_exists(), Ok(false)) {
        note(&format!("warning: {}", unknown_namespace_message(session)));
    }
}

/// Fails for a namespace that was not created and is not in use, in which a check finds no fault.
pub fn require_known(session: &Session) -> Result<(), Error> {
    if session.namespace_exists()? {
        return Ok(());
    }

    let message = unknown_namespace_message(session);
    if !matches!(describe_contents(session), Ok(Some(_))) {
        return Err(Error::Input(message));
    }
    note(&format!("warning: {message}"));
    Ok(())
}

pub fn add_namespace_hint(session: &Session, error: Error) -> Error {
    // Query the namespace only if connected, or each query would be another failed login.
    let is_unknown =
        || session.client.is_connected() && matches!(session.namespace_exists(), Ok(false));
    match error {
        Error::NotFound(text) if is_unknown() => {
            Error::NotFound(format!("{text}\n{}", unknown_namespace_message(session)))
        }
        Error::Denied(text) if is_unknown() => {
            Error::Denied(match display_name_hint(&session.client, &session.namespace) {
                Some(explanation) => explanation,
                None => format!("{text}\n{}", unknown_namespace_message(session)),
            })
        }
        error => error,
    }
}
