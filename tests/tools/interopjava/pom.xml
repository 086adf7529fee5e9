<?xml version="1.0" encoding="UTF-8"?>
<!-- grpc-java's own interop client. `prepare` copies it with what it needs, and compiles Cases.java
     with javac, so that a prepared tool needs neither Maven nor a local repository any more. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>nacre.tools</groupId>
  <artifactId>interopjava</artifactId>
  <version>1</version>
  <packaging>jar</packaging>

  <dependencies>
    <dependency>
      <groupId>io.grpc</groupId>
      <artifactId>grpc-interop-testing</artifactId>
      <!-- The latest release of this artifact, although gRPC has later ones. -->
      <version>1.79.0</version>
    </dependency>
  </dependencies>
</project>
