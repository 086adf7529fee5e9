-- The tables of Nacos 2.5 and later for PostgreSQL, to run once in an empty database:
--     psql nacos < postgresql.sql
-- nacre and Nacos, with its plugin for PostgreSQL, can work on them at the same time.

CREATE TABLE config_info (
    id bigserial PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) DEFAULT NULL,
    content text NOT NULL,
    md5 varchar(32) DEFAULT NULL,
    gmt_create timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    src_user text,
    src_ip varchar(50) DEFAULT NULL,
    app_name varchar(128) DEFAULT NULL,
    tenant_id varchar(128) DEFAULT '',
    c_desc varchar(256) DEFAULT NULL,
    c_use varchar(64) DEFAULT NULL,
    effect varchar(64) DEFAULT NULL,
    type varchar(64) DEFAULT NULL,
    c_schema text,
    encrypted_data_key varchar(1024) NOT NULL DEFAULT '',
    CONSTRAINT uk_configinfo_datagrouptenant UNIQUE (data_id, group_id, tenant_id)
);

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

CREATE TABLE config_tags_relation (
    id bigint NOT NULL,
    tag_name varchar(128) NOT NULL,
    tag_type varchar(64) DEFAULT NULL,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    nid bigserial PRIMARY KEY,
    CONSTRAINT uk_configtagrelation_configidtag UNIQUE (id, tag_name, tag_type)
);
CREATE INDEX idx_tenant_id_config_tags_relation ON config_tags_relation (tenant_id);

CREATE TABLE his_config_info (
    id bigint NOT NULL,
    nid bigserial PRIMARY KEY,
    data_id varchar(255) NOT NULL,
    group_id varchar(128) NOT NULL,
    app_name varchar(128) DEFAULT NULL,
    content text NOT NULL,
    md5 varchar(32) DEFAULT NULL,
    gmt_create timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    src_user text,
    src_ip varchar(50) DEFAULT NULL,
    op_type char(10) DEFAULT NULL,
    tenant_id varchar(128) DEFAULT '',
    encrypted_data_key varchar(1024) NOT NULL DEFAULT '',
    publish_type varchar(50) DEFAULT 'formal',
    gray_name varchar(50) DEFAULT NULL,
    ext_info text
);
CREATE INDEX idx_gmt_create_his_config_info ON his_config_info (gmt_create);
CREATE INDEX idx_gmt_modified_his_config_info ON his_config_info (gmt_modified);
CREATE INDEX idx_did_his_config_info ON his_config_info (data_id);

CREATE TABLE group_capacity (
    id bigserial PRIMARY KEY,
    group_id varchar(128) NOT NULL DEFAULT '',
    quota integer NOT NULL DEFAULT 0,
    usage integer NOT NULL DEFAULT 0,
    max_size integer NOT NULL DEFAULT 0,
    max_aggr_count integer NOT NULL DEFAULT 0,
    max_aggr_size integer NOT NULL DEFAULT 0,
    max_history_count integer NOT NULL DEFAULT 0,
    gmt_create timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    CONSTRAINT uk_group_id UNIQUE (group_id)
);

CREATE TABLE tenant_capacity (
    id bigserial PRIMARY KEY,
    tenant_id varchar(128) NOT NULL DEFAULT '',
    quota integer NOT NULL DEFAULT 0,
    usage integer NOT NULL DEFAULT 0,
    max_size integer NOT NULL DEFAULT 0,
    max_aggr_count integer NOT NULL DEFAULT 0,
    max_aggr_size integer NOT NULL DEFAULT 0,
    max_history_count integer NOT NULL DEFAULT 0,
    gmt_create timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    gmt_modified timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
    CONSTRAINT uk_tenant_id UNIQUE (tenant_id)
);

CREATE TABLE tenant_info (
    id bigserial PRIMARY KEY,
    kp varchar(128) NOT NULL,
    tenant_id varchar(128) DEFAULT '',
    tenant_name varchar(128) DEFAULT '',
    tenant_desc varchar(256) DEFAULT NULL,
    create_source varchar(32) DEFAULT NULL,
    gmt_create bigint NOT NULL,
    gmt_modified bigint NOT NULL,
    CONSTRAINT uk_tenant_info_kptenantid UNIQUE (kp, tenant_id)
);
CREATE INDEX idx_tenant_id_tenant_info ON tenant_info (tenant_id);

CREATE TABLE users (
    username varchar(50) NOT NULL PRIMARY KEY,
    password varchar(500) NOT NULL,
    enabled boolean NOT NULL
);

CREATE TABLE roles (
    username varchar(50) NOT NULL,
    role varchar(50) NOT NULL,
    CONSTRAINT idx_user_role UNIQUE (username, role)
);

CREATE TABLE permissions (
    role varchar(50) NOT NULL,
    resource varchar(128) NOT NULL,
    action varchar(8) NOT NULL,
    CONSTRAINT uk_role_permission UNIQUE (role, resource, action)
);
