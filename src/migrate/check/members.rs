//! The members of the old cluster and their gRPC connections.
//!
//! Each member is asked directly. Nacos' own cluster-wide queries omit a member that is slow or
//! down without saying so, which would look like a member without clients.

use crate::http::{Auth, HttpError};
use crate::parallel;
use crate::side::{Paths, Server, string};
use nacre_transport::outbound::Endpoint;
use serde_json::Value;

const MEMBERS: Paths<'_> =
    Paths { v1: "/v1/core/cluster/nodes", v3: "/v3/admin/core/cluster/node/list" };
const CONNECTIONS: Paths<'_> =
    Paths { v1: "/v2/core/loader/current", v3: "/v3/admin/core/loader/current" };

pub struct Connection {
    pub application: String,
    /// The address that the client reports for itself.
    pub address: String,
    /// `naming`, `config` or another module of the SDK.
    pub module: String,
    pub version: String,
    pub uses_tls: bool,
}

pub struct Member {
    pub address: String,
    pub server: Server,
    /// `None` if they could not be read.
    pub connections: Option<Vec<Connection>>,
}

#[derive(Default)]
pub struct Members {
    pub reachable: Vec<Member>,
    pub unreachable: Vec<String>,
    /// A line for the member list, each member and each list of connections that was not read.
    pub failures: Vec<String>,
}

impl Members {
    pub fn read(old: &Server, jobs: usize) -> Self {
        let mut members = Self::default();
        let addresses = list_addresses(old).unwrap_or_else(|error| {
            members.failures.push(format!("the list of members: {error}"));
            vec![old.http.base_url().to_owned()]
        });

        // A single server may know only an address behind NAT, so use the one that was given.
        let is_single = addresses.len() == 1;
        let results = parallel::map(&addresses, jobs, |address| {
            let server = connect(old, (!is_single).then_some(address.as_str()))?;
            Ok::<_, HttpError>((list_connections(&server), server))
        });

        for (address, result) in addresses.into_iter().zip(results) {
            match result {
                Ok((connections, server)) => {
                    let error = connections.as_ref().err();
                    members
                        .failures
                        .extend(error.map(|it| format!("gRPC clients of {address}: {it}")));
                    members.reachable.push(Member {
                        address,
                        server,
                        connections: connections.ok(),
                    });
                }
                Err(error) => {
                    members.failures.push(format!("member {address}: {error}"));
                    members.unreachable.push(address);
                }
            }
        }
        members
    }

    pub fn connections(&self) -> impl Iterator<Item = &Connection> {
        self.reachable.iter().flat_map(|member| member.connections.iter().flatten())
    }
}

/// Whether the server is a Nacos 1.x, which has no gRPC.
pub fn is_http_only(server: &Server) -> bool {
    !server.is_nacre() && server.version.starts_with("1.")
}

pub fn parse_base(server: &Server) -> Result<Endpoint, HttpError> {
    let base = server.http.base_url();
    Endpoint::parse(base).map_err(|error| HttpError::permanent(format!("{base}: {error}")))
}

fn list_addresses(old: &Server) -> Result<Vec<String>, HttpError> {
    let list = old.get(MEMBERS, &[])?;
    let rows = list.as_array().filter(|rows| !rows.is_empty());
    let rows = rows.ok_or_else(|| HttpError::permanent("the server lists no members"))?;
    Ok(rows.iter().map(|row| string(row, &["address"])).collect())
}

/// Connects to a member, or to `old` itself. It gets the token, never the password.
fn connect(old: &Server, address: Option<&str>) -> Result<Server, HttpError> {
    let Endpoint { scheme, target, .. } = parse_base(old)?;
    let base = match address {
        Some(address) => format!("{scheme}://{address}{target}"),
        None => old.http.base_url().to_owned(),
    };
    let login = old.http.token().map_or(Auth::None, |token| Auth::Token(token.to_string()));

    let member = Server::connect(old.http.for_base(base, login))?;
    match member.cluster_id()? == old.cluster_id()? {
        true => Ok(member),
        false => Err(HttpError::permanent("from this host, the address leads to another cluster")),
    }
}

fn list_connections(member: &Server) -> Result<Vec<Connection>, HttpError> {
    if is_http_only(member) {
        return Ok(Vec::new());
    }
    let Value::Object(all) = member.get(CONNECTIONS, &[])? else {
        return Err(HttpError::permanent("the response is not a list of connections"));
    };

    let clients =
        all.values().map(|it| &it["metaInfo"]).filter(|it| it["labels"]["source"] != "cluster");
    let parse = |info: &Value| Connection {
        application: string(info, &["appName"]),
        address: string(info, &["clientIp", "remoteIp"]),
        module: string(&info["labels"], &["module"]),
        version: string(info, &["version"]),
        uses_tls: info["tlsProtected"] == true || info["labels"]["tls.enable"] == "true",
    };
    Ok(clients.map(parse).collect())
}
