\restrict key
SET client_encoding = 'UTF8';
CREATE FUNCTION f() RETURNS void AS $x$ SELECT 1; DELETE FROM config_info; $x$ LANGUAGE sql;
COPY public.config_info (data_id, group_id, content, tenant_id, c_desc, type) FROM stdin;
a.yml	G	# 订单; it's\r\npath: C:\\new\n	dev	Orders	yaml
\.
COPY public.users (username, password) FROM stdin;
guest	it's
\.
INSERT INTO "public"."config_info" (data_id, group_id, content) OVERRIDING SYSTEM VALUE VALUES ('b', 'G', E'\u4E2D');
INSERT INTO config_tags_relation VALUES (1, 'shop'::text, '\', 'a.yml', 'G', 'dev', 1) ON CONFLICT DO NOTHING;
INSERT INTO tenant_info (tenant_id, tenant_name) VALUES ('dev', $$开发$$);
