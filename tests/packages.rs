//! Tests the Debian package and the RPM (on an isolated machine), container image, Compose files,
//! Helm chart, full release, man pages and shell completions. See `packages/README.md`.

mod quick_start;

use nacre_testkit::paths::repository;
use nacre_testkit::prepared::prepare;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::skip::{has_programs, skipped};
use nacre_testkit::tool::run_ok;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn repo_path(path: &str) -> PathBuf {
    repository().join(path)
}

fn lossy_utf8(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Whether the programs are installed and this user may create namespaces.
fn can_run_isolated(programs: &[&str]) -> bool {
    if !has_programs(programs) {
        return false;
    }
    let mut namespaces = Command::new("unshare");
    namespaces.args(["--mount", "--pid", "--net", "--cgroup", "--fork", "true"]);
    if !namespaces.output().is_ok_and(|output| output.status.success()) {
        skipped("no permission to create namespaces (requires root)");
        return false;
    }
    true
}

/// Runs a script of `packaging` with the binary under test; returns the path it prints.
fn build_package(script: &str, dir: &Directory) -> PathBuf {
    package_binary(script, &nacre_testkit::server::binary(), dir)
}

fn package_binary(script: &str, binary: &Path, dir: &Directory) -> PathBuf {
    let mut command = Command::new(repo_path("packaging").join(script));
    // Save time: skip the static archives, which need a compilation, and disable compression.
    command.env("STATIC", "").env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
    let printed = run_ok(command.arg(dir.path().join("out")).env("NACRE_BIN", binary));
    PathBuf::from(printed.lines().last().expect("its path"))
}

fn repack_as_older_version(package: &Path, dir: &Path) {
    let files = dir.join("files");
    run_ok(Command::new("dpkg-deb").arg("-R").args([package, &files]));
    let control = files.join("DEBIAN/control");
    let fields = fs::read_to_string(&control).expect("its fields");
    let line = fields.lines().find(|line| line.starts_with("Version: ")).expect("a version");
    fs::write(&control, fields.replace(line, "Version: 0.0.1")).expect("written");
    run_ok(Command::new("dpkg-deb").args(["-Znone", "-b"]).args([&files, &dir.join("old.deb")]));
}

#[test]
fn debian_package_installs_upgrades_and_uninstalls() {
    if !can_run_isolated(&["dh", "dpkg-buildpackage", "systemctl", "curl", "man", "ip"]) {
        return;
    }
    let dir = Directory::new("debian");
    let package = build_package("deb", &dir);
    repack_as_older_version(&package, dir.path());
    let inputs = dir.path().join("given");
    fs::create_dir(&inputs).expect("a folder");
    fs::rename(package, inputs.join("new.deb")).expect("moved");
    fs::rename(dir.path().join("old.deb"), inputs.join("old.deb")).expect("moved");
    run_package_steps(&inputs);
}

#[test]
fn rpm_installs_upgrades_and_uninstalls() {
    if !can_run_isolated(&["rpm", "rpmbuild", "systemctl", "curl", "man", "ip"]) {
        return;
    }

    let dir = Directory::new("rpm");
    // The time of the commit is the package's release number.
    for (name, time) in [("old.rpm", "1700000000"), ("new.rpm", "1700000001")] {
        let mut command = Command::new(repo_path("packaging/rpm"));
        command.env("NACRE_BIN", nacre_testkit::server::binary()).env("SOURCE_DATE_EPOCH", time);
        let printed = run_ok(command.arg(dir.path()));
        fs::rename(printed.trim_end(), dir.path().join(name)).expect("moved");
    }

    run_package_steps(dir.path());
}

/// Installs, upgrades and removes the packages `old` and `new` of `inputs` on an isolated machine.
fn run_package_steps(inputs: &Path) {
    fs::copy(repo_path("tests/packages/package_steps"), inputs.join("steps")).expect("copied");
    let output = Command::new("timeout")
        .arg("300")
        .arg(repo_path("tests/packages/machine"))
        .arg(inputs)
        .output()
        .expect("it runs");
    let log = fs::read_to_string(inputs.join("log")).unwrap_or_default();
    assert!(output.status.success(), "{}\n{log}{}", output.status, lossy_utf8(&output.stderr));
}

fn run_in_netns(python: &Path, script: &str, arguments: &[&Path]) {
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "timeout", "300"]).arg(python);
    run_ok(command.arg(repo_path("tests/packages").join(script)).args(arguments));
}

