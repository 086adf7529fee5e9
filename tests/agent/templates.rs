//! Tests of agent templates: filters, includes, error messages, and the services of a group.

use crate::agent::support::{assert_contains, change_service_instance, publish, start};
use nacre_testkit::wait::until;

#[test]
fn template_filters_and_statements_are_rendered() {
    let (server, home) = start();
    publish(&server, "y", "db: {hosts: [a, 'b \"&'], port: 5432, country: no}");
    publish(&server, "j", r#"{"a": [1, {"b": null}]}"#);
    home.write("macros", "{% macro twice(it) %}{{ it }}{{ it }}{% endmacro %}");
    let lines = [
        ("{% set db = (configs.y | from_yaml).db %}{{ db.port + 1 }} {{ db.country }}", "5433 no"),
        ("{{ db.hosts[1] | tojson }} {{ db.hosts[1] | urlencode }}", r#""b \"\u0026" b%20%22%26"#),
        ("{{ (configs.j | from_json).a | tojson }}", r#"[1, {"b": null}]"#),
        ("{% for it in db.hosts %}{{ it }}{% break %}{% endfor %}", "a"),
        ("{% from 'macros' import twice %}{{ twice(1) }}", "11"),
        ("{{ true }} {{ none }} {{ [false, {'a': none}] }}", "true null [false, {'a': null}]"),
        ("{{ [true, none] | join(',') }} {{ true | string }}", "true,null true"),
        ("{{ '%s' | format(true) }} {{ 'x' | replace('x', false) }}", "true false"),
        ("{{ {'a': true, 'b': none} | urlencode }} {{ [true] | tojson }}", "a=true [true]"),
        ("{{ 'a' | indent(1, true) }}{{ 1 if false }} {{ db.nope | default(2) | tojson }}", " a 2"),
        ("{{ [db, {}] | map(attribute='port') | select('defined') | sum }}", "5432"),
        ("{{ [db, {}] | sort(attribute='port') | length }}", "2"),
        ("{{ [db] | join(',', attribute='port') }}", "5432"),
    ];
    home.write("t", lines.map(|it| it.0).join("\n"));
    let mut agent = home.start("--config y --config j --template t=out --dry-run");
    agent.assert_exit(0);
    assert_eq!(agent.stdout(), lines.map(|it| it.1).join("\n"));
}

#[test]
fn template_error_reports_its_cause_without_config_content() {
    let (server, home) = start();
    publish(&server, "a", "a: 1\nsecret: b: c");
    publish(&server, "deep", &format!("{}{}", "[".repeat(200), "]".repeat(200)));
    home.write("inner", "\n{{ missing }}");
    for (template, message) in [
        ("{{ services['shop'] }}", "shop"),
        ("{{ configs.nope | tojson }}", "`configs.nope` is undefined"),
        ("{{ {'a': [configs.nope]} | tojson }}", "undefined"),
        ("{{ {'a': configs.nope} | urlencode }}", "undefined"),
        ("{{ configs.nope | from_yaml }}", "`configs.nope` is undefined"),
        ("{{ [configs.nope] }}", "undefined"),
        ("{{ [configs] | map(attribute='nope') | join }}", "undefined"),
        ("{{ [configs] | sum(attribute='nope') }}", "undefined"),
        ("{{ [1] | chain(configs.nope) | list }}", "undefined"),
        ("{% set it = namespace() %}{% set it.it = it %}{{ it }}", "invalid operation"),
        ("{{ configs.a | toyaml }}", "t:1: unknown filter: filter toyaml is unknown"),
        ("{{ configs.a is odd_one }}", "odd_one"),
        ("{{ configs.a.strip() }}", "strip"),
        ("{{ configs.a | int }}", "in `int`"),
        ("{{ configs.a | from_yaml }}", "from_yaml: invalid syntax at line 2"),
        ("{{ configs.a | from_json }}", "from_json: invalid syntax at line 1"),
        ("{{ configs.deep | from_yaml }}", "too deeply nested"),
        ("{{ configs.deep | from_json }}", "from_json: "),
        ("{% include 'inner' %}", "inner:2: undefined value: `missing` is undefined"),
        ("{% include 'absent' %}", "absent"),
        ("{% include '../t' %}", "outside the template's directory"),
    ] {
        home.write("t", template);
        let log = home.start("--config a --config deep --template t=out --dry-run").assert_exit(1);
        assert_contains(&log, message);
        assert!(!log.contains("secret"), "{log}");
    }
}

#[test]
fn template_tracks_the_services_of_a_group() {
    let (server, home) = start();
    let change = |method, service, port| {
        change_service_instance(&server, service, method, "127.0.0.1", port)
    };
    change("POST", "a", 1);
    change("POST", "b", 1);
    change("POST", "g@@c", 3);
    change("POST", "other@@d", 4);
    let template = "{% for name, list in services | items %}\
                    {{ name }}={{ list | map(attribute='port') | join(',') }} {% endfor %}";
    home.write("t", template);
    let line = "--watch * --watch g@@* --template t=out";
    let agent = home.start(line);
    home.wait_for_file("out", "a=1 b=1 g@@c=3 ");
    change("POST", "a", 2);
    change("DELETE", "b", 1);
    change("POST", "new", 5);
    home.wait_for_file("out", "a=1,2 g@@c=3 new=5 ");
    agent.wait_status("/live", true);
    drop(agent);

    // 196 configs and the two service groups leave only two of the agent's allowed watches.
    home.remove("out");
    let configs: String = (0..196).map(|number| format!("--file {number}={number} ")).collect();
    let agent = home.start(&format!("{line} {configs}"));
    agent.wait_for_problem("the group has too many services");
    until("the limit is counted", || agent.limit_hits("watches") > 0);
    assert!(!home.path("out").exists());
}
