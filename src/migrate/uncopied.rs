//! Lists the records on a nacre source server that `nacre import` does not copy.

use super::http::HttpError;
use super::side::{Namespace, Server, array, string};
use nacre_messages::requests::{GetSharing, ListPolicies, ListTokens, NamespaceParam};
use nacre_remote::request::Encoded;
use serde_json::Value;

/// Returns the import plan's lines on uncopied records: one per kind, listing all their names.
pub fn describe_uncopied(
    source: &Server,
    namespaces: &[Namespace],
) -> Result<Vec<String>, HttpError> {
    let get = |request: Encoded| match request.send_to(&source.http) {
        // Release 0.1 has none of these routes.
        Err(error) if matches!(error.status, 404 | 501) => Ok(Value::Null),
        response => response,
    };
    let list = |request| get(request).map(|it| it.as_array().cloned().unwrap_or_default());
    let (mut policies, mut exports, mut links) = (Vec::new(), Vec::new(), Vec::new());
    for Namespace { id, .. } in namespaces {
        let namespace = NamespaceParam::new(id);
        let name = |row: &Value| format!("{id}/{}", string(row, &["name"]));
        let request = ListPolicies { namespace: namespace.clone() };
        policies.extend(list(Encoded::for_admin_api(&request))?.iter().map(name));
        let sharing = get(Encoded::for_admin_api(&GetSharing { namespace }))?;
        exports.extend(array(&sharing, &["exports"]).iter().map(name));
        links.extend(array(&sharing, &["links"]).iter().map(name));
    }
    let tokens = list(Encoded::new(&ListTokens {}))?;
    let tokens = tokens.iter().map(|it| string(it, &["name"])).collect();
    let kinds = [
        ("approval policies", policies),
        ("exports", exports),
        ("links", links),
        ("API tokens", tokens),
    ];
    let lines = kinds.iter().filter(|(_, names)| !names.is_empty()).map(|(kind, names)| {
        format!("{kind} {}: create them on the new server before clients switch", names.join(", "))
    });
    let others = "config changes and the baselines of `nacre config apply`: only a backup has them";
    Ok(lines.chain([others.to_owned()]).collect())
}
