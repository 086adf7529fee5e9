-- What Nacos 2.1 has added to its tables, for those of an older Nacos in PostgreSQL. Run it once,
-- and postgresql-2.5.sql after it. Older Nacos servers may go on working on the tables:
--     psql nacos -f postgresql-2.1.sql

ALTER TABLE config_info ADD encrypted_data_key varchar(1024) NOT NULL DEFAULT '';
ALTER TABLE config_info_beta ADD encrypted_data_key varchar(1024) NOT NULL DEFAULT '';
ALTER TABLE his_config_info ADD encrypted_data_key varchar(1024) NOT NULL DEFAULT '';
