//! The read-only subset of Redis that Dapr's configuration store uses. Keys are data IDs.

use super::{CLIENT_TIMEOUT, wait_for_value};
use crate::context::Context;
use crate::limits::{REDIS_COMMAND_BYTES_MAX, REDIS_SUBSCRIPTIONS_MAX};
use crate::report::{Component, Limit};
use crate::store::{self, Key};
use redis_protocol::resp2::decode::decode;
use redis_protocol::resp2::encode::encode;
use redis_protocol::resp2::types::{OwnedFrame as Frame, Resp2Frame};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The reply to `INFO`. It reports Redis 6, so that Dapr does not try the RESP3 protocol.
const INFO: &str = "# Server\r\nredis_version:6.2.0\r\nredis_mode:standalone\r\n\r\n\
                    # Replication\r\nrole:master\r\nconnected_slaves:0\r\n";
const CHANNEL_PREFIX: &str = "__keyspace@0__:";

/// Dapr splits a value at this separator into content and version.
const SEPARATOR: &str = "||";
const TRUNCATED: &str = "the config contains ||, at which Dapr would truncate it";

/// The content MD5 of each config key; an empty string for a config that does not exist.
type KeyVersions = BTreeMap<Key, String>;

fn current_versions(context: &Context) -> KeyVersions {
    let version = |key: &Key| {
        let config = store::slot_value(&context.store.configs[key])?;
        Some((key.clone(), config.as_ref().as_ref().map(|it| it.md5.clone()).unwrap_or_default()))
    };
    context.settings.local.configs.iter().filter_map(version).collect()
}

/// The version of each key that a client last read. Dapr does not re-read after a reconnect, so a
/// new subscription is notified of keys that changed since their last read, or were never read.
#[derive(Default)]
pub struct LastReadVersions(RefCell<KeyVersions>);

struct RedisSession<'a> {
    context: &'a Context,
    last_read: &'a LastReadVersions,
    /// The subscribed Redis channels, as pairs of an is-pattern flag and a name.
    subscriptions: BTreeSet<(bool, String)>,
    /// The config versions that this connection's subscriber was last notified of.
    notified: KeyVersions,
}

pub async fn serve(
    context: Rc<Context>,
    last_read: Rc<LastReadVersions>,
    mut stream: TcpStream,
) -> io::Result<()> {
    let (subscriptions, notified) = (BTreeSet::new(), current_versions(&context));
    let mut session =
        RedisSession { context: &context, last_read: &last_read, subscriptions, notified };
    let mut changes = context.store.changes.subscribe();
    let (mut buffer, mut length) = ([0; REDIS_COMMAND_BYTES_MAX], 0);
    loop {
        let decoded = decode(&buffer[..length]);
        let frames = match decoded.map(|it| it.map(|(frame, used)| (parse_command(frame), used))) {
            Ok(Some((Some(words), used))) => {
                buffer.copy_within(used..length, 0);
                length -= used;
                if words[0].eq_ignore_ascii_case("QUIT") {
                    return send(&mut stream, &[ok_frame()]).await;
                }
                // Flush pending notifications first, so a new subscription does not receive them.
                let mut frames = session.take_notifications();
                frames.extend(session.execute(&words[0].to_ascii_uppercase(), &words[1..]).await);
                frames
            }
            Ok(None) if length < buffer.len() => tokio::select! {
                read = stream.read(&mut buffer[length..]) => match read? {
                    0 => return Ok(()),
                    read => {
                        length += read;
                        continue;
                    }
                },
                _ = changes.changed() => session.take_notifications(),
            },
            Ok(None) => {
                context.report.count_limit(Limit::RedisCommandBytes);
                return send(&mut stream, &[error("ERR Protocol error: command too long")]).await;
            }
            _ => return send(&mut stream, &[error("ERR Protocol error: expected an array")]).await,
        };
        send(&mut stream, &frames).await?;
    }
}

/// Splits a frame into a command and its arguments. The returned list is never empty.
fn parse_command(frame: Frame) -> Option<Vec<String>> {
    let Frame::Array(items) = frame else { return None };
    let word = |item| match item {
        Frame::BulkString(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        _ => None,
    };
    items.into_iter().map(word).collect::<Option<Vec<_>>>().filter(|words| !words.is_empty())
}

async fn send(stream: &mut TcpStream, frames: &[Frame]) -> io::Result<()> {
    for frame in frames {
        let mut bytes = vec![0; frame.encode_len(false)];
        encode(&mut bytes, frame, false).or(Err(io::ErrorKind::InvalidData))?;
        timeout(CLIENT_TIMEOUT, stream.write_all(&bytes)).await??;
    }
    Ok(())
}

fn ok_frame() -> Frame {
    Frame::SimpleString(b"OK".to_vec())
}

fn bulk_string(text: &str) -> Frame {
    Frame::BulkString(text.into())
}

fn error(text: &str) -> Frame {
    Frame::Error(text.to_owned())
}

/// Patterns may end with `*`; all other characters are literal.
fn glob_match(pattern: &str, text: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == text, |prefix| text.starts_with(prefix))
}

/// Returns the Redis keyspace notification for `key`, if the subscription covers that key.
fn keyspace_event((is_pattern, name): &(bool, String), key: &Key, version: &str) -> Option<Frame> {
    let channel = format!("{CHANNEL_PREFIX}{}", key.name);
    let event = if version.is_empty() { "del" } else { "set" };
    let words = match is_pattern {
        true if glob_match(name, &channel) => vec!["pmessage", name, &channel, event],
        false if *name == channel => vec!["message", &channel, event],
        _ => return None,
    };
    Some(Frame::Array(words.into_iter().map(bulk_string).collect()))
}