#[test]
fn container_image_accepts_nacos_environment_variables() {
    if !can_run_isolated(&["skopeo", "unshare", "ip", "python3"]) {
        return;
    }
    let dir = Directory::new("image");
    let image = build_package("image", &dir);
    for kind in ["oci-archive", "docker-archive"] {
        let config = run_ok(
            Command::new("skopeo")
                .args(["inspect", "--config"])
                .arg(format!("{kind}:{}", image.display())),
        );
        assert!(config.contains("\"65532:65532\""), "{config}");
    }
    run_in_netns(Path::new("python3"), "containers.py", &[Path::new("image"), &image]);
}

#[test]
fn image_starts_when_the_host_has_a_library_in_another_directory() {
    if !can_run_isolated(&["chroot", "ldd"]) {
        return;
    }
    let dir = Directory::new("libraries");
    let script = r#"mkdir elsewhere
        cp "$(ldd "$NACRE_BIN" | grep -o '/[^ ]*/libm\.so[^ ]*')" elsewhere
        LD_LIBRARY_PATH=$PWD/elsewhere "$0" root
        chroot root /usr/bin/nacre -V"#;

    let mut command = Command::new("bash");
    command.args(["-eo", "pipefail", "-c", script]).arg(repo_path("packaging/rootfs"));
    command.current_dir(dir.path()).env("NACRE_BIN", nacre_testkit::server::binary());

    assert!(run_ok(&mut command).starts_with("nacre "));
}

/// Returns the directory with helm and the manifest validator, or `None` if the test is skipped.
fn prepare_helm_tools() -> Option<PathBuf> {
    let printed = prepare("packages", &[]).inspect_err(|reason| skipped(reason)).ok()?;
    Some(PathBuf::from(printed.lines().last().unwrap_or_default()))
}

fn render_chart(tools: &Path, arguments: &[&str]) -> String {
    let mut helm = Command::new(tools.join("helm/bin/helm"));
    run_ok(helm.args(["template", "nacre"]).arg(repo_path("packaging/chart")).args(arguments))
}

#[test]
fn agent_pod_manifest_is_valid() {
    let Some(tools) = prepare_helm_tools() else { return };
    let mut validate = Command::new(tools.join("python/bin/kubernetes-validate"));
    run_ok(validate.args(["--strict", "-k", "1.25"]).arg(repo_path("tuning/agent/pod.yaml")));
}

#[test]
fn chart_renders_its_options() {
    if !has_programs(&["promtool"]) {
        return;
    }
    let Some(tools) = prepare_helm_tools() else { return };

    let mut python = Command::new(tools.join("python/bin/python"));
    run_ok(python.arg(repo_path("tests/packages/chart.py")).arg(tools));
}

#[test]
fn chart_derives_the_shards_from_the_cpu_request() {
    let Some(tools) = prepare_helm_tools() else { return };
    for (values, expected) in [
        ("resources.requests.cpu=250m", Some("1")),
        ("resources.requests.cpu=2500m", Some("3")),
        ("resources.requests.cpu=1.5", Some("2")),
        ("resources.requests.cpu=200", Some("128")),
        ("resources.requests.cpu=16,resources.limits.memory=512Mi", Some("8")),
        ("resources.requests.cpu=16,resources.limits.memory=1.5Gi", Some("16")),
        (r"resources.requests.cpu=16,settings.nacre\.memory\.limit=128MiB", Some("2")),
        (r"settings.nacre\.shards=6", Some("6")),
        (r"settings.nacre\.cores=0-3", None),
        ("resources.limits.cpu=8", None),
        ("resources=null", None),
    ] {
        let manifests = render_chart(&tools, &["--set", values]);
        let shards = manifests.lines().filter_map(|line| line.trim().strip_prefix("nacre.shards="));
        assert_eq!(shards.collect::<Vec<_>>(), Vec::from_iter(expected), "{values}");
    }
}

