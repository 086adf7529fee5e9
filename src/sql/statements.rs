//! All SQL statements, in the dialect of [`Statement`], for the tables
//! of Nacos 2.5 and later (`schema/`); `legacy_schema` adapts them to earlier ones. Values are
//! always bound as parameters. Names are always compared with `==`: most collations ignore trailing
//! spaces, and some of Nacos' tables also ignore case and accents.

use super::session::Statement;

/// Replaces each `MS(column)` with the dialect's expression for the column in Unix milliseconds.
pub fn expand_time_columns(statement: &str, time: impl Fn(&str) -> String) -> String {
    let mut parts = statement.split("MS(");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (column, rest) = part.split_once(')').unwrap_or((part, ""));
        text.push_str(&time(column));
        text.push_str(rest);
    }
    text
}

/// Replaces `TAGS()` with a subquery that aggregates a config's tags with the expression `joined`.
pub fn expand_tags(statement: &str, joined: &str) -> String {
    let tags = format!(
        "(SELECT {joined} FROM config_tags_relation WHERE config_tags_relation.id = config_info.id)"
    );
    statement.replace("TAGS()", &tags)
}

pub const COLUMNS: Statement =
    "SELECT table_name, column_name FROM information_schema.columns WHERE HERE()";

/// Selects values that change when an account table is dropped and recreated.
pub const ACCOUNT_TABLES: Statement = "SELECT INCARNATION() FROM information_schema.tables \
    WHERE HERE() AND table_name IN ('users', 'roles', 'permissions') ORDER BY table_name";

pub const CLOCK: Statement = "SELECT CLOCK()";

/// The SQL condition that matches one config under both `tenant_id` values of its namespace.
macro_rules! named {
    () => {
        "data_id == ? AND group_id == ? AND (tenant_id == ? OR tenant_id == ?)"
    };
}

/// The columns that configs and gray variants have in common. The content comes last in each
/// statement; the columns before it are the row's fingerprint.
macro_rules! common {
    () => {
        "SELECT id, data_id, group_id, tenant_id, OCTET_LENGTH(content), DIGEST(), md5, \
         MS(gmt_create), MS(gmt_modified), app_name, src_user, src_ip, encrypted_data_key, "
    };
}

macro_rules! config {
    ($($rest:expr),+) => {
        concat!(common!(), "c_desc, c_use, effect, type, c_schema, TAGS(), ", $($rest),+)
    };
}

pub const CONFIG: Statement = config!("content FROM config_info WHERE ", named!());

/// Selects the rows of one config, and locks them until the transaction ends.
pub const CONFIG_LOCKED: Statement =
    config!("content FROM config_info WHERE ", named!(), " FOR UPDATE");

/// Selects the next page of configs, ordered by id.
pub const CONFIGS: Statement = config!("content FROM config_info WHERE id > ? ORDER BY id LIMIT ?");

/// Like [`CONFIGS`], without the contents.
pub const CONFIG_FINGERPRINTS: Statement =
    config!("'' FROM config_info WHERE id > ? ORDER BY id LIMIT ?");

pub const CONFIG_COUNTS: Statement = "SELECT COUNT(*), \
    SUM(CASE WHEN tenant_id == ? THEN 1 ELSE 0 END), \
    SUM(CASE WHEN tenant_id = '' THEN 1 ELSE 0 END) FROM config_info";

pub const ADD_CONFIG: Statement = "INSERT INTO config_info (data_id, group_id, tenant_id, \
    app_name, content, md5, src_ip, src_user, gmt_create, gmt_modified, c_desc, c_use, effect, \
    type, c_schema, encrypted_data_key) \
    VALUES (?, ?, ?, ?, ?, ?, ?, ?, SOON(), SOON(), ?, ?, ?, ?, ?, ?) RETURNING id";

