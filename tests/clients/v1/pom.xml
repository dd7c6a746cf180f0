<!-- Generates a Kotlin client from openapi.json, and compiles it with Client.kt. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>yin</groupId>
  <artifactId>client</artifactId>
  <version>1</version>
  <!-- The daemon would outlive the test. -->
  <properties><kotlin.compiler.daemon>false</kotlin.compiler.daemon></properties>
  <dependencies>
    <dependency><groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-reflect</artifactId><version>2.2.20</version></dependency>
    <dependency><groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-stdlib</artifactId><version>2.2.20</version></dependency>
    <dependency><groupId>com.squareup.moshi</groupId><artifactId>moshi-kotlin</artifactId><version>1.15.2</version></dependency>
    <dependency><groupId>com.squareup.moshi</groupId><artifactId>moshi-adapters</artifactId><version>1.15.2</version></dependency>
    <dependency><groupId>com.squareup.okhttp3</groupId><artifactId>okhttp-jvm</artifactId><version>5.1.0</version></dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <groupId>org.openapitools</groupId><artifactId>openapi-generator-maven-plugin</artifactId><version>7.26.0</version>
        <executions><execution><goals><goal>generate</goal></goals></execution></executions>
        <configuration>
          <inputSpec>openapi.json</inputSpec>
          <generatorName>kotlin</generatorName>
          <output>generated</output>
          <addCompileSourceRoot>false</addCompileSourceRoot>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-maven-plugin</artifactId><version>2.2.20</version>
        <executions><execution><goals><goal>compile</goal></goals></execution></executions>
        <configuration>
          <sourceDirs><dir>Client.kt</dir><dir>generated/src/main/kotlin</dir></sourceDirs>
          <nowarn>true</nowarn>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