#[test]
fn kubernetes_manifests_are_valid_and_start_a_cluster() {
    if !can_run_isolated(&["unshare", "ip"]) {
        return;
    }
    let Some(tools) = prepare_helm_tools() else { return };
    let plain =
        fs::read_to_string(repo_path("packaging/kubernetes.yaml")).expect("read the manifests");
    let (comment, plain) = plain.split_once("---\n").expect("manifests");
    assert!(comment.starts_with('#'));
    let as_shipped = render_chart(&tools, &["--no-hooks"]);
    assert_eq!(
        as_shipped.split_once("---\n").expect("manifests").1,
        plain,
        "kubernetes.yaml is outdated"
    );

    let dir = Directory::new("chart");
    let path = dir.path().join("nacre.yaml");
    let ring = ["--set", "engine=io_uring,replicas=5,storage.className=fast,backup.claimName=b"];
    let jobs = ["--set", "maintenance.command=cluster reset,maintenance.nodes={0,2}"];
    for (arguments, seccomp) in
        [(&[][..], "RuntimeDefault"), (&ring[..], "Localhost"), (&jobs[..], "RuntimeDefault")]
    {
        let manifests = render_chart(&tools, arguments);
        assert!(manifests.contains(&format!("type: {seccomp}")), "{manifests}");
        fs::write(&path, manifests).expect("written");
        for version in ["1.25", "1.37"] {
            let mut validate = Command::new(tools.join("python/bin/kubernetes-validate"));
            run_ok(validate.args(["--strict", "-k", version]).arg(&path));
        }
    }
    let image = build_package("image", &dir);
    let (python, helm) = (tools.join("python/bin/python"), tools.join("helm/bin/helm"));
    run_in_netns(&python, "containers.py", &[Path::new("cluster"), &image, &helm, &repo_path("")]);
}

#[test]
fn the_dockerfile_matches_the_image_and_the_compose_services_run() {
    if !can_run_isolated(&["unshare", "ip"]) {
        return;
    }
    let Some(tools) = prepare_helm_tools() else { return };
    let dir = Directory::new("compose");
    let image = build_package("image", &dir);
    run_in_netns(&tools.join("python/bin/python"), "compose.py", &[&image, &repo_path("")]);
}

/// Runs a group of `swap.py`'s checks on the `-compat` image.
fn check_image_swap(group: &str) {
    let dir = Directory::new("swap");
    let mut command = Command::new(repo_path("packaging/image"));
    command.arg("--compat").arg(dir.path()).env("NACRE_BIN", nacre_testkit::server::binary());
    let image = PathBuf::from(run_ok(&mut command).trim_end());

    run_in_netns(Path::new("python3"), "swap.py", &[Path::new(group), &image]);
}

#[test]
fn the_compat_image_replaces_the_nacos_image_with_at_most_three_variables() {
    if can_run_isolated(&["unshare", "ip", "python3", "curl"]) {
        check_image_swap("embedded");
    }
}

#[test]
fn containers_with_a_database_report_what_needs_a_volume() {
    if can_run_isolated(&["unshare", "ip", "python3", "curl", "mariadb-install-db"]) {
        check_image_swap("database");
    }
}

