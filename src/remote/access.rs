//! `nacre role` and `nacre permission`. Granting what is already granted succeeds, so that a
//! script can be run again. Removing what does not exist fails, because it may be mistyped.

use crate::args::access::{PermissionArgs, PermissionCommand, RoleBinding, RoleCommand};
use crate::client::{Client, Session};
use crate::error::Error;
use crate::http::{Method, Pair};
use crate::namespace;
use crate::output::{Output, note, pluralize, table};
use crate::risk::OnRisk;
use nacre_messages::permissions::PermissionPreview;
use nacre_messages::requests::{GrantAdministrator, PreviewPermission, RevokeAdministrator};
use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::auth::resource::ON_CALL;
use serde::{Deserialize, Serialize};
use serde_json::json;

const ROLE_PATH: &str = "/v3/auth/role";
const PERMISSION_PATH: &str = "/v3/auth/permission";

#[derive(PartialEq, Serialize, Deserialize)]
struct Role {
    role: String,
    username: String,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Permission {
    role: String,
    resource: String,
    action: String,
}

fn list<T: serde::de::DeserializeOwned>(
    client: &Client,
    path: &str,
    role: Option<&str>,
) -> Result<Vec<T>, Error> {
    let pairs = [("role", role.unwrap_or_default()), ("search", "accurate")];
    client.get_paged(&format!("{path}/list"), &pairs, usize::MAX)
}

/// Adds a record unless it exists, or deletes it. Returns whether anything has changed.
fn write(
    client: &Client,
    (path, pairs): (&str, &[Pair<'_>]),
    exists: bool,
    is_wanted: bool,
) -> Result<bool, Error> {
    let method = match (is_wanted, exists) {
        (true, true) => return Ok(false),
        (true, false) => Method::Post,
        (false, true) => Method::Delete,
        (false, false) => {
            let noun = path.rsplit('/').next().unwrap_or_default();
            return Err(Error::NotFound(format!("nothing matches; see nacre {noun} list")));
        }
    };
    client.call(|http| http.json(method, path, pairs, &[])).map(|_| true)
}

fn unchanged_suffix(has_changed: bool) -> &'static str {
    if has_changed { "" } else { " (unchanged)" }
}

pub fn run_role(client: &Client, output: Output, command: &RoleCommand) -> Result<(), Error> {
    let (RoleBinding { role, name }, is_wanted) = match command {
        RoleCommand::Assign(binding) => (binding, true),
        RoleCommand::Unassign(binding) => (binding, false),
        RoleCommand::List => {
            let all: Vec<Role> = list(client, ROLE_PATH, None)?;
            let rows = all.iter().map(|it| [it.role.clone(), it.username.clone()]);
            let absence = all.is_empty().then(|| "no roles".to_owned());
            return output.print_list(&json!(all), absence, || table(["ROLE", "USER"], rows));
        }
    };

    if is_wanted && role != ROLE_ADMIN && role.eq_ignore_ascii_case(ROLE_ADMIN) {
        note(&format!("warning: {role} is an ordinary role; administrators have {ROLE_ADMIN}"));
    }

    let binding = Role { role: role.clone(), username: name.clone() };
    let exists = list(client, ROLE_PATH, Some(role))?.contains(&binding);
    let pairs = [("role", &**role), ("username", name)];
    let changed = if role == ROLE_ADMIN && exists != is_wanted {
        let username = name.clone();
        match is_wanted {
            true => client.send(&GrantAdministrator { username })?,
            false => client.send(&RevokeAdministrator { username })?,
        };
        true
    } else {
        write(client, (ROLE_PATH, &pairs), exists, is_wanted)?
    };

    output.print(&json!({ "role": role, "username": name, "changed": changed }), || {
        let verb = if is_wanted { "has" } else { "does not have" };
        format!("user {name} {verb} role {role}{}\n", unchanged_suffix(changed))
    })
}

fn resource_text(args: &PermissionArgs) -> String {
    if args.on_call {
        return ON_CALL.to_owned();
    }

    let item = match (&args.config, &args.service) {
        (Some(pattern), _) => format!("config/{pattern}"),
        (_, Some(pattern)) => format!("naming/{pattern}"),
        _ => "*".to_owned(),
    };
    let namespace = args.namespace.as_deref().unwrap_or_default();
    let group = args.group.as_deref().unwrap_or("*");
    args.resource.clone().unwrap_or_else(|| format!("{namespace}:{group}:{item}"))
}

/// Treats a resource that can never match as a risk, and warns of one that matches nothing yet.
fn check_resource(
    client: &Client,
    resource: &str,
    on_risk: OnRisk,
) -> Result<PermissionPreview, Error> {
    let preview = client.send(&PreviewPermission { resource: resource.to_owned() })?;

    if !preview.valid {
        on_risk.confirm(
            &format!("{resource} can never match"),
            "use NAMESPACE:GROUP:* or NAMESPACE:GROUP:TYPE/NAME, where TYPE is config, naming, \
             ai (in DEFAULT_GROUP) or lock (in public:DEFAULT_GROUP)",
        )?;
    } else if preview.unmatched && !resource.ends_with(":*:*") {
        note(&format!("warning: {resource} covers no existing config or service"));
    }
    Ok(preview)
}

fn print_preview(output: Output, resource: &str, preview: &PermissionPreview) -> Result<(), Error> {
    output.print(&json!(preview), || {
        let kinds = [("config", &preview.configs), ("service", &preview.services)];
        let [configs, services] = kinds.map(|(noun, covered)| pluralize(covered.count, noun));
        let rows = kinds.into_iter().flat_map(|(noun, covered)| {
            covered.names.iter().map(move |name| [noun.to_owned(), name.clone()])
        });
        format!("{resource} covers {configs} and {services}\n{}", table(["TYPE", "NAME"], rows))
    })
}

pub fn run_permission(
    client: Client,
    output: Output,
    command: &PermissionCommand,
    on_risk: OnRisk,
) -> Result<(), Error> {
    let (args, is_wanted) = match command {
        PermissionCommand::Grant { permission, .. } => (permission, true),
        PermissionCommand::Revoke(args) => (args, false),
        PermissionCommand::List { role } => {
            let all: Vec<Permission> = list(&client, PERMISSION_PATH, role.as_deref())?;
            let rows = all.iter().map(|it| [&it.role, &it.resource, &it.action].map(String::clone));
            let owner = role.as_ref().map(|role| format!(" of role {role}")).unwrap_or_default();
            let absence = all.is_empty().then(|| format!("no permissions{owner}"));
            let header = ["ROLE", "RESOURCE", "ACTION"];
            return output.print_list(&json!(all), absence, || table(header, rows));
        }
    };
    let (role, resource) = (&args.role, &resource_text(args));
    let action = args.action.as_deref().unwrap_or("r");

    let session = Session { client, namespace: args.namespace.clone().unwrap_or_default(), output };
    if is_wanted && args.namespace.as_ref().is_some_and(|id| !id.contains('*')) {
        namespace::check_referenced_namespace(&session, &session.namespace)?;
    }

    if let PermissionCommand::Grant { dry_run, .. } = command {
        let on_risk = if *dry_run { OnRisk::Refuse } else { on_risk };
        let preview = check_resource(&session.client, resource, on_risk)?;
        if *dry_run {
            return print_preview(session.output, resource, &preview);
        }
    }

    let all: Vec<Permission> = list(&session.client, PERMISSION_PATH, Some(role))?;
    let (same, others): (Vec<_>, Vec<_>) =
        all.iter().filter(|it| it.resource == *resource).partition(|it| it.action == *action);
    let pairs = [("role", &**role), ("resource", resource), ("action", action)];
    let changed = write(&session.client, (PERMISSION_PATH, &pairs), !same.is_empty(), is_wanted)?;
    for other in others.iter().filter(|_| !is_wanted) {
        note(&format!("role {role} still has {} on {resource}", other.action));
    }

    let json = json!({ "role": role, "resource": resource, "action": action, "changed": changed });
    output.print(&json, || {
        let verb = if is_wanted { "has" } else { "does not have" };
        format!("role {role} {verb} {action} on {resource}{}\n", unchanged_suffix(changed))
    })
}
