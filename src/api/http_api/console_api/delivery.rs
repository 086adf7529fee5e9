//! Which clients, on all nodes, have the latest state of a config or service.

use super::nodes::{Name, Question, ask_all};
use super::{Api, Refused, polls, response, rows, strange};
use crate::http_api::{Outcome, delivery};
use nacre_shards::key::{ConfigKey, ConfigName, ServiceKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Clients listed; all are counted.
const ROWS_MAX: usize = 100;

/// The kind of resource whose changes are pushed to clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Followed {
    Config,
    Service,
}

/// The clients of all nodes; `name` is namespace, group and name. `with_polls` adds the outdated
/// long-polling clients of a config.
pub async fn everywhere(api: &Api, of: Followed, name: [&str; 3], with_polls: bool) -> Outcome {
    let name: Name = name.map(str::to_owned).into();
    let said = ask_all(api, &Question::Delivery { of, name: name.clone() }).await?;
    let numbers = |key: &str| -> Vec<u64> {
        said.answers.iter().filter_map(|(_, all)| all[key].as_u64()).collect()
    };
    let sum = |key| numbers(key).iter().sum::<u64>();
    let mut clients: Vec<&Value> = said.answers.iter().flat_map(|(_, all)| rows(all)).collect();
    // Outdated clients come first.
    clients.sort_by_key(|client| client["hasNewest"] == true);
    clients.truncate(ROWS_MAX);
    let mut all = json!({
        "clients": sum("clients"),
        "haveNewest": sum("haveNewest"),
        "slowestMs": numbers("slowestMs").into_iter().max(),
        "longPolls": sum("longPolls"),
        "rows": clients,
        "silent": said.silent,
    });
    if of == Followed::Config {
        let node = |(address, own): &(String, Value)| json!({ "node": address, "md5": own["md5"] });
        all["versions"] = said.answers.iter().map(node).collect();
    }
    if with_polls {
        all["outdatedPolls"] = polls::outdated(api, name, said.silent.len()).await?;
    }
    Ok(response::result(all.to_string().as_bytes()))
}

/// The clients of this node.
pub async fn own(api: &Api, of: Followed, name: &Name) -> Result<Value, Refused> {
    let (namespace, group, name) = name;
    let reply = match of {
        Followed::Config => {
            let name = ConfigName { data_id: name, group, namespace };
            delivery::of_config(api, ConfigKey::new(name)?).await?
        }
        Followed::Service => {
            delivery::of_service_here(api, ServiceKey::new(namespace, group, name)?).await?
        }
    };
    let mut answer: Value = serde_json::from_slice(reply.body().bytes()).map_err(|_| strange())?;
    Ok(answer["data"].take())
}
