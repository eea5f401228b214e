<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tallymesh</groupId>
  <artifactId>tallymesh-client</artifactId>
  <version>0.9.0</version>
  <name>Tallymesh client</name>
  <description>Client library for Tallymesh, a replicated database for organisations</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
    </license>
  </licenses>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <maven.compiler.source>8</maven.compiler.source>
    <maven.compiler.target>8</maven.compiler.target>
    <bcprov.artifact>bcprov-jdk18on</bcprov.artifact>
    <bcprov.version>1.78.1</bcprov.version>
  </properties>

  <dependencies>
    <!-- Java 8 has neither Ed25519 nor BLAKE2b. -->
    <dependency>
      <groupId>org.bouncycastle</groupId>
      <artifactId>${bcprov.artifact}</artifactId>
      <version>${bcprov.version}</version>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
      <version>2.10</version>
    </dependency>
    <!-- HttpURLConnection cannot end a request at a deadline. -->
    <dependency>
      <groupId>org.apache.httpcomponents</groupId>
      <artifactId>httpclient</artifactId>
      <version>4.5.14</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.3.0</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.10.1</version>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>2.17</version>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.3.0</version>
        <configuration>
          <archive>
            <manifestEntries>
              <Automatic-Module-Name>tallymesh</Automatic-Module-Name>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <id>newer-jdk</id>
      <activation>
        <jdk>[9,)</jdk>
      </activation>
      <properties>
        <maven.compiler.release>8</maven.compiler.release>
      </properties>
    </profile>
    <!-- For Debian's repository in /usr/share/maven-repo. -->
    <profile>
      <id>debian</id>
      <properties>
        <bcprov.artifact>bcprov</bcprov.artifact>
        <bcprov.version>debian</bcprov.version>
      </properties>
    </profile>
  </profiles>
</project>