#[test]
fn a_release_has_checksums_and_notices_and_its_archive_runs_the_quick_start() {
    if !has_programs(&["dh", "dpkg-buildpackage", "rpmbuild", "python3", "curl"]) {
        return;
    }
    let dir = Directory::new("release");
    let checksums = build_package("release", &dir);
    let release = checksums.parent().expect("a directory");
    let shell = |script: &str| {
        run_ok(Command::new("bash").args(["-eo", "pipefail", "-c", script]).current_dir(release))
    };
    let verified = shell("sha256sum --check --strict SHA256SUMS");
    for ending in [".deb", ".rpm", ".oci.tar", "-linux.tar.gz", "LICENSE", "THIRD-PARTY-NOTICES"] {
        assert!(verified.contains(&format!("{ending}: OK\n")), "{ending}: {verified}");
    }

    let notices = shell("cat THIRD-PARTY-NOTICES");
    for expected in ["\nrustls 0.", "\nlibmimalloc-sys 0.", "Microsoft Corporation, Daan Leijen"] {
        assert!(notices.contains(expected), "the notices lack {expected:?}");
    }
    assert!(!notices.contains("\nproptest "), "a test dependency is listed");
    shell(
        "tar -xzf *.tar.gz -C .. && cmp THIRD-PARTY-NOTICES ../nacre-*/THIRD-PARTY-NOTICES
         dpkg-deb -x *.deb ../deb
         zcat ../deb/usr/share/doc/nacre/THIRD-PARTY-NOTICES.gz | cmp - THIRD-PARTY-NOTICES
         zcat ../deb/usr/share/doc/nacre/CHANGELOG.*.gz | cmp - ../nacre-*/CHANGELOG.*
         layer=$(tar -xOf *64.oci.tar ./manifest.json | grep Layers | cut -d '\"' -f 4)
         tar -xOf *64.oci.tar ./$layer | tar -xzO ./usr/share/doc/nacre/THIRD-PARTY-NOTICES |
             cmp - THIRD-PARTY-NOTICES",
    );

    let binary = PathBuf::from(shell("realpath ../nacre-*/nacre").trim_end());
    let mut node =
        Server::spawn_with_binary(binary.clone(), nacre_testkit::server::free_port(), &[]);
    node.wait_ready();
    let url = format!("{}/nacos/v1/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP", node.address());
    assert_eq!(shell(&format!("curl -sS -X POST '{url}&content=color:+blue'")), "true");
    assert_eq!(shell(&format!("curl -sS '{url}'")), "color: blue");
    let listed = run_ok(Command::new(binary).args(["inspect", "configs"]).current_dir(node.home()));
    assert!(listed.contains("app.yaml"), "{listed}");
}

/// Returns the debug build, with a build ID. Some compilers do not have the linker add one.
fn debug_build_with_id(dir: &Directory) -> PathBuf {
    const NOTE_HEADER: &[u8] = b"\x04\0\0\0\x14\0\0\0\x03\0\0\0GNU\0";

    let binary = nacre_testkit::paths::profile_dir().join("nacre");
    if run_ok(Command::new("readelf").arg("--notes").arg(&binary)).contains("Build ID: ") {
        return binary;
    }

    fs::write(dir.path().join("note"), [NOTE_HEADER, &[0xab; 20]].concat()).expect("written");
    let mut objcopy = Command::new("objcopy");
    objcopy.args(["--add-section", ".note.gnu.build-id=note"]).arg(&binary).arg("nacre");
    run_ok(objcopy.current_dir(dir.path()));

    dir.path().join("nacre")
}