/// Updates a config. `gmt_modified` never decreases: Nacos ignores rows older than its cache.
pub const SET_CONFIG: Statement = "UPDATE config_info SET app_name = ?, content = ?, md5 = ?, \
    src_ip = ?, src_user = ?, \
    gmt_modified = CASE WHEN gmt_modified > SOON() THEN gmt_modified ELSE SOON() END, \
    c_desc = ?, c_use = ?, effect = ?, type = ?, c_schema = ?, encrypted_data_key = ? WHERE id = ?";

pub const DROP_CONFIG: Statement = "DELETE FROM config_info WHERE id = ?";

macro_rules! gray {
    ($($rest:expr),+) => {
        concat!(common!(), "gray_name, gray_rule, ", $($rest),+)
    };
}

pub const GRAYS: Statement = gray!("content FROM config_info_gray WHERE ", named!());

pub const GRAYS_LOCKED: Statement =
    gray!("content FROM config_info_gray WHERE ", named!(), " FOR UPDATE");

/// Selects the next page of gray variants, ordered by id, without contents.
pub const GRAY_FINGERPRINTS: Statement =
    gray!("'' FROM config_info_gray WHERE id > ? ORDER BY id LIMIT ?");

/// Selects one config's rows, without contents, from `config_info` and `config_info_gray`.
pub const FINGERPRINTS_OF_CONFIG: [Statement; 2] = [
    config!("'' FROM config_info WHERE ", named!()),
    gray!("'' FROM config_info_gray WHERE ", named!()),
];

/// Rewrites a statement that selects one config so that it selects `count` configs.
pub fn to_batch_statement(statement: Statement, count: usize) -> String {
    statement.replace(named!(), &vec![concat!("(", named!(), ")"); count].join(" OR "))
}

pub const ADD_GRAY: Statement = "INSERT INTO config_info_gray (data_id, group_id, tenant_id, \
    gray_name, gray_rule, app_name, content, md5, src_ip, src_user, encrypted_data_key, \
    gmt_create, gmt_modified) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, SOON(), SOON()) \
    RETURNING id";

pub const SET_GRAY: Statement = "UPDATE config_info_gray SET gray_rule = ?, app_name = ?, \
    content = ?, md5 = ?, src_ip = ?, src_user = ?, encrypted_data_key = ?, \
    gmt_modified = CASE WHEN gmt_modified > SOON() THEN gmt_modified ELSE SOON() END WHERE id = ?";

pub const DROP_GRAY: Statement = "DELETE FROM config_info_gray WHERE id = ?";

/// The `WHERE` clause that matches one config under a single `tenant_id`.
macro_rules! exactly {
    () => {
        " WHERE data_id == ? AND group_id == ? AND tenant_id == ?"
    };
}

pub const ADD_LEGACY_BETA: Statement = "INSERT INTO config_info_beta (app_name, content, md5, \
    src_ip, src_user, beta_ips, encrypted_data_key, data_id, group_id, tenant_id, gmt_create, \
    gmt_modified) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, SOON(), SOON())";

pub const SET_LEGACY_BETA: Statement = concat!(
    "UPDATE config_info_beta SET app_name = ?, content = ?, md5 = ?, src_ip = ?, src_user = ?, ",
    "beta_ips = ?, encrypted_data_key = ?, gmt_modified = SOON()",
    exactly!()
);

pub const DROP_LEGACY_BETA: Statement = concat!("DELETE FROM config_info_beta", exactly!());

pub const ADD_LEGACY_TAG: Statement = "INSERT INTO config_info_tag (app_name, content, md5, \
    src_ip, src_user, data_id, group_id, tenant_id, tag_id, gmt_create, gmt_modified) \
    VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, SOON(), SOON())";

pub const SET_LEGACY_TAG: Statement = concat!(
    "UPDATE config_info_tag SET app_name = ?, content = ?, md5 = ?, src_ip = ?, src_user = ?, ",
    "gmt_modified = SOON()",
    exactly!(),
    " AND tag_id == ?"
);

pub const DROP_LEGACY_TAG: Statement =
    concat!("DELETE FROM config_info_tag", exactly!(), " AND tag_id == ?");

