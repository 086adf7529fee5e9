//! The nodes of one test's cluster.

use crate::grpc;
use crate::http::{get_text, metric, request};
use crate::server::{Directory, Server, binary, free_port};
use crate::wait::until_some;
use nacre_client::Client;
use std::fs;
use std::path::PathBuf;

pub use crate::wait::WAIT;

pub struct Nodes {
    pub nodes: Vec<Server>,
    home: Directory,
    settings: Vec<String>,
    binary: PathBuf,
}

impl Nodes {
    pub fn start(count: usize) -> Self {
        let mut nodes = Self::spawn(count);
        nodes.nodes.iter_mut().for_each(Server::wait_ready);
        nodes
    }

    /// Starts a cluster of `count` nodes with extra `key=value` settings.
    pub fn start_with(count: usize, settings: &[&str]) -> Self {
        Self::start_binary_with(binary(), count, settings)
    }

    pub fn start_with_binary(binary: PathBuf, count: usize) -> Self {
        Self::start_binary_with(binary, count, &[])
    }

    /// Like [`Self::start_with`], for another binary.
    pub fn start_binary_with(binary: PathBuf, count: usize, settings: &[&str]) -> Self {
        let settings = settings.iter().map(|setting| (*setting).to_owned()).collect();
        let mut nodes = Self::spawn_all(binary, count, settings);
        nodes.nodes.iter_mut().for_each(Server::wait_ready);
        nodes
    }

    pub fn spawn(count: usize) -> Self {
        Self::spawn_with(count, Vec::new())
    }

    pub fn spawn_with(count: usize, settings: Vec<String>) -> Self {
        Self::spawn_all(binary(), count, settings)
    }

    fn spawn_all(binary: PathBuf, count: usize, settings: Vec<String>) -> Self {
        let home = Directory::new("cluster");
        write_secret(&home, "a secret that all of them know");
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let mut all = Self { nodes: Vec::new(), home, settings, binary };
        all.nodes = ports.iter().map(|port| all.spawn_on(*port, &ports)).collect();
        all
    }

    /// Starts a new cluster that gets its members from an address server at `server_port`. `list`
    /// is called with the member list before the nodes start.
    pub fn with_address_server(count: usize, server_port: u16, list: impl FnOnce(String)) -> Self {
        let home = Directory::new("cluster");
        write_secret(&home, "a secret that all of them know");
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        list(ports.iter().map(|port| format!("127.0.0.1:{port}\n")).collect());
        let secret = format!("nacre.cluster.secret.file={}", home.path().join("secret").display());
        let server_port = format!("address.server.port={server_port}");
        let settings = [
            "nacos.core.member.lookup.type=address-server",
            "address.server.domain=127.0.0.1",
            "nacos.core.address-server.retry=1",
            &server_port,
            &secret,
        ];
        let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["-D", *setting]).collect();
        let mut nodes: Vec<Server> =
            ports.iter().map(|port| Server::spawn_on(*port, &arguments)).collect();
        nodes.iter_mut().for_each(Server::wait_ready);
        Self { nodes, home, settings: Vec::new(), binary: binary() }
    }

    /// Starts one more node without waiting until it is ready. Returns the node's index.
    pub fn spawn_another(&mut self) -> usize {
        let port = free_port();
        let mut ports: Vec<u16> = self.nodes.iter().map(Server::http_port).collect();
        ports.push(port);
        self.nodes.push(self.spawn_on(port, &ports));
        self.nodes.len() - 1
    }

    fn spawn_on(&self, port: u16, members: &[u16]) -> Server {
        let members: Vec<String> = members.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let members = format!("nacos.member.list={}", members.join(","));
        let secret = self.home.path().join("secret");
        let secret = format!("nacre.cluster.secret.file={}", secret.display());
        let settings = [&members, &secret].into_iter().chain(&self.settings);
        let arguments: Vec<&str> = settings.flat_map(|setting| ["-D", setting]).collect();
        Server::spawn_with_binary(self.binary.clone(), port, &arguments)
    }

    pub fn set_secret(&self, text: &str) {
        write_secret(&self.home, text);
    }

    /// Waits for a leader among three nodes. Returns its index, and then those of its followers.
    pub fn leader_first(&self) -> [usize; 3] {
        let leads = |node: &Server| metric(node, "nacre_raft_leader") == Some(1.0);
        let leader = until_some("a leader", || self.nodes.iter().position(leads));
        [0, 1, 2].map(|offset| (leader + offset) % 3)
    }

    pub fn client(&self, node: usize) -> Client {
        grpc::client(&self.nodes[node])
    }

    pub fn publish(&self, node: usize, data_id: &str, content: &str) -> bool {
        let target = format!("/nacos/v1/cs/configs?dataId={data_id}&group=g&content={content}");
        let response = request(&self.nodes[node], "POST", &target).try_send();
        response.is_ok_and(|response| response.status == 200 && response.body == b"true")
    }

    pub fn content(&self, node: usize, data_id: &str) -> Option<String> {
        let path = format!("/nacos/v1/cs/configs?dataId={data_id}&group=g");
        get_text(&self.nodes[node], &path)
    }
}

fn write_secret(home: &Directory, text: &str) {
    let (draft, file) = (home.path().join("draft"), home.path().join("secret"));
    fs::write(&draft, format!("{text}\n")).expect("write the secret");
    fs::rename(draft, file).expect("replace the secret");
}
