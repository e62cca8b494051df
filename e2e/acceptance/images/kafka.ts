import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import { installed } from "../../src/clients/clients.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, script } from "./debian.ts";

const VERSION = "3.9.1";

const POM = `<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>creel.test</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${VERSION}</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>`;

// As in the official image, KAFKA_NODE_ID becomes node.id. The JVM's options save CPU time.
const RUN = `
env | awk -F= '/^KAFKA_/ { key = tolower(substr($1, 7)); gsub("_", ".", key); print key substr($0, length($1) + 1) }' > /tmp/server.properties
set -- /usr/lib/jvm/java-17-*/bin/java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp '/opt/kafka/libs/*'
[ -f "$KAFKA_LOG_DIRS/meta.properties" ] || "$@" kafka.tools.StorageTool format -t "$CLUSTER_ID" -c /tmp/server.properties
exec "$@" kafka.Kafka /tmp/server.properties`;

/** A stand-in for `apache/kafka`, from Maven Central, with the client kcat. */
export function kafkaImage(): Promise<Buffer> {
  const jars = installed(`kafka-${VERSION}`, (folder) => {
    const pom = join(folder, "pom.xml");
    writeFileSync(pom, POM);
    execFileSync("mvn", [
      "-q",
      "-B",
      "-f",
      pom,
      `-DoutputDirectory=${folder}`,
      "dependency:copy-dependencies",
    ]);
  });
  return buildImage({
    tag: "apache/kafka:latest",
    files: distinct([
      ...debianFiles("bookworm", ["openjdk-17-jre-headless", "kcat"], []),
      ...readdirSync(jars).map((name) => ({
        path: `opt/kafka/libs/${name}`,
        content: readFileSync(join(jars, name)),
      })),
      script("etc/kafka/docker/run", RUN),
      { path: "var/lib/kafka/data/" },
    ]),
    cmd: ["/etc/kafka/docker/run"],
    volumes: ["/var/lib/kafka/data"],
    exposedPorts: ["9092/tcp"],
  });
}
