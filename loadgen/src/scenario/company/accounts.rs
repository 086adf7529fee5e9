//! Creates the missing namespaces, users, roles and permissions through Nacos' v1 HTTP API.

use super::layout::{Application, Company};
use crate::auth::AccessToken;
use crate::engine::interrupt;
use crate::progress::ProgressBar;
use crate::scenario::Target;
use crate::team::ThreadGroup;
use nacre_client::clock;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use std::{io, thread};
use ureq::http::Response;
use ureq::{Agent, Body};

const NAMESPACES: &str = "console/namespaces";
const USERS: &str = "auth/users";
const ROLES: &str = "auth/roles";
const PERMISSIONS: &str = "auth/permissions";

const PAGE_SIZE: usize = 500;

/// Users that are created concurrently. Each costs the server one bcrypt hash.
const THREADS: usize = 4;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

type Fields<'a> = [(&'a str, &'a str)];

pub(super) struct AdminClient<'a> {
    agent: Agent,
    nodes: Vec<SocketAddr>,
    token: Option<&'a AccessToken>,
    timeout: Duration,
}

impl<'a> AdminClient<'a> {
    pub(super) fn new(target: &'a Target, timeout: Duration) -> Self {
        let config = Agent::config_builder()
            .proxy(None)
            .max_redirects(0)
            .http_status_as_error(false)
            .timeout_global(Some(timeout));
        let agent = config.build().new_agent();
        Self { agent, nodes: target.http_addresses(), token: target.token.as_ref(), timeout }
    }

    pub(super) fn create_namespaces(&self, company: &Company) -> io::Result<()> {
        let existing = self.get_rows(NAMESPACES, "data")?;
        for name in &company.namespaces {
            if !has_row(&existing, &[("namespace", name)]) {
                self.post(
                    NAMESPACES,
                    &[
                        ("customNamespaceId", name),
                        ("namespaceName", name),
                        ("namespaceDesc", "Load test"),
                    ],
                )?;
            }
        }
        Ok(())
    }

    /// Gives each application a user, and a role that may use only the application's namespace.
    pub(super) fn create_accounts(&self, company: &Company, password: &str) -> io::Result<()> {
        let new_users = self.create_users(company, password)?;

        let roles = self.list(ROLES)?;
        let permissions = self.list(PERMISSIONS)?;
        for Application { name, namespace, .. } in &company.applications {
            check_interrupt()?;
            let role = format!("{name}-role");
            let binding = [("role", role.as_str()), ("username", name)];
            if !has_row(&roles, &binding) {
                self.post(ROLES, &binding)?;
            }

            let resource = format!("{namespace}:*:*");
            let permission = [("role", role.as_str()), ("resource", &resource), ("action", "rw")];
            if !has_row(&permissions, &permission) {
                self.retry(|| self.post(PERMISSIONS, &permission))?;
            }
        }

        if let Some(newest) = new_users.last() {
            for &node in &self.nodes {
                self.retry(|| AccessToken::log_in(node, newest, password).map(drop))?;
            }
        }
        Ok(())
    }

