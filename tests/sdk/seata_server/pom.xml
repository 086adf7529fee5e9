<?xml version="1.0" encoding="UTF-8"?>
<!-- The Seata server, run from its Maven artifacts. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>nacre.judge</groupId>
  <artifactId>seata-server</artifactId>
  <version>1</version>
  <packaging>jar</packaging>

  <dependencies>
    <dependency>
      <groupId>io.seata</groupId>
      <artifactId>seata-server</artifactId>
      <!-- Set by `prepare`. -->
      <version>${seata.version}</version>
      <exclusions>
        <!-- Conflict with the logging backend, Tomcat and Netty 4. -->
        <exclusion><groupId>org.slf4j</groupId><artifactId>slf4j-log4j12</artifactId></exclusion>
        <exclusion><groupId>javax.servlet</groupId><artifactId>servlet-api</artifactId></exclusion>
        <exclusion><groupId>io.netty</groupId><artifactId>netty</artifactId></exclusion>
        <exclusion><groupId>org.jboss.netty</groupId><artifactId>netty</artifactId></exclusion>
        <!-- Other registries, which only lengthen the download. -->
        <exclusion><groupId>io.seata</groupId><artifactId>seata-config-apollo</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-config-zk</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-config-etcd3</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-config-consul</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-config-spring-cloud</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-discovery-consul</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-discovery-eureka</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-discovery-zk</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-discovery-redis</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-discovery-etcd3</artifactId></exclusion>
        <exclusion><groupId>io.seata</groupId><artifactId>seata-discovery-sofa</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- Maven resolves older versions of these than the server needs. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>1.7.36</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.core</groupId>
      <artifactId>jackson-core</artifactId>
      <version>2.13.5</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.core</groupId>
      <artifactId>jackson-databind</artifactId>
      <version>2.13.5</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.core</groupId>
      <artifactId>jackson-annotations</artifactId>
      <version>2.13.5</version>
    </dependency>
  </dependencies>
</project>
