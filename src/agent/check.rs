//! Health checks and their thresholds.

use crate::client::HEALTH_CHECK;
use crate::context::{Context, set_if_changed, wait_for};
use crate::limits::RESPONSE_BYTES_MAX;
use crate::process::CommandError;
use crate::report::Component;
use crate::settings::service::{HealthCheckMethod, RegistrationSettings};
use crate::settings::value::Probe;
use crate::{USER_AGENT_NAME, http_client};
use http::StatusCode;
use nacre_proto::standard::Message;
use nacre_proto::standard::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use nacre_transport::outbound::http::RequestError;
use nacre_transport::outbound::{Endpoint, connect_tokio, grpc};
use serde_json::Value;
use std::io;
use std::process::Stdio;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Status words in a response body that mean failure, in lower case and without separators.
const DOWN_STATUSES: [&str; 16] = [
    "critical",
    "dead",
    "down",
    "error",
    "fail",
    "failed",
    "failing",
    "failure",
    "notok",
    "notready",
    "notserving",
    "outofservice",
    "red",
    "shuttingdown",
    "unavailable",
    "unhealthy",
];

#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Http(#[from] RequestError),
    #[error(transparent)]
    Grpc(#[from] grpc::CallError),
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error("HTTP status {0}")]
    HttpStatus(StatusCode),
    #[error("the response reports the status {0}")]
    Down(String),
    #[error("the response's status is not SERVING")]
    NotServing,
    #[error("the check timed out")]
    Timeout,
}

/// Runs an instance's health checks while the application is active, and sets its desired state.
pub async fn run_checks(context: Rc<Context>, index: usize) {
    loop {
        wait_for(&context.is_active, |is_active| *is_active).await;
        tokio::select! {
            biased;
            () = wait_for(&context.is_active, |is_active| !is_active) => {}
            () = monitor_health(&context, index) => {}
        }
    }
}

async fn monitor_health(context: &Context, index: usize) {
    let service = &context.settings.services[index];
    let (mut successes, mut failures, mut is_healthy) = (0_u32, 0_u32, None);
    loop {
        match run_one_check(context, service).await {
            Ok(()) => {
                (successes, failures) = (successes.saturating_add(1), 0);
                context.report.mark_recovered(Component::Check, &service.label());
            }
            Err(error) => {
                (successes, failures) = (0, failures.saturating_add(1));
                context.report.failure(Component::Check, &service.label(), error);
            }
        }
        if successes >= service.success_threshold || failures >= service.failure_threshold {
            is_healthy = Some(failures == 0);
        }
        let is_in_maintenance = service.maintenance_file.as_ref().is_some_and(|it| it.exists());
        if let Some(desired) = if is_in_maintenance { Some(false) } else { is_healthy } {
            set_if_changed(&context.registrations[index].desired, Some(desired));
        }
        sleep(service.interval).await;
    }
}

async fn run_one_check(
    context: &Context,
    service: &RegistrationSettings,
) -> Result<(), CheckError> {
    let probe = match &service.check {
        HealthCheckMethod::Probe(probe) => probe,
        HealthCheckMethod::Command(line) => {
            let mut command = line.to_command();
            command.stdout(Stdio::null()).stderr(Stdio::null());
            return Ok(context
                .processes
                .run(&mut command, service.timeout, &context.report)
                .await?);
        }
    };
    let check = async {
        match probe {
            Probe::None => Ok(()),
            Probe::Tcp(endpoint) => Ok(connect(endpoint).await.map(drop)?),
            Probe::Http(endpoint) => check_http(context, endpoint, service.timeout).await,
            Probe::Grpc(endpoint) => check_grpc(endpoint).await,
        }
    };
    timeout(service.timeout, check).await.unwrap_or(Err(CheckError::Timeout))
}

async fn connect(endpoint: &Endpoint) -> io::Result<TcpStream> {
    connect_tokio(&endpoint.host, endpoint.port.unwrap_or(80)).await
}

async fn check_http(
    context: &Context,
    endpoint: &Endpoint,
    limit: Duration,
) -> Result<(), CheckError> {
    let (status, body) =
        http_client::request(endpoint.url(), None, None, limit, &context.report).await?;
    if !status.is_success() {
        return Err(CheckError::HttpStatus(status));
    }
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body);
    let status = match serde_json::from_slice(body) {
        Ok(Value::Object(members)) => {
            let member = members.iter().find(|(name, _)| name.eq_ignore_ascii_case("status"));
            // Spring Boot may serialize the status as an object: `{"status": {"code": "UP"}}`.
            let status = member.map(|(_, value)| value.get("code").unwrap_or(value));
            status.and_then(Value::as_str).unwrap_or_default().to_owned()
        }
        _ => String::from_utf8_lossy(body).into_owned(),
    };
    let word = status.replace(|it: char| !it.is_alphanumeric(), "").to_ascii_lowercase();
    match DOWN_STATUSES.contains(&&*word) {
        true => Err(CheckError::Down(format!("{:.32}", status.trim()))),
        false => Ok(()),
    }
}

async fn check_grpc(endpoint: &Endpoint) -> Result<(), CheckError> {
    let options = grpc::ClientOptions {
        is_tls: false,
        authority: &endpoint.authority(),
        user_agent: USER_AGENT_NAME,
        response_bytes_max: RESPONSE_BYTES_MAX,
        concurrent_calls: 1,
    };
    let request = HealthCheckRequest { service: endpoint.target[1..].to_owned() }.encode_to_vec();
    let stream = connect(endpoint).await?;
    let response = grpc::call_once(stream, options, HEALTH_CHECK, &request).await?;
    match HealthCheckResponse::decode(response).map(|response| response.status()) {
        Ok(ServingStatus::Serving) => Ok(()),
        _ => Err(CheckError::NotServing),
    }
}