pub const ADD_TAG: Statement = "INSERT INTO config_tags_relation \
    (id, tag_name, tag_type, data_id, group_id, tenant_id) VALUES (?, ?, '', ?, ?, ?)";

pub const DROP_TAGS: Statement = "DELETE FROM config_tags_relation WHERE id = ?";

pub const LAST_HISTORY: Statement = "SELECT MAX(nid) FROM his_config_info";

/// Selects the configs that have changed since a given history row.
pub const HISTORY_SINCE: Statement = "SELECT nid, data_id, group_id, tenant_id \
    FROM his_config_info WHERE nid > ? ORDER BY nid LIMIT ?";

/// Selects configs that Nacos 2 deleted from the default namespace, in a range of history rows.
pub const DELETIONS: Statement = "SELECT data_id, group_id FROM his_config_info \
    WHERE nid > ? AND nid <= ? AND tenant_id = '' AND op_type LIKE 'D%'";

/// Selects the latest history rows of one config, ordered by ID because clocks may differ.
pub const LAST_CHANGES: Statement = concat!(
    "SELECT MS(gmt_modified), tenant_id, publish_type, gray_name, op_type, src_user ",
    "FROM his_config_info WHERE ",
    named!(),
    " ORDER BY nid DESC LIMIT 100"
);

pub const ADD_HISTORY: Statement = "INSERT INTO his_config_info (id, data_id, group_id, \
    tenant_id, app_name, content, md5, src_ip, src_user, gmt_create, gmt_modified, op_type, \
    publish_type, gray_name, ext_info, encrypted_data_key) \
    VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, SOON(), SOON(), ?, ?, ?, ?, ?) RETURNING nid";

macro_rules! history {
    ($content:literal, $($condition:expr),+) => {
        concat!(
            "SELECT nid, id, data_id, group_id, tenant_id, op_type, MS(gmt_modified), md5, ",
            "app_name, src_user, src_ip, encrypted_data_key, publish_type, gray_name, ext_info, ",
            $content,
            " FROM his_config_info WHERE ",
            $($condition),+
        )
    };
}

/// Excludes rows that nacre copied between `''` and `'public'`. The parameter is their `src_user`.
macro_rules! no_copies {
    () => {
        " AND (src_user IS NULL OR tenant_id NOT IN ('', 'public') OR NOT src_user == ?)"
    };
}

pub const HISTORY_COUNT: Statement =
    concat!("SELECT COUNT(*) FROM his_config_info WHERE ", named!(), no_copies!());

pub const HISTORY_PAGE: Statement =
    history!("''", named!(), no_copies!(), " ORDER BY nid DESC LIMIT ? OFFSET ?");

pub const HISTORY_RECENT: Statement = history!(
    "''",
    "nid > ? AND nid < ? AND (tenant_id == ? OR tenant_id == ?)",
    no_copies!(),
    " ORDER BY nid DESC LIMIT ?"
);

pub const HISTORY_DELETED: Statement = history!(
    "''",
    "nid > ? AND nid < ? AND (tenant_id == ? OR tenant_id == ?)",
    no_copies!(),
    " AND op_type LIKE 'D%' ORDER BY nid DESC LIMIT ?"
);

pub const HISTORY_ROW: Statement = history!("content", "nid = ?");

pub const HISTORY_OF_ID: Statement =
    history!("content", "id = ? AND ", named!(), no_copies!(), " ORDER BY nid DESC LIMIT 1");

pub const HISTORY_BEFORE: Statement =
    history!("content", "nid < ? AND ", named!(), no_copies!(), " ORDER BY nid DESC LIMIT 1");

/// Selects the oldest history rows, to find the expired ones.
pub const OLDEST_HISTORY: Statement =
    "SELECT nid, MS(gmt_modified) FROM his_config_info ORDER BY nid LIMIT ?";

pub const DROP_HISTORY: Statement = "DELETE FROM his_config_info WHERE nid <= ?";

