//! Spring configs in YAML and properties format. A content follows from its name and revision, so
//! every received byte can be verified.

use crate::scenario::rolling::metadata::scatter;

const REVISION_PREFIX: &str = "# revision ";

const PROFILES: [&str; 4] = ["prod", "canary", "staging", "test"];

/// Sizes in percent of the average: most configs are small, and a few are large.
const SIZE_PERCENTS: [usize; 10] = [25, 30, 40, 50, 60, 70, 85, 100, 160, 380];

/// The subject of a config, and its first properties. Keys with a common prefix are adjacent.
/// `{app}` stands for the application, and `{n}` for a number.
const TOPICS: [(&str, &[&str]); 10] = [
    (
        "server",
        &[
            "spring.application.name={app}",
            "server.port=8080",
            "server.shutdown=graceful",
            "server.tomcat.threads.max={n}0",
        ],
    ),
    (
        "datasource",
        &[
            "spring.datasource.url=jdbc:mysql://mysql-{n}.example.com:3306/{app}",
            "spring.datasource.username={app}",
            "spring.datasource.password=${DB_PASSWORD}",
            "spring.datasource.hikari.maximum-pool-size={n}",
        ],
    ),
    (
        "redis",
        &[
            "spring.data.redis.host=redis-{n}.example.com",
            "spring.data.redis.port=6379",
            "spring.data.redis.timeout={n}00ms",
            "spring.cache.type=redis",
        ],
    ),
    (
        "kafka",
        &[
            "spring.kafka.bootstrap-servers=kafka-{n}.example.com:9092",
            "spring.kafka.consumer.group-id={app}",
            "spring.kafka.consumer.max-poll-records={n}0",
            "spring.kafka.producer.acks=all",
        ],
    ),
    (
        "logging",
        &[
            "logging.level.root=INFO",
            "logging.file.name=/var/log/{app}.log",
            "logging.logback.rollingpolicy.max-history={n}",
        ],
    ),
    (
        "dubbo",
        &[
            "dubbo.application.name={app}",
            "dubbo.protocol.port=20880",
            "dubbo.protocol.threads={n}0",
            "dubbo.consumer.timeout={n}00",
        ],
    ),
    (
        "management",
        &[
            "management.server.port=8081",
            "management.endpoints.web.exposure.include=health,prometheus",
            "management.metrics.tags.application={app}",
        ],
    ),
    (
        "mail",
        &[
            "spring.mail.host=smtp-{n}.example.com",
            "spring.mail.port=587",
            "spring.mail.username={app}",
        ],
    ),
    (
        "tasks",
        &[
            "spring.task.execution.pool.core-size={n}",
            "spring.task.execution.pool.queue-capacity={n}00",
            "spring.task.scheduling.pool.size={n}",
        ],
    ),
    ("features", &["features.checkout.enabled=true", "features.checkout.rollout-percent={n}"]),
];

/// Settings of the HTTP clients that fill a config up to its size.
const CLIENT_PROPERTIES: [&str; 4] = [
    "url=https://api-{n}.example.com",
    "connect-timeout={n}0ms",
    "read-timeout={n}00ms",
    "max-connections={n}",
];
const CLIENTS: [&str; 6] = ["billing", "ledger", "risk", "search", "identity", "pricing"];

pub(super) struct Config {
    pub(super) namespace: String,
    pub(super) application: String,
    pub(super) data_id: String,
    /// `yaml` or `properties`.
    pub(super) format: &'static str,
    properties: &'static [&'static str],
    bytes: usize,
}

impl Config {
    /// The config number `index` of an application.
    pub(super) fn new(namespace: &str, application: &str, index: usize, mean_bytes: usize) -> Self {
        let (topic, properties) = TOPICS[index % TOPICS.len()];
        let round = index / TOPICS.len();
        let profile =
            PROFILES.get(round).map_or_else(|| format!("site{round}"), |&it| it.to_owned());
        let format =
            if scatter((application, topic)).is_multiple_of(3) { "properties" } else { "yaml" };

        let data_id = format!("{application}-{topic}-{profile}.{format}");
        let percent = SIZE_PERCENTS[scatter(&data_id) as usize % SIZE_PERCENTS.len()];
        Self {
            namespace: namespace.to_owned(),
            application: application.to_owned(),
            data_id,
            format,
            properties,
            bytes: mean_bytes * percent / 100,
        }
    }

    /// Revisions differ in their first line and in one value.
    pub(super) fn content(&self, revision: u32) -> String {
        let seed = scatter(&self.data_id);
        let rate_limit = format!("app.rate-limit={}", 100 + revision);
        let own = self.properties.iter().map(|&line| line.to_owned()).chain([rate_limit]);
        let clients = (1..).flat_map(|number: usize| {
            let name = CLIENTS[scatter((seed, number)) as usize % CLIENTS.len()];
            CLIENT_PROPERTIES.map(|line| format!("app.clients.{name}-{number}.{line}"))
        });

        let mut text = format!("{REVISION_PREFIX}{revision}\n");
        let mut previous = String::new();
        for (index, line) in own.chain(clients).enumerate() {
            if index > self.properties.len() && text.len() >= self.bytes {
                break;
            }

            let number = (1 + scatter((seed, index)) % 40).to_string();
            let line = line.replace("{app}", &self.application).replace("{n}", &number);
            match self.format {
                "yaml" => append_as_yaml(&line, &previous, &mut text),
                _ => text.extend([&line, "\n"]),
            }
            previous = line;
        }
        text
    }
}

pub(super) fn parse_revision(content: &str) -> Option<u32> {
    content.lines().next()?.strip_prefix(REVISION_PREFIX)?.parse().ok()
}

/// Appends a property, below the mappings that it shares with the previous one.
fn append_as_yaml(property: &str, previous: &str, text: &mut String) {
    let (key, value) = property.split_once('=').expect("a property has a value");
    let shared =
        key.split('.').zip(previous.split('.')).take_while(|(new, old)| new == old).count();

    for (depth, name) in key.split('.').enumerate().skip(shared) {
        text.extend(std::iter::repeat_n("  ", depth));
        text.extend([name, ":\n"]);
    }
    text.pop();
    text.extend([" ", value, "\n"]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_vary_around_the_average() {
        let configs = (0..1_000).map(|index| Config::new("team-01", "app-001", index, 1_024));
        let sizes: Vec<_> = configs.map(|config| config.content(0).len()).collect();

        assert!((900..1_150).contains(&(sizes.iter().sum::<usize>() / sizes.len())));
        assert!(sizes.iter().any(|size| *size < 400) && sizes.iter().any(|size| *size > 3_000));
    }

    #[test]
    fn yaml_nests_the_keys() {
        let config = Config {
            format: "yaml",
            properties: &["a.b.c={app}", "a.b.d=2", "a.e=3"],
            ..Config::new("team-01", "app-001", 0, 0)
        };
        let expected = "# revision 7\na:\n  b:\n    c: app-001\n    d: 2\n  e: 3\n\
                        app:\n  rate-limit: 107\n";
        assert_eq!(config.content(7), expected);
        assert_eq!(parse_revision(expected), Some(7));
    }
}