    /// Returns the names of the new users. The last one was created after all others.
    fn create_users<'c>(&self, company: &'c Company, password: &str) -> io::Result<Vec<&'c str>> {
        let existing = self.list(USERS)?;
        let names = company.applications.iter().map(|application| application.name.as_str());
        let missing: Vec<_> =
            names.filter(|name| !has_row(&existing, &[("username", name)])).collect();
        let Some((last, others)) = missing.split_last() else { return Ok(missing) };

        let create = |name: &str| self.post(USERS, &[("username", name), ("password", password)]);
        ThreadGroup::run(THREADS, |team| {
            let mut progress = ProgressBar::new("users", 0, missing.len() as u64, team.now_ns());
            for (index, name) in others.iter().enumerate().skip(team.index()).step_by(THREADS) {
                check_interrupt()?;
                create(name)?;
                if team.is_leader() {
                    progress.update(index as u64, team.now_ns());
                }
            }
            Ok(())
        })?;

        create(last)?;
        Ok(missing)
    }

    /// Waits until each user may read its namespace on each node. `tokens` are the processes'.
    pub(super) fn wait_for_permissions(
        &self,
        company: &Company,
        tokens: &[AccessToken],
    ) -> io::Result<()> {
        for Application { name, namespace, processes, .. } in &company.applications {
            let Some(token) = tokens.get(processes.start) else { break };
            let path = format!("cs/configs?tenant={namespace}&group=DEFAULT_GROUP&dataId={name}");

            for &node in &self.nodes {
                self.retry(|| match self.get(node, &path, Some(token)) {
                    Ok(response) if response.status() == 404 => Ok(()),
                    result => read_body(&path, result).map(drop),
                })?;
            }
        }
        Ok(())
    }

    /// Nacos applies new users, roles and permissions only when it reloads them, every 15 s.
    fn retry(&self, attempt: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let started = clock::now();
        loop {
            check_interrupt()?;
            match attempt() {
                Err(_) if started.elapsed() < self.timeout => thread::sleep(RETRY_INTERVAL),
                result => return result,
            }
        }
    }

    fn list(&self, path: &str) -> io::Result<Vec<Value>> {
        let mut rows = Vec::new();
        for number in 1.. {
            let query = format!("{path}?search=accurate&pageNo={number}&pageSize={PAGE_SIZE}");
            let page = self.get_rows(&query, "pageItems")?;
            let is_last = page.len() < PAGE_SIZE || rows.ends_with(&page);

            rows.extend(page);
            if is_last {
                break;
            }
        }
        Ok(rows)
    }

    fn get_rows(&self, path: &str, field: &str) -> io::Result<Vec<Value>> {
        let body = read_body(path, self.get(self.nodes[0], path, self.token))?;
        let json: Value = serde_json::from_str(&body).unwrap_or_default();
        let rows = json[field].as_array().cloned();
        rows.ok_or_else(|| request_error(path, &format!("the response has no array '{field}'")))
    }

    fn get(
        &self,
        node: SocketAddr,
        path: &str,
        token: Option<&AccessToken>,
    ) -> Result<Response<Body>, ureq::Error> {
        let request = self.agent.get(format!("http://{node}/nacos/v1/{path}"));
        request.query_pairs(token.map(token_parameter)).call()
    }

    fn post(&self, path: &str, form: &Fields<'_>) -> io::Result<()> {
        let request = self.agent.post(format!("http://{}/nacos/v1/{path}", self.nodes[0]));
        let result =
            request.query_pairs(self.token.map(token_parameter)).send_form(form.iter().copied());

        match read_body(path, result)?.as_str() {
            "false" => Err(request_error(path, "the server returned false")),
            _ => Ok(()),
        }
    }
}

fn token_parameter(token: &AccessToken) -> (&str, &str) {
    ("accessToken", token.as_str())
}

fn has_row(rows: &[Value], fields: &Fields<'_>) -> bool {
    rows.iter().any(|row| fields.iter().all(|&(name, value)| row[name] == value))
}

/// Returns the body of a successful response.
fn read_body(path: &str, result: Result<Response<Body>, ureq::Error>) -> io::Result<String> {
    let failed = |error: ureq::Error| request_error(path, &error.to_string());
    let mut response = result.map_err(failed)?;
    let body = response.body_mut().read_to_string().map_err(failed)?;

    match response.status() {
        status if status.is_success() => Ok(body),
        status => Err(request_error(path, &format!("{status}: {body}"))),
    }
}

fn request_error(path: &str, reason: &str) -> io::Error {
    io::Error::other(format!("request to /nacos/v1/{path} failed: {reason}"))
}

fn check_interrupt() -> io::Result<()> {
    if interrupt::is_interrupted() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
}
