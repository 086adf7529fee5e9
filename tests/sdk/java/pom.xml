<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java SDK judge. Only its dependencies are managed here: `prepare` copies them with
     dependency:copy-dependencies and compiles the sources with javac, so that a prepared judge
     needs neither Maven nor a local repository any more. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>nacre.judge</groupId>
  <artifactId>java</artifactId>
  <version>1</version>
  <packaging>jar</packaging>

  <properties>
    <!-- Replaced by `prepare` with the judged version: 3.1.1, 2.5.1 or 1.4.8. -->
    <nacos.version>3.1.1</nacos.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>com.alibaba.nacos</groupId>
      <artifactId>nacos-client</artifactId>
      <version>${nacos.version}</version>
    </dependency>
    <!-- Before 3.x the client leaves the logging facade to its user; the no-op binding keeps stderr readable. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>
</project>
