//! The keys of the numbered webhooks and of service alerts.

use super::row::{WEBHOOK_EVENTS, WEBHOOK_FORMAT, WEBHOOK_SECRET, WEBHOOK_URL};
use super::{Key, ValueType, count, keys, ms};
use nacre_node::hooks::webhook::NUMBERS;

keys! {
    DEFAULT_PROXY = "nacre.webhook.proxy", [],
        ValueType::Text("an address such as http://user:password@host:port, or none"), "",
        "HTTP proxy of all webhooks.";
    URL = "nacre.webhook.1.url", [], WEBHOOK_URL.value_type, "",
        "Enables a further webhook. The numbers 2 to 8 have the same keys.";
    SECRET = "nacre.webhook.1.secret", [], WEBHOOK_SECRET.value_type, "",
        "Like nacre.webhook.secret.";
    FORMAT = "nacre.webhook.1.format", [], WEBHOOK_FORMAT.value_type, "nacos",
        "Like nacre.webhook.format.";
    EVENTS = "nacre.webhook.1.events", [], WEBHOOK_EVENTS.value_type, "",
        "Events to send. Defaults to all, and to change.* and service.* if a chat format is set.";
    TEMPLATE_FILE = "nacre.webhook.1.template-file", [], ValueType::Text("a JSON file"), "",
        "Like nacre.webhook.template-file.";
    NAMESPACES = "nacre.webhook.1.namespaces", [], ValueType::Text("namespace IDs or patterns"), "",
        "Namespaces whose events are sent. Defaults to all.";
    CONTENT = "nacre.webhook.1.content", [], ValueType::Flag, "false",
        "Send the content of a config with the event of its write. It may have passwords.";
    PROXY = "nacre.webhook.1.proxy", [], DEFAULT_PROXY.value_type, "",
        "HTTP proxy of this webhook. Defaults to nacre.webhook.proxy.";
    ALERT_DELAY = "nacre.naming.alerts.delay-ms", [], ms(1_000, 3_600_000), "60000",
        "How long a service's outage or recovery lasts before it is reported.";
    ALERT_LOSS = "nacre.naming.alerts.loss", [], ValueType::Ratio, "1",
        "A service that has lost more than this share of its available instances is degraded.";
    METRICS_MAX = "nacre.naming.metrics.max-services", [], count(0, 10_000), "0",
        "Maximum number of services with their own metrics.";
}

macro_rules! numbered {
    ($($number:literal)*) => {
        [$([
            Key { name: concat!("nacre.webhook.", $number, ".url"), ..URL },
            Key { name: concat!("nacre.webhook.", $number, ".secret"), ..SECRET },
            Key { name: concat!("nacre.webhook.", $number, ".format"), ..FORMAT },
            Key { name: concat!("nacre.webhook.", $number, ".events"), ..EVENTS },
            Key { name: concat!("nacre.webhook.", $number, ".template-file"), ..TEMPLATE_FILE },
            Key { name: concat!("nacre.webhook.", $number, ".proxy"), ..PROXY },
            Key { name: concat!("nacre.webhook.", $number, ".namespaces"), ..NAMESPACES },
            Key { name: concat!("nacre.webhook.", $number, ".content"), ..CONTENT },
        ]),*]
    };
}

pub static WEBHOOKS: [[Key; 8]; NUMBERS.len()] = numbered!(1 2 3 4 5 6 7 8);

pub(super) fn is_secret(key: &Key) -> bool {
    *key == row::DEFAULT_PROXY
        || WEBHOOKS.iter().any(|[url, secret, .., proxy, _, _]| [url, secret, proxy].contains(&key))
}
