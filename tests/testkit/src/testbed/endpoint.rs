//! The client ports of a node, and the HTTP requests that tests send to it.

use crate::http::{Client, Request, Response};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// HTTP port of all nodes. Each node has its own loopback address.
pub const HTTP_PORT: u16 = 10_848;
const SDK_AGENT: &str = "Nacos-Java-Client:v1.4.8";
const GRPC_PORT: u16 = HTTP_PORT + 1_000;
/// The request timeout, which exceeds the server's own timeout for a small write.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct Endpoint {
    ip: Ipv4Addr,
    client: Client,
}

impl Endpoint {
    pub fn new(ip: Ipv4Addr) -> Self {
        Self { ip, client: Client::new(SocketAddr::from((ip, HTTP_PORT)), TIMEOUT) }
    }

    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { ip: self.ip, client: Client::new(SocketAddr::from((self.ip, HTTP_PORT)), timeout) }
    }

    pub fn ip(&self) -> Ipv4Addr {
        self.ip
    }

    pub fn http_address(&self) -> SocketAddr {
        (self.ip, HTTP_PORT).into()
    }

    pub fn grpc(&self) -> SocketAddr {
        (self.ip, GRPC_PORT).into()
    }

    /// Sends a GET request and returns the status code and the body.
    pub fn get(&self, path: &str) -> Result<(u16, String), String> {
        send(&self.client.request("GET", path)).map(status_and_body)
    }

    /// Sends a POST request and returns the status code and the body.
    pub fn post(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Result<(u16, String), String> {
        send(&self.client.request("POST", path).headers(headers).body(body)).map(status_and_body)
    }

    /// Sends a request without a body, as an SDK. Returns the body of a response with status 200.
    pub fn send_ok(&self, method: &str, path: &str) -> Result<String, String> {
        let request = self.client.request(method, path).header("User-Agent", SDK_AGENT);
        match status_and_body(send(&request)?) {
            (200, body) => Ok(body),
            (status, body) => Err(format!("HTTP {status}: {body}")),
        }
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.get("/nacos/v3/console/health/readiness"), Ok((200, _)))
    }

    /// Publishes a config and waits for the acknowledgement. `content` must need no URL encoding.
    pub fn publish(&self, data_id: &str, content: &str) -> Result<(), String> {
        self.publish_with(&[], data_id, content)
    }

    pub fn publish_with(
        &self,
        headers: &[(&str, &str)],
        data_id: &str,
        content: &str,
    ) -> Result<(), String> {
        let headers = [headers, &[("content-type", "application/x-www-form-urlencoded")]].concat();
        let form = format!("dataId={data_id}&group=g&content={content}");
        match self.post("/nacos/v1/cs/configs", &headers, &form)? {
            (200, body) if body == "true" => Ok(()),
            (status, body) => Err(format!("HTTP {status}: {body}")),
        }
    }

    pub fn read_config(&self, data_id: &str) -> Result<Option<String>, String> {
        Ok(self.read_with_md5(data_id)?.map(|(content, _)| content))
    }

    pub fn read_with_md5(&self, data_id: &str) -> Result<Option<(String, String)>, String> {
        let path = format!("/nacos/v1/cs/configs?dataId={data_id}&group=g");
        let response = send(&self.client.request("GET", &path))?;
        let md5 = response.header("content-md5").unwrap_or_default().to_owned();
        match status_and_body(response) {
            (200, content) => Ok(Some((content, md5))),
            (404, _) => Ok(None),
            (status, body) => Err(format!("HTTP {status}: {body}")),
        }
    }

    pub fn instance_list(&self, service: &str) -> Result<serde_json::Value, String> {
        let path = format!("/nacos/v1/ns/instance/list?serviceName={service}&healthyOnly=true");
        let (status, body) = self.get(&path)?;
        let list: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
        list["hosts"].is_array().then_some(list).ok_or(format!("HTTP {status}: {body}"))
    }

    pub fn instance_count(&self, service: &str) -> Result<usize, String> {
        Ok(self.instance_list(service)?["hosts"].as_array().map_or(0, Vec::len))
    }

    /// The value of a metric. `series` is its name, including any labels.
    pub fn metric(&self, series: &str) -> Option<f64> {
        let (_, page) = self.get("/metrics").ok()?;
        page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    pub fn is_leader(&self) -> bool {
        self.metric("nacre_raft_leader") == Some(1.0)
    }
}

fn send(request: &Request) -> Result<Response, String> {
    request.try_send().map_err(|error| error.to_string())
}

fn status_and_body(response: Response) -> (u16, String) {
    (response.status, response.text_lossy().into_owned())
}