impl RedisSession<'_> {
    async fn execute(&mut self, command: &str, arguments: &[String]) -> Vec<Frame> {
        let is = |word: &String, expected: &str| word.eq_ignore_ascii_case(expected);
        let frame = match (command, arguments) {
            ("PING", [] | [_]) if !self.subscriptions.is_empty() => Frame::Array(vec![
                bulk_string("pong"),
                bulk_string(arguments.first().map_or("", |it| it)),
            ]),
            ("PING", []) => Frame::SimpleString(b"PONG".to_vec()),
            ("PING", [text]) => bulk_string(text),
            ("INFO", _) => bulk_string(INFO),
            ("SELECT", [database]) if database == "0" => ok_frame(),
            ("SELECT", _) => error("ERR DB index is out of range"),
            ("AUTH", _) => error("ERR the agent has no password; remove redisPassword"),
            ("CLIENT", [subcommand, ..])
                if is(subcommand, "SETNAME") || is(subcommand, "SETINFO") =>
            {
                ok_frame()
            }
            ("CONFIG", [set, key, _]) if is(set, "SET") && is(key, "notify-keyspace-events") => {
                ok_frame()
            }
            ("GET", [key]) => self.get(key).await,
            ("KEYS", [pattern]) => self.keys(pattern).await,
            ("SUBSCRIBE" | "PSUBSCRIBE", [_, ..]) => return self.subscribe(command, arguments),
            ("UNSUBSCRIBE" | "PUNSUBSCRIBE", _) => return self.unsubscribe(command, arguments),
            _ => error("ERR unknown command or wrong arguments; the agent is read-only"),
        };
        vec![frame]
    }

    async fn get(&self, name: &str) -> Frame {
        let listed = &self.context.settings.local.configs;
        let Some(key) = listed.iter().find(|key| key.name == name) else { return Frame::Null };
        let Some(config) = wait_for_value(self.context, &self.context.store.configs[key]).await
        else {
            return error("LOADING no server has sent this config yet");
        };
        let version = config.as_ref().as_ref().map(|it| it.md5.clone()).unwrap_or_default();
        self.last_read.0.borrow_mut().insert(key.clone(), version);
        // Report the error here, because Dapr's subscriber does not log it.
        let (report, subject) = (&self.context.report, format!("Redis key {name}"));
        if config.as_ref().as_ref().is_some_and(|it| it.content.contains(SEPARATOR)) {
            report.failure(Component::Config, &subject, TRUNCATED);
            return error(&format!("ERR {TRUNCATED}"));
        }
        report.mark_recovered(Component::Config, &subject);
        match &*config {
            None => Frame::Null,
            // Omit the version: a trailing `|` would merge with Dapr's `||` separator.
            Some(config) if config.content.ends_with('|') => bulk_string(&config.content),
            Some(config) => bulk_string(&[&config.content, SEPARATOR, &config.md5].concat()),
        }
    }

    async fn keys(&self, pattern: &str) -> Frame {
        let mut names = Vec::new();
        for key in
            self.context.settings.local.configs.iter().filter(|it| glob_match(pattern, &it.name))
        {
            match wait_for_value(self.context, &self.context.store.configs[key]).await.as_deref() {
                Some(Some(_)) => names.push(bulk_string(&key.name)),
                Some(None) => {}
                None => return error("LOADING no server has sent all configs yet"),
            }
        }
        Frame::Array(names)
    }

    fn subscription_reply(&self, command: &str, name: Option<&str>) -> Frame {
        let count = Frame::Integer(self.subscriptions.len() as i64);
        Frame::Array(vec![
            bulk_string(&command.to_ascii_lowercase()),
            name.map_or(Frame::Null, bulk_string),
            count,
        ])
    }

    fn subscribe(&mut self, command: &str, names: &[String]) -> Vec<Frame> {
        if self.subscriptions.len() + names.len() > REDIS_SUBSCRIPTIONS_MAX {
            self.context.report.count_limit(Limit::RedisSubscriptions);
            return vec![error("ERR too many subscriptions on this connection")];
        }
        let (mut frames, last_read) = (Vec::new(), self.last_read.0.borrow());
        let mut missed = self.notified.clone();
        missed.retain(|key, version| last_read.get(key).map_or("", |it| it) != version.as_str());
        for name in names {
            let subscription = (command.starts_with('P'), name.clone());
            self.subscriptions.insert(subscription.clone());
            frames.push(self.subscription_reply(command, Some(name)));
            frames.extend(
                missed.iter().filter_map(|(key, it)| keyspace_event(&subscription, key, it)),
            );
        }
        frames
    }

    fn unsubscribe(&mut self, command: &str, names: &[String]) -> Vec<Frame> {
        let (is_pattern, mut names) = (command.starts_with('P'), names.to_vec());
        if names.is_empty() {
            let all = self.subscriptions.iter().filter(|it| it.0 == is_pattern);
            names.extend(all.map(|it| it.1.clone()));
        }
        if names.is_empty() {
            return vec![self.subscription_reply(command, None)];
        }
        let remove = |name: &String| {
            self.subscriptions.remove(&(is_pattern, name.clone()));
            self.subscription_reply(command, Some(name))
        };
        names.iter().map(remove).collect()
    }

    fn take_notifications(&mut self) -> Vec<Frame> {
        let before = std::mem::replace(&mut self.notified, current_versions(self.context));
        let mut frames = Vec::new();
        for (key, version) in self.notified.iter().filter(|(key, it)| before.get(key) != Some(it)) {
            frames.extend(
                self.subscriptions.iter().filter_map(|it| keyspace_event(it, key, version)),
            );
        }
        frames
    }
}
