//! Members whose names have several addresses.

use nacre_testkit::server::binary;
use nacre_testkit::skip::skipped;
use nacre_testkit::testbed::endpoint::HTTP_PORT;
use nacre_testkit::testbed::network::advertised;
use nacre_testkit::testbed::{Testbed, wait_for, wait_until};
use std::fs;
use std::process::Command;

#[test]
fn members_connect_although_the_first_address_of_their_names_refuses() {
    let unshare = Command::new("unshare").args(["-rm", "true"]).status();
    if !unshare.is_ok_and(|status| status.success()) {
        return skipped("a mount namespace is not available");
    }
    let mut bed = Testbed::new(2, &[]);
    let (hosts, wrapper) = (bed.path("hosts"), bed.path("nacre-with-hosts"));
    let entries = [0, 1].map(|node| {
        format!("::1 nacre-{node}\n{} nacre-{node}\n", advertised(bed[node].endpoint().ip()))
    });
    fs::write(&hosts, entries.concat()).expect("write the hosts file");
    let script = format!(
        "#!/bin/sh\nexec unshare -rm sh -c 'mount --bind \"$0\" /etc/hosts && exec \"$@\"' \
         '{}' '{}' \"$@\"\n",
        hosts.display(),
        binary().display()
    );
    // A file that this process has written could still be open in a child of another test.
    fs::write(bed.path("draft"), script).expect("write the wrapper");
    let installed = Command::new("install").arg(bed.path("draft")).arg(&wrapper).status();
    assert!(installed.expect("run install").success());
    for (index, node) in bed.nodes.iter_mut().enumerate() {
        node.binary = wrapper.clone();
        node.list = [0, 1].map(|member| format!("nacre-{member}:{HTTP_PORT}")).into();
        node.settings.push(format!("nacos.inetutils.ip-address=nacre-{index}"));
        node.start();
    }
    bed.publish(0, "key", "value");
    bed.wait_content(&[0, 1], "key", "value");
    // Instances travel on core links, which are connections of their own.
    let register = "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1";
    wait_for("a registration", || match bed[0].endpoint().post(register, &[], "")? {
        (200, _) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    wait_until("both nodes list it", || {
        bed.nodes.iter().all(|node| node.endpoint().instances("s") == Ok(1))
    });
}