/// Packages the debug build, which has symbols, as the scripts' own `dist` build has.
#[test]
fn packaged_binaries_are_stripped_and_their_symbols_are_separate() {
    if !has_programs(&["dh", "dpkg-buildpackage", "rpmbuild", "python3"]) {
        return;
    }
    let dir = Directory::new("symbols");
    let unstripped = debug_build_with_id(&dir);
    let checksums = package_binary("release", &unstripped, &dir);
    let release = checksums.parent().expect("a directory");
    let shell = |script: &str| {
        run_ok(Command::new("bash").args(["-eo", "pipefail", "-c", script]).current_dir(release))
    };

    shell(
        "mkdir archive image debug
         tar -xzf *-linux.tar.gz -C archive --strip-components 1
         dpkg-deb -x *.deb deb
         layer=$(tar -xOf *64.oci.tar ./manifest.json | grep Layers | cut -d '\"' -f 4)
         tar -xOf *64.oci.tar ./$layer | tar -xz -C image
         tar -xzf *-symbols.tgz -C debug",
    );

    for binary in ["archive/nacre", "deb/usr/bin/nacre", "image/usr/bin/nacre"] {
        let headers = shell(&format!("readelf --section-headers --notes {binary}"));
        assert!(!headers.contains(".symtab"), "{binary} is not stripped");
        assert!(shell(&format!("{binary} -V")).starts_with("nacre "));

        let (_, id) = headers.split_once("Build ID: ").expect("a build ID");
        let (head, tail) = id.lines().next().expect("its value").split_at(2);
        shell(&format!("nm debug/.build-id/{head}/{tail}.debug | grep -c nacre_shards"));
    }
}

#[test]
fn packaging_rejects_an_unsuitable_binary_and_an_already_used_release_directory() {
    let dir = Directory::new("rejected");
    fs::write(dir.path().join("earlier.deb"), "").expect("written");
    for (script, options, expected) in [
        ("tarball", &["--static"][..], "is not a static binary"),
        ("release", &[], "is not empty"),
        ("symbols", &[], "is stripped"),
    ] {
        let mut command = Command::new(repo_path("packaging").join(script));
        command.args(options).arg(dir.path()).env("NACRE_BIN", "/bin/sh");
        let output = command.output().expect("it runs");
        let message = lossy_utf8(&output.stderr);
        assert!(!output.status.success() && message.contains(expected), "{script}: {message}");
    }
}

#[test]
fn third_party_notices_script_evaluates_licence_expressions() {
    let script = repo_path("packaging/notices.py");
    run_ok(Command::new("python3").args(["-B", "-m", "doctest"]).arg(script));
}

#[test]
fn helm_chart_renders_wildcard_namespace_import_and_dns() {
    let Some(tools) = prepare_helm_tools() else { return };
    let values = "kubernetes.import=true,kubernetes.namespaces={shop=prod,*=public},\
                  dns.enabled=true,dns.networks={10.0.0.0/8},dns.namespaces={public}";
    let manifests = render_chart(&tools, &["--set", values]);
    for expected in [
        "nacre.kubernetes.namespaces=shop=prod,*=public",
        "kind: ClusterRole\n",
        "nacre.dns.networks=10.0.0.0/8",
        "port: 53, targetPort: dns, protocol: UDP",
    ] {
        assert!(manifests.contains(expected), "{expected}: {manifests}");
    }
}

#[test]
fn shell_completions_work_and_man_pages_are_generated() {
    let dir = Directory::new("documents");
    let script =
        run_ok(Command::new(nacre_testkit::server::binary()).args(["completions", "bash"]));
    let completion =
        "COMP_WORDS=(nacre sta); COMP_CWORD=1; _nacre nacre sta nacre; echo \"$COMPREPLY\"";
    // Use a file, because the script exceeds the maximum length of an argument.
    let file = dir.path().join("complete.bash");
    fs::write(&file, format!("{script}\n{completion}")).expect("the script");
    let completed = run_ok(Command::new("bash").arg(&file));
    assert_eq!(completed, "status\n");
    run_ok(Command::new(nacre_testkit::server::binary()).arg("man").arg(dir.path()));
    let page = fs::read_to_string(dir.path().join("nacre.1")).expect("the page");
    assert!(page.contains(".SH \"EXIT CODES\"") && page.contains("nacos.server.main.port"));
    assert!(dir.path().join("nacre-agent.1").exists());
    assert!(dir.path().join("nacre-inspect-services.1").exists());
}
