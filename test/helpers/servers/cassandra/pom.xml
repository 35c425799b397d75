<!-- The jars of the Cassandra server for tests. .ci/deps copies them into .cache/java/cassandra. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>test.servers</groupId>
  <artifactId>cassandra</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.cassandra</groupId>
      <artifactId>cassandra-all</artifactId>
      <version>5.0.9</version>
    </dependency>
  </dependencies>
</project>
