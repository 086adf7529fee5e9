//! The environment variables of the client commands. None is named like a server setting.

pub const SERVER: &str = "NACRE_SERVER";
pub const CONTEXT_PATH: &str = "NACRE_CONTEXT_PATH";
pub const CA_FILE: &str = "NACRE_CA_FILE";
pub const USER: &str = "NACRE_USER";
pub const PASSWORD: &str = "NACRE_PASSWORD";
pub const TOKEN: &str = "NACRE_TOKEN";
pub const NAMESPACE: &str = "NACRE_NAMESPACE";
pub const CONTEXT: &str = "NACRE_CONTEXT";
pub const CONTEXTS_FILE: &str = "NACRE_CONTEXTS_FILE";
pub const ON_RISK: &str = "NACRE_ON_RISK";

/// All client environment variables. A server that inherits them does not report them as unknown.
pub const ALL: [&str; 10] = [
    SERVER,
    CONTEXT_PATH,
    CA_FILE,
    USER,
    PASSWORD,
    TOKEN,
    NAMESPACE,
    CONTEXT,
    CONTEXTS_FILE,
    ON_RISK,
];

pub type Environment = [(String, String)];

/// The value of a variable, unless it is unset or empty.
pub fn get_variable<'a>(environment: &'a Environment, name: &str) -> Option<&'a str> {
    let (_, value) = environment.iter().find(|(other, _)| other == name)?;
    Some(value.as_str()).filter(|value| !value.is_empty())
}
