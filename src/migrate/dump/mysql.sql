-- A dump in the style of mysqldump; it's small.
/*!40101 SET NAMES utf8mb4 */;
USE nacos
DROP TABLE IF EXISTS `config_info`;
CREATE TABLE `config_info` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT COMMENT 'id; (first',
  `data_id` varchar(255), `group_id` varchar(128), `content` longtext, `gmt_create` datetime,
  `tenant_id` varchar(128) DEFAULT '', `c_desc` varchar(256), `type` varchar(64),
  PRIMARY KEY (`id`) USING BTREE
) ENGINE=InnoDB;
INSERT INTO `nacos`.`config_info` VALUES
(1,'a.yml','G','# 订单; it\'s\r\npath: C:\\new\n',now(),'dev','Orders','yaml'), # second row
(2,'b','G',0xE4B8AD,NULL,'',NULL,NULL);
INSERT INTO config_tags_relation VALUES (1,'shop','','a.yml','G','dev',1);
INSERT INTO tenant_info (tenant_id, tenant_name) VALUES ('dev', _utf8mb4'开发');
INSERT INTO `users` VALUES ('guest','hash',TRUE);
DELIMITER ;;
CREATE PROCEDURE p() BEGIN SELECT 1; DELETE FROM config_info; END ;;
DELIMITER ;
