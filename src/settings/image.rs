//! The container image takes the place of Nacos' own: its directories are laid out the same, and
//! the variables that its start script reads count as well.
//!
//! Most of them are names of keys ([`crate::settings::keys`]). `MODE` is too general a name
//! to count on every machine, so it counts where [`HOME`] is set, as the image does.

use crate::settings::keys;
use std::path::PathBuf;

/// The environment variable that names the directory with `conf`.
pub const HOME: &str = "NACRE_HOME";

/// `standalone` or `cluster`, in Nacos' image.
pub const MODE: &str = "MODE";

/// The directory with `application.properties` and `cluster.conf`, in the image.
pub fn conf(environment: &[(String, String)]) -> Option<PathBuf> {
    let (_, home) = environment.iter().find(|(name, home)| name == HOME && !home.is_empty())?;
    Some(PathBuf::from(home).join("conf"))
}

/// The value of `nacos.standalone` for a mode. Any other word is refused as a value of that key.
pub fn standalone(mode: &str) -> &str {
    match mode.trim() {
        "standalone" => "true",
        "cluster" => "false",
        other => other,
    }
}

/// The settings of the database that Nacos' image takes from variables: variable, key and value.
///
/// The address has four variables. Kubernetes sets the first two by itself for a service named
/// mysql, so the name of the database decides.
pub fn database(environment: &[(String, String)]) -> Vec<(&'static str, &'static str, String)> {
    let of = |name: &str| {
        let found = environment.iter().find(|(known, value)| known == name && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    };
    let host = "MYSQL_SERVICE_HOST";
    let url = of(host).zip(of("MYSQL_SERVICE_DB_NAME")).map(|(address, database)| {
        let port = of("MYSQL_SERVICE_PORT").unwrap_or("3306");
        let parameters = of("MYSQL_SERVICE_DB_PARAM").unwrap_or_default();
        let url = format!("jdbc:mysql://{address}:{port}/{database}?{parameters}");
        (host, keys::DB_URL.name, url)
    });
    let others = [
        ("MYSQL_DATABASE_NUM", keys::DB_NUM.name),
        ("MYSQL_SERVICE_USER", keys::DB_USER.name),
        ("MYSQL_SERVICE_PASSWORD", keys::DB_PASSWORD.name),
    ];
    let others = others.into_iter().filter_map(|(name, key)| Some((name, key, of(name)?.into())));
    url.into_iter().chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_the_database_has_its_parts() {
        let url = |variables: &[(&str, &str)]| {
            let owned = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
            let settings = database(&owned.collect::<Vec<_>>());
            settings.into_iter().find(|(_, key, _)| *key == "db.url.0").map(|(.., url)| url)
        };
        let (host, name) = (("MYSQL_SERVICE_HOST", "db"), ("MYSQL_SERVICE_DB_NAME", "nacos"));
        assert_eq!(url(&[host, name]).as_deref(), Some("jdbc:mysql://db:3306/nacos?"));
        let more = [("MYSQL_SERVICE_PORT", "3307"), ("MYSQL_SERVICE_DB_PARAM", "useSSL=true")];
        let all = url(&[host, name, more[0], more[1]]);
        assert_eq!(all.as_deref(), Some("jdbc:mysql://db:3307/nacos?useSSL=true"));
        assert_eq!(url(&[host, ("MYSQL_SERVICE_PORT", "3306")]), None, "set by Kubernetes");
        let user = [("MYSQL_SERVICE_USER".to_owned(), "me".to_owned())];
        assert_eq!(database(&user), [("MYSQL_SERVICE_USER", "db.user.0", "me".to_owned())]);
    }
}
