<!-- The jars of the Kafka server for tests. .ci/deps copies them into .cache/java/kafka. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>test.servers</groupId>
  <artifactId>kafka</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
    <dependency> <!-- without it, the server logs nothing -->
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
