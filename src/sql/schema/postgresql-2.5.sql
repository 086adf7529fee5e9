-- What Nacos 2.5 has added to its tables, for those of Nacos 2.1 to 2.4 in PostgreSQL. Run it once. Older
-- Nacos servers may go on working on the tables, but keep their gray releases where they were:
--     psql nacos -f postgresql-2.5.sql

CREATE TABLE config_info_gray (
    id bigserial PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    content text NOT NULL,
    md5 varchar(32) DEFAULT NULL,
    src_user text,
    src_ip varchar(100) DEFAULT NULL,
    gmt_create timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    app_name varchar(128) DEFAULT NULL,
    tenant_id varchar(128) DEFAULT '',
    gray_name varchar(128) NOT NULL,
    gray_rule text NOT NULL,
    encrypted_data_key varchar(256) NOT NULL DEFAULT '',
    CONSTRAINT uk_configinfogray_datagrouptenantgray UNIQUE (data_id, group_id, tenant_id, gray_name)
);
CREATE INDEX idx_dataid_gmt_modified_config_info_gray ON config_info_gray (data_id, gmt_modified);
CREATE INDEX idx_gmt_modified_config_info_gray ON config_info_gray (gmt_modified);

ALTER TABLE his_config_info ADD publish_type varchar(50) DEFAULT 'formal';
ALTER TABLE his_config_info ADD gray_name varchar(50) DEFAULT NULL;
ALTER TABLE his_config_info ADD ext_info text;

-- Gray releases that are under way.
INSERT INTO config_info_gray (data_id, group_id, tenant_id, content, md5, src_user, src_ip, app_name,
    gmt_create, gmt_modified, encrypted_data_key, gray_name, gray_rule)
SELECT data_id, group_id, tenant_id, content, md5, src_user, src_ip, app_name,
    gmt_create, gmt_modified, encrypted_data_key, 'beta',
    CONCAT('{"type":"beta","version":"1.0.0","expr":"', beta_ips, '","priority":2147483647}')
FROM config_info_beta;

INSERT INTO config_info_gray (data_id, group_id, tenant_id, content, md5, src_user, src_ip, app_name,
    gmt_create, gmt_modified, gray_name, gray_rule)
SELECT data_id, group_id, tenant_id, content, md5, src_user, src_ip, app_name,
    gmt_create, gmt_modified, CONCAT('tag_', tag_id),
    CONCAT('{"type":"tag","version":"1.0.0","expr":"', tag_id, '","priority":2147483646}')
FROM config_info_tag;
