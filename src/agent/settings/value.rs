//! The types of setting values. Flags and the settings file share their syntax and error messages.

use crate::store::Key;
use nacre_proto::duration;
use nacre_transport::outbound::Endpoint;
use rustix::process::Signal;
use serde::de::{self, Deserialize, Deserializer, SeqAccess, Visitor};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

const DURATION_MAX: Duration = Duration::from_secs(86_400);

/// Implements `FromStr` and `Deserialize` with a parser that returns an `Option`.
macro_rules! parsed {
    ($type:ty, $expected:literal, $parse:expr) => {
        impl FromStr for $type {
            type Err = &'static str;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let parse: fn(&str) -> Option<Self> = $parse;
                parse(text).ok_or(concat!("expected ", $expected))
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_string(FromStrVisitor(std::marker::PhantomData))
            }
        }
    };
}

/// Parses inside the visitor, so that the deserializer attaches the value's line to the error.
struct FromStrVisitor<T>(std::marker::PhantomData<T>);

impl<T: FromStr<Err = &'static str>> Visitor<'_> for FromStrVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(|expected| E::custom(format!("invalid value: {expected}")))
    }
}

/// A duration that may be zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delay(pub Duration);

parsed!(Delay, "a duration up to 24h, such as 0, 500ms, 10s or 2m", |text| {
    duration::parse_or_seconds(text).filter(|it| *it <= DURATION_MAX).map(Self)
});

/// A positive duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NonZeroDuration(pub Duration);

parsed!(NonZeroDuration, "a duration from 1ms to 24h, such as 500ms, 10s or 2m", |text| {
    text.parse::<Delay>().ok().filter(|delay| delay.0.as_millis() > 0).map(|delay| Self(delay.0))
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseDuration(pub Duration);

parsed!(LeaseDuration, "a duration from 1s to 1h", |text| {
    let Delay(duration) = text.parse().ok()?;
    (1_000..=3_600_000).contains(&duration.as_millis()).then_some(Self(duration))
});

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Weight(pub f64);

// The parser rejects NaN.
impl Eq for Weight {}

parsed!(Weight, "a number from 0 to 10000", |text| {
    text.parse().ok().filter(|weight| (0.0..=10_000.0).contains(weight)).map(Self)
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Port(pub u16);

parsed!(Port, "a port from 1 to 65535", |text| text.parse().ok().filter(|it| *it > 0).map(Self));

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Threshold(pub u32);

parsed!(Threshold, "a whole number, at least 1", |text| {
    text.parse().ok().filter(|count| *count > 0).map(Self)
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NonNegative(pub usize);

parsed!(NonNegative, "a whole number, at least 0", |text| text.parse().ok().map(Self));

pub struct BoolValue(pub bool);

parsed!(BoolValue, "true or false", |text| match &*text.to_ascii_lowercase() {
    "true" | "yes" | "y" | "on" => Some(Self(true)),
    "false" | "no" | "n" | "off" => Some(Self(false)),
    _ => None,
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address(pub SocketAddr);

parsed!(Address, "an IP address and a port, such as 0.0.0.0:8851", |text| {
    text.parse().ok().map(Self)
});

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    pub group: Option<String>,
    pub name: String,
}

parsed!(Name, "NAME or GROUP@@NAME, without spaces", |text| {
    let (group, name) = text.split_once("@@").map_or((None, text), |(a, b)| (Some(a), b));
    let is_valid = |part: &str| {
        !part.is_empty() && !part.contains(|it: char| it.is_whitespace() || it.is_control())
    };
    let name = Self { group: group.map(str::to_owned), name: name.to_owned() };
    (is_valid(&name.name) && group.is_none_or(is_valid)).then_some(name)
});

impl Name {
    pub fn to_key(&self, default_group: &str) -> Key {
        let group = self.group.as_deref().unwrap_or(default_group);
        Key { group: group.to_owned(), name: self.name.clone() }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.group {
            Some(group) => write!(f, "{group}@@{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// A health check that the agent performs itself, without running an external command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probe {
    None,
    Http(Endpoint),
    Tcp(Endpoint),
    Grpc(Endpoint),
}

parsed!(
    Probe,
    "http://HOST:PORT/PATH, tcp://HOST:PORT, grpc://HOST:PORT/SERVICE or none",
    |text| {
        if text == "none" {
            return Some(Self::None);
        }
        let endpoint = Endpoint::parse(text).ok().filter(|it| !it.has_credentials)?;
        match (&*endpoint.scheme, endpoint.port) {
            ("http", _) => Some(Self::Http(endpoint)),
            ("tcp", Some(_)) => Some(Self::Tcp(endpoint)),
            ("grpc", Some(_)) => Some(Self::Grpc(endpoint)),
            _ => None,
        }
    }
);

/// A listen address that must be loopback, because its port serves data without authentication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LoopbackAddress(pub SocketAddr);

parsed!(LoopbackAddress, "a loopback address and a port, such as 127.0.0.1:8600", |text| {
    text.parse::<SocketAddr>().ok().filter(|address| address.ip().is_loopback()).map(Self)
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileMode(pub u32);

parsed!(FileMode, "octal permissions, such as 0640", |text| {
    u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777).map(Self)
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileOwner(pub u32, pub u32);

parsed!(FileOwner, "numeric UID:GID, such as 33:33", |text| {
    let (user, group) = text.split_once(':')?;
    Some(Self(user.parse().ok()?, group.parse().ok()?))
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignalName(pub Signal);

parsed!(SignalName, "SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2 or SIGWINCH", |text| {
    Some(Self(match text.strip_prefix("SIG").unwrap_or(text) {
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "QUIT" => Signal::QUIT,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        "WINCH" => Signal::WINCH,
        _ => return None,
    }))
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnChangeAction {
    None,
    Restart,
    Signal(Signal),
}

parsed!(OnChangeAction, "none, restart or a signal, such as SIGHUP", |text| match text {
    "none" => Some(Self::None),
    "restart" => Some(Self::Restart),
    _ => text.parse().ok().map(|SignalName(signal)| Self::Signal(signal)),
});

/// A program and its arguments; never empty. A single string in the settings runs via `/bin/sh`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandLine(pub Vec<String>);

impl FromStr for CommandLine {
    type Err = &'static str;

    fn from_str(script: &str) -> Result<Self, Self::Err> {
        match script.trim().is_empty() {
            true => Err("expected a command"),
            false => Ok(Self(["/bin/sh", "-c", script].map(str::to_owned).into())),
        }
    }
}

impl<'de> Deserialize<'de> for CommandLine {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CommandVisitor)
    }
}

struct CommandVisitor;

impl<'de> Visitor<'de> for CommandVisitor {
    type Value = CommandLine;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a shell command in quotes, or a list of a program and its arguments")
    }

    fn visit_str<E: de::Error>(self, script: &str) -> Result<CommandLine, E> {
        script.parse().map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<CommandLine, A::Error> {
        let mut arguments = Vec::new();
        while let Some(argument) = items.next_element()? {
            arguments.push(argument);
        }
        match arguments.is_empty() {
            true => Err(de::Error::invalid_length(0, &self)),
            false => Ok(CommandLine(arguments)),
        }
    }
}

pub fn parse_key_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

pub fn parse_source_and_path<T: FromStr>(text: &str) -> Result<(T, PathBuf), &'static str> {
    let (source, path) = text.split_once('=').unwrap_or_default();
    let source = source.parse().ok().filter(|_| !source.is_empty() && !path.is_empty());
    Ok((source.ok_or("expected SOURCE=PATH, such as app.yaml=./app.yaml")?, path.into()))
}
