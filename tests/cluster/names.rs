//! Tests of members whose host names resolve to several addresses.

use nacre_testkit::hosts_file::binary_with_hosts;
use nacre_testkit::testbed::endpoint::HTTP_PORT;
use nacre_testkit::testbed::network::advertised_ip;
use nacre_testkit::testbed::{Testbed, wait_for, wait_until};

#[test]
fn members_fall_back_to_the_second_address_of_a_host_name() {
    let mut bed = Testbed::new(2, &[]);
    let entries = [0, 1].map(|node| {
        format!("::1 nacre-{node}\n{} nacre-{node}\n", advertised_ip(bed[node].endpoint().ip()))
    });
    let Some(wrapper) = binary_with_hosts(&bed.path_in_home(""), &entries.concat()) else { return };
    for (index, node) in bed.nodes.iter_mut().enumerate() {
        node.binary = wrapper.clone();
        node.member_list = [0, 1].map(|member| format!("nacre-{member}:{HTTP_PORT}")).into();
        node.settings.push(format!("nacos.inetutils.ip-address=nacre-{index}"));
        node.start();
    }
    bed.publish(0, "key", "value");
    bed.wait_content(&[0, 1], "key", "value");
    // Instances are replicated over core links, which are separate connections.
    let register = "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1";
    wait_for("a registration", || match bed[0].endpoint().post(register, &[], "")? {
        (200, _) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    wait_until("both nodes list the instance", || {
        bed.nodes.iter().all(|node| node.endpoint().instance_count("s") == Ok(1))
    });
}
