//! Helpers that mimic a Nacos server by running its SQL statements.

use nacre_testkit::database::DatabaseServer;

pub fn md5(content: &str) -> String {
    let output = std::process::Command::new("sh")
        .args(["-c", "printf %s \"$1\" | md5sum", "sh", content])
        .output()
        .expect("run md5sum");
    String::from_utf8_lossy(&output.stdout)[..32].to_owned()
}

fn history_insert_sql(
    tenant: &str,
    data_id: &str,
    content: &str,
    operation: char,
    gray: &str,
) -> String {
    let kind = if gray.is_empty() { "formal" } else { "gray" };
    format!(
        "INSERT INTO his_config_info (id, data_id, group_id, tenant_id, app_name, content, md5, \
         src_ip, src_user, gmt_modified, op_type, publish_type, gray_name, ext_info, \
         encrypted_data_key) VALUES (0, '{data_id}', 'g', '{tenant}', '', '{content}', '{}', \
         '10.0.0.9', 'java', NOW(), '{operation}', '{kind}', '{gray}', \
         '{{\"type\":\"text\"}}', '');",
        md5(content)
    )
}

pub fn insert_config(engine: &DatabaseServer, tenant: &str, data_id: &str, content: &str) {
    engine.sql(&format!(
        "BEGIN; INSERT INTO config_info (data_id, group_id, tenant_id, app_name, content, md5, \
         src_ip, src_user, gmt_create, gmt_modified, c_desc, c_use, effect, type, c_schema, \
         encrypted_data_key) VALUES ('{data_id}', 'g', '{tenant}', '', '{content}', '{}', \
         '10.0.0.9', 'java', NOW(), NOW(), NULL, NULL, NULL, 'text', NULL, ''); {} COMMIT;",
        md5(content),
        history_insert_sql(tenant, data_id, content, 'I', "")
    ));
}

pub fn update_config(engine: &DatabaseServer, tenant: &str, data_id: &str, content: &str) {
    engine.sql(&format!(
        "BEGIN; UPDATE config_info SET content = '{content}', md5 = '{}', src_ip = '10.0.0.9', \
         src_user = 'java', gmt_modified = NOW(), app_name = '' \
         WHERE data_id = '{data_id}' AND group_id = 'g' AND tenant_id = '{tenant}'; {} COMMIT;",
        md5(content),
        history_insert_sql(tenant, data_id, "the old one", 'U', "")
    ));
}

pub fn delete_config(engine: &DatabaseServer, tenant: &str, data_id: &str) {
    engine.sql(&format!(
        "BEGIN; DELETE FROM config_info \
         WHERE data_id = '{data_id}' AND group_id = 'g' AND tenant_id = '{tenant}'; {} COMMIT;",
        history_insert_sql(tenant, data_id, "the old one", 'D', "")
    ));
}

pub fn add_beta(engine: &DatabaseServer, tenant: &str, data_id: &str, content: &str, ips: &str) {
    let rule = format!(
        "{{\"type\":\"beta\",\"version\":\"1.0.0\",\"expr\":\"{ips}\",\"priority\":2147483647}}"
    );
    engine.sql(&format!(
        "BEGIN; INSERT INTO config_info_gray (data_id, group_id, tenant_id, gray_name, gray_rule, \
         app_name, content, encrypted_data_key, md5, src_ip, src_user, gmt_create, gmt_modified) \
         VALUES ('{data_id}', 'g', '{tenant}', 'beta', '{rule}', '', '{content}', '', '{}', \
         '10.0.0.9', 'java', NOW(), NOW()); {} COMMIT;",
        md5(content),
        history_insert_sql(tenant, data_id, content, 'I', "beta")
    ));
}

pub fn remove_beta(engine: &DatabaseServer, tenant: &str, data_id: &str) {
    engine.sql(&format!(
        "BEGIN; DELETE FROM config_info_gray WHERE data_id = '{data_id}' AND group_id = 'g' \
         AND tenant_id = '{tenant}' AND gray_name = 'beta'; {} COMMIT;",
        history_insert_sql(tenant, data_id, "the old one", 'D', "beta")
    ));
}
