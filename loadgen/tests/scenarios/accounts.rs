//! A mock of Nacos' HTTP API for namespaces, users, roles, permissions and logins.

use crate::registry::MockRegistry;
use nacre_loadgen::scenario::GRPC_OFFSET;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

#[derive(Default)]
pub struct MockAccounts {
    /// The posted forms, by the last segment of their path.
    pub tables: BTreeMap<String, Vec<Value>>,
    pub locked_user: &'static str,
}

/// Starts a registry with an HTTP port. Both run until the process exits.
pub fn start_server() -> (MockRegistry, Arc<Mutex<MockAccounts>>) {
    let (registry, listener) = loop {
        let registry = MockRegistry::start(true);
        let http = (registry.addr.ip(), registry.addr.port() - GRPC_OFFSET);
        if let Ok(listener) = TcpListener::bind(http) {
            break (registry, listener);
        }
    };

    let accounts = Arc::<Mutex<MockAccounts>>::default();
    let shared = accounts.clone();
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| serve(it, &shared)));
    (registry, accounts)
}

fn serve(mut socket: TcpStream, accounts: &Mutex<MockAccounts>) {
    let mut reader = BufReader::new(&socket);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head
        .iter()
        .find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());

    let mut form = String::new();
    reader.take(length.unwrap_or(0)).read_to_string(&mut form).unwrap();

    let uri = head[0].split(' ').nth(1).unwrap();
    let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
    let text = format!("{query}&{form}").replace("%3A", ":").replace("%2A", "*");
    let text = text.replace("customNamespaceId", "namespace");
    let fields = text.split('&').filter_map(|pair| pair.split_once('=')).collect();

    let table = path.rsplit('/').next().unwrap();
    let (status, body) =
        accounts.lock().unwrap().respond(head[0].starts_with("POST"), table, fields);
    let response = format!("HTTP/1.1 {status} \r\nConnection: close\r\n\r\n{body}");
    socket.write_all(response.as_bytes()).unwrap();
}

impl MockAccounts {
    fn respond(&mut self, is_post: bool, table: &str, fields: Value) -> (u16, Value) {
        let user = fields["username"].as_str().unwrap_or_default();
        let rows = self.tables.entry(table.to_owned()).or_default();

        match table {
            "login" if user == self.locked_user => (403, json!("locked")),
            "login" => (200, json!({"accessToken": format!("token-of-{user}")})),
            _ if is_post => {
                rows.push(fields);
                (200, json!(true))
            }
            _ => (200, json!({"data": rows, "pageItems": rows})),
        }
    }
}
