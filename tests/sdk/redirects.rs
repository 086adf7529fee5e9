//! An SDK whose only server redirects it again and again must recover when that server does.

use crate::sdk::driver::{GROUP, Instance, SdkDriver, instance_set};
use nacre_testkit::testbed::endpoint::HTTP_PORT;
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_until};
use serde_json::json;
use std::time::Duration;

const IMPAIRED: usize = 2;
const HEALTHY: usize = 0;

/// Each is rejected after a second, so the SDK is still subscribing when it is disconnected.
const SUBSCRIPTIONS: usize = 10;

/// Long enough for several redirects.
const IMPAIRMENT: Duration = Duration::from_secs(20);

fn connect(sdk: &str, bed: &Testbed, node: usize) -> SdkDriver {
    let ip = bed[node].endpoint().ip().to_string();
    let mut driver = SdkDriver::start_with(sdk, &[("no_proxy".to_owned(), ip.clone())]);
    driver.call_ok("connect", json!({"server": format!("{ip}:{HTTP_PORT}")}));
    driver
}

fn listed(bed: &Testbed) -> Result<usize, String> {
    bed[HEALTHY].endpoint().instance_count(&format!("{GROUP}@@orders"))
}

pub fn recovers_after_repeated_redirects(sdk: &str) {
    let (bed, _) = Testbed::start_cluster(&[]);
    let instance = Instance::new(1, "live");
    let mut client = connect(sdk, &bed, IMPAIRED);
    client.register("orders", &instance);
    for number in 0..SUBSCRIPTIONS {
        client.subscribe(&format!("service-{number}"));
    }

    bed.network.set_links(&[IMPAIRED], &[1], Link::CUT);
    wait_until("the node to reject lists", || !bed[IMPAIRED].endpoint().is_ready());
    assert_throughout(IMPAIRMENT, || {
        assert_eq!(listed(&bed), Ok(1));
    });
    bed.network.heal();

    let mut provider = connect(sdk, &bed, HEALTHY);
    provider.register("service-0", &instance);
    client.query_until("service-0", &instance_set(&[&instance]));

    wait_until("the client to register again", || {
        bed[HEALTHY].endpoint().metric("nacre_instances_retained") == Some(0.0)
    });
    assert_eq!(listed(&bed), Ok(1));
}
