//! Runs the `exec` credential plugin of a kubeconfig. `kube`'s own implementation is not used,
//! because it blocks the runtime's thread and has no timeout.

use super::limits::{EXEC_OUTPUT_BYTES_MAX, EXEC_TIMEOUT, MESSAGE_CHARACTERS_MAX};
use futures_util::future::{Either, select};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::config::{ExecConfig, ExecInteractiveMode};
use rustix::process::{Pid, Signal, kill_process_group};
use serde::Deserialize;
use serde_json::json;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::pin::pin;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::net::unix::pipe;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

/// Interval of polling for the plugin's exit after it has closed its output.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How much of the plugin's standard error is kept for the error message.
const STDERR_BYTES_MAX: usize = 16 * 1024;

/// The `status` of an `ExecCredential`.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PluginCredential {
    pub token: Option<String>,
    /// The client certificate in PEM format.
    pub client_certificate_data: Option<String>,
    pub client_key_data: Option<String>,
    expiration_timestamp: Option<Time>,
}

#[derive(Debug, thiserror::Error)]
pub enum ExecError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("interactiveMode Always is not supported: a server has no terminal")]
    Interactive,
    #[error("timed out after {EXEC_TIMEOUT:?} and was killed")]
    Timeout,
    #[error("{status}: {stderr}")]
    Failed { status: ExitStatus, stderr: String },
    #[error("its output exceeds {EXEC_OUTPUT_BYTES_MAX} bytes")]
    OutputTooLarge,
    #[error("its output is not an ExecCredential with a token or a client certificate")]
    InvalidOutput,
}

impl PluginCredential {
    pub fn is_expired_at(&self, unix_ms: u64) -> bool {
        let expiry = self.expiration_timestamp.as_ref();
        expiry.is_some_and(|time| time.0.as_millisecond() <= unix_ms as i64)
    }
}

/// Kills a still-running credential plugin and its child processes when dropped.
struct PluginKillGuard(Child);

impl Drop for PluginKillGuard {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            let _ = self.0.wait();
        }
    }
}

pub async fn run(config: &ExecConfig) -> Result<PluginCredential, ExecError> {
    #[derive(Deserialize)]
    struct ExecCredential {
        status: PluginCredential,
    }
    if config.interactive_mode == Some(ExecInteractiveMode::Always) {
        return Err(ExecError::Interactive);
    }
    let mut plugin = PluginKillGuard(build_plugin_command(config).spawn()?);
    let stdout = timeout(EXEC_TIMEOUT, read_stdout(&mut plugin.0)).await;
    let stdout = stdout.map_err(|_| ExecError::Timeout)??;
    // Discard the parser's error, which could quote the token.
    let credential =
        serde_json::from_slice::<ExecCredential>(&stdout).ok().map(|output| output.status);
    let is_complete =
        |it: &PluginCredential| it.token.is_some() || it.client_certificate_data.is_some();
    credential.filter(is_complete).ok_or(ExecError::InvalidOutput)
}

fn build_plugin_command(config: &ExecConfig) -> Command {
    let mut info = json!({
        "apiVersion": config.api_version,
        "kind": "ExecCredential",
        "spec": {"interactive": false},
    });
    if let Some(cluster) = &config.cluster {
        info["spec"]["cluster"] = json!(cluster);
    }
    let variables = config.env.iter().flatten();
    let mut command = Command::new(config.command.as_deref().unwrap_or_default());
    command
        .args(config.args.iter().flatten())
        .envs(variables.filter_map(|variable| variable.get("name").zip(variable.get("value"))))
        .env("KUBERNETES_EXEC_INFO", info.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0);
    command
}

async fn read_stdout(child: &mut Child) -> Result<Vec<u8>, ExecError> {
    let receiver =
        |fd: Option<OwnedFd>| pipe::Receiver::from_owned_fd(fd.ok_or(io::ErrorKind::BrokenPipe)?);
    let stdout = receiver(child.stdout.take().map(OwnedFd::from))?;
    let stderr = receiver(child.stderr.take().map(OwnedFd::from))?;
    // Read both pipes concurrently, because the plugin blocks as soon as either is full.
    let (exit, stderr) = (pin!(wait_for_exit(child, &stdout)), pin!(drain_stderr(&stderr)));
    let ((status, output), stderr) = match select(exit, stderr).await {
        Either::Left((exit, stderr)) => (exit?, Either::Left(stderr)),
        Either::Right((stderr, exit)) => (exit.await?, Either::Right(std::future::ready(stderr))),
    };
    // A process that the plugin has left behind may keep stderr open, so do not wait for its end.
    if status.success() {
        return Ok(output);
    }
    let stderr = stderr.await?;
    let stderr = String::from_utf8_lossy(&stderr).trim().replace('\n', " ");
    Err(ExecError::Failed { status, stderr: stderr.chars().take(MESSAGE_CHARACTERS_MAX).collect() })
}

async fn wait_for_exit(
    child: &mut Child,
    stdout: &pipe::Receiver,
) -> Result<(ExitStatus, Vec<u8>), ExecError> {
    let mut output = Vec::new();
    while read_chunk(stdout, &mut output).await? {
        if output.len() > EXEC_OUTPUT_BYTES_MAX {
            return Err(ExecError::OutputTooLarge);
        }
    }
    loop {
        match child.try_wait()? {
            Some(status) => return Ok((status, output)),
            None => sleep(EXIT_POLL_INTERVAL).await,
        }
    }
}

/// Reads the pipe to its end, and returns the first [`STDERR_BYTES_MAX`] bytes.
async fn drain_stderr(stderr: &pipe::Receiver) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while read_chunk(stderr, &mut bytes).await? {
        bytes.truncate(STDERR_BYTES_MAX);
        // A pipe that is always readable must not starve the timeout or other tasks.
        yield_now().await;
    }
    Ok(bytes)
}

/// Appends the next chunk to `bytes`. Returns false at the end of the stream.
async fn read_chunk(pipe: &pipe::Receiver, bytes: &mut Vec<u8>) -> io::Result<bool> {
    let mut chunk = [0; 4_096];
    loop {
        pipe.readable().await?;
        match pipe.try_read(&mut chunk) {
            Ok(length) => {
                bytes.extend_from_slice(&chunk[..length]);
                return Ok(length > 0);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes more to stderr than a pipe holds.
    const FILL_STDERR: &str = "head -c 2000000 /dev/zero >&2";

    fn run_script(script: &str) -> Result<PluginCredential, ExecError> {
        let config = json!({"command": "sh", "args": ["-c", script]});
        let config: ExecConfig = serde_json::from_value(config).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(run(&config))
    }

    #[test]
    fn plugin_that_fills_its_stderr_pipe_returns_its_token() {
        let script = format!(r#"{FILL_STDERR}; echo '{{"status": {{"token": "t"}}}}'"#);
        assert_eq!(run_script(&script).unwrap().token.as_deref(), Some("t"));
    }

    #[test]
    fn failure_reports_the_start_of_a_long_stderr() {
        let error = run_script(&format!("echo expired >&2; {FILL_STDERR}; exit 7")).err().unwrap();
        assert!(error.to_string().starts_with("exit status: 7: expired"), "{error}");
    }
}
