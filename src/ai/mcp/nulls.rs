//! Adds `null` for unset fields as Nacos does, because nacos-mcp-router fails on absent fields.

use crate::document::{self, items_mut};
use serde_json::Value;

fn fill_nulls(object: &mut Value, names: &str) {
    if let Value::Object(members) = object {
        names.split(' ').for_each(|name| _ = members.entry(name).or_insert(Value::Null));
    }
}

pub fn add_unset_server_fields(server: &mut Value) {
    fill_nulls(server, "protocol frontProtocol description repository packages icons websiteUrl");
    fill_nulls(server, "remoteServerConfig localServerConfig status capabilities");
    fill_nulls(&mut server["versionDetail"], "release_date");
    let remote = &mut server["remoteServerConfig"];
    // nacos-mcp-router cannot build a URL from a null path.
    document::set_if_empty(remote, "exportPath", "".into());
    fill_nulls(remote, "serviceRef frontEndpointConfigList");
    if let Some(reference) = remote.get_mut("serviceRef") {
        fill_nulls(reference, "namespaceId groupName serviceName transportProtocol");
    }
}

/// Sets the missing fields of a `McpServerDetailInfo` to `null`, except for tools and resources.
pub fn add_unset_detail_fields(server: &mut Value) {
    add_unset_server_fields(server);
    for name in ["backendEndpoints", "frontendEndpoints"] {
        fill_nulls(server, name);
        items_mut(server, name).iter_mut().for_each(|it| fill_nulls(it, "protocol path headers"));
    }
}

pub fn add_unset_tool_fields(tools: &mut Value) {
    items_mut(tools, "tools")
        .iter_mut()
        .for_each(|it| fill_nulls(it, "name description inputSchema"));
}