pub const NAMESPACES: Statement = "SELECT tenant_id, tenant_name, tenant_desc, gmt_create, \
    gmt_modified FROM tenant_info WHERE kp = '1'";

pub const NAMESPACE_LOCKED: Statement =
    "SELECT tenant_id FROM tenant_info WHERE kp = '1' AND tenant_id == ? FOR UPDATE";

pub const ADD_NAMESPACE: Statement = "INSERT INTO tenant_info (kp, tenant_id, tenant_name, \
    tenant_desc, create_source, gmt_create, gmt_modified) VALUES ('1', ?, ?, ?, 'nacos', ?, ?)";

pub const SET_NAMESPACE: Statement = "UPDATE tenant_info SET tenant_name = ?, tenant_desc = ?, \
    gmt_modified = ? WHERE kp = '1' AND tenant_id == ?";

pub const DROP_NAMESPACE: Statement = "DELETE FROM tenant_info WHERE kp = '1' AND tenant_id == ?";

pub const TENANT_CAPACITIES: Statement = "SELECT tenant_id, quota, max_size, max_aggr_count, \
    max_aggr_size, MS(gmt_create), MS(gmt_modified) FROM tenant_capacity";

pub const GROUP_CAPACITIES: Statement = "SELECT group_id, quota, max_size, max_aggr_count, \
    max_aggr_size, MS(gmt_create), MS(gmt_modified) FROM group_capacity";

/// Adds a capacity row. Sets `usage` and `max_history_count`, which lack defaults in PostgreSQL.
pub const ADD_TENANT_CAPACITY: Statement = "INSERT INTO tenant_capacity (quota, max_size, \
    max_aggr_count, max_aggr_size, gmt_create, gmt_modified, tenant_id, `usage`, \
    max_history_count) VALUES (?, ?, ?, ?, SOON(), SOON(), ?, 0, 0)";

pub const SET_TENANT_CAPACITY: Statement = "UPDATE tenant_capacity SET quota = ?, max_size = ?, \
    max_aggr_count = ?, max_aggr_size = ?, gmt_modified = SOON() WHERE tenant_id == ?";

pub const ADD_GROUP_CAPACITY: Statement = "INSERT INTO group_capacity (quota, max_size, \
    max_aggr_count, max_aggr_size, gmt_create, gmt_modified, group_id, `usage`, \
    max_history_count) VALUES (?, ?, ?, ?, SOON(), SOON(), ?, 0, 0)";

pub const SET_GROUP_CAPACITY: Statement = "UPDATE group_capacity SET quota = ?, max_size = ?, \
    max_aggr_count = ?, max_aggr_size = ?, gmt_modified = SOON() WHERE group_id == ?";

pub const USERS: Statement = "SELECT username, password FROM users";

pub const ADD_USER: Statement =
    "INSERT INTO users (username, password, enabled) VALUES (?, ?, TRUE)";

pub const SET_PASSWORD: Statement =
    "UPDATE users SET password = ? WHERE username == ? AND password == ?";

pub const DROP_USER: Statement = "DELETE FROM users WHERE username == ? AND password == ?";

pub const ROLES: Statement = "SELECT username, role FROM roles";

pub const ROLE_LOCKED: Statement = "SELECT username FROM roles WHERE role == ? FOR UPDATE";

pub const DROP_ROLES_OF_USER: Statement = "DELETE FROM roles WHERE username == ?";
pub const ADD_ROLE: Statement = "INSERT INTO roles (username, role) VALUES (?, ?)";

pub const DROP_ROLE: Statement = "DELETE FROM roles WHERE username == ? AND role == ?";

pub const PERMISSIONS: Statement = "SELECT role, resource, action FROM permissions";

pub const ADD_PERMISSION: Statement =
    "INSERT INTO permissions (role, resource, action) VALUES (?, ?, ?)";

pub const DROP_PERMISSION: Statement =
    "DELETE FROM permissions WHERE role == ? AND resource == ? AND action == ?";
