import assert from "node:assert/strict";
import { kafkaImage } from "../../acceptance/images/kafka.ts";
import { mongodbImage } from "../../acceptance/images/mongodb.ts";
import { rabbitmqImage } from "../../acceptance/images/rabbitmq.ts";
import { shutDown } from "../../acceptance/machines.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 240_000;

/** A service of a compose file, and shell commands for another container of its image. */
interface Server {
  name: string;
  image: string;
  build(): Promise<Buffer>;
  /** Its compose keys besides `image`. It has the volume `data`, and uses the variable RELEASE. */
  keys: string;
  write(record: string): string;
  /** Prints all records. */
  read: string;
  /** Succeeds if the published port on this node answers. */
  probe(address: string): string;
}

const rabbit = (path: string, body: object) =>
  `wget -qO- --header 'Content-Type: application/json' --post-data '${JSON.stringify(body)}' http://guest:guest@rabbitmq:15672/api/${path}`;
const mongo = (script: string) => `mongo --quiet 'mongodb://mongo/shop?replicaSet=rs0' --eval '${script}'`;

/** Without a configuration, MongoDB stores its host name as the member's. */
const mongodb = (bind: string, configuration: string): Server => ({
  name: "mongo",
  image: "mongo",
  build: mongodbImage,
  keys: `
    command: mongod --replSet rs0 ${bind}
    environment: {RELEASE: "$RELEASE"}
    ports: ["0.0.0.0:27017:27017"]
    volumes: [data:/data/db]
    healthcheck:
      test: >-
        mongo --quiet --eval "quit(rs.status().ok || rs.initiate(${configuration}).ok ? 0 : 1)"
      interval: 10s
      start_period: 2m`,
  write: (record) => mongo(`db.orders.replaceOne({_id: "${record}"}, {}, {upsert: true})`),
  read: mongo("db.orders.find().forEach(printjson)"),
  probe: (address) => `mongo --quiet --host ${address} --eval 'db.version()'`,
});

const SERVERS: Record<string, Server> = {
  "RabbitMQ without a hostname": {
    name: "rabbitmq",
    image: "rabbitmq:3-management",
    build: rabbitmqImage,
    keys: `
    environment: {RELEASE: "$RELEASE"}
    ports: ["5672:5672", "15672:15672"]
    volumes: [data:/var/lib/rabbitmq]`,
    write: (payload) => {
      const queue = { name: "orders", vhost: "/", durable: true, auto_delete: false, arguments: {} };
      const message = {
        routing_key: "orders",
        payload,
        payload_encoding: "string",
        properties: { delivery_mode: 2 },
      };
      return `${rabbit("definitions", { queues: [queue] })} && ${rabbit("exchanges/%2F/amq.default/publish", message)} | grep true`;
    },
    read: rabbit("queues/%2F/orders/get", { count: 100, ackmode: "ack_requeue_true", encoding: "auto" }),
    probe: (address) => `wget -qO- http://${address}:15672/`,
  },
  "MongoDB as a replica set of its host name": mongodb("--bind_ip_all", ""),
  "MongoDB as a replica set of its service name": mongodb(
    "--bind_ip localhost,mongo",
    "{_id: 'rs0', members: [{_id: 0, host: 'mongo:27017'}]}",
  ),
  "Kafka with listeners on its service name": {
    name: "kafka",
    image: "apache/kafka",
    build: kafkaImage,
    keys: `
    environment:
      RELEASE: $RELEASE
      CLUSTER_ID: Y3JlZWwtdGVzdC1rYWZrYQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://kafka:29092,CONTROLLER://kafka:29093,HOST://kafka:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    ports: ["9092:9092"]
    volumes: [data:/var/lib/kafka/data]`,
    write: (record) => `echo ${record} | timeout 20 kcat -P -b kafka:29092 -t orders`,
    read: "timeout 20 kcat -C -e -b kafka:29092 -t orders",
    probe: (address) => `kcat -L -b ${address}:9092`,
  },
};

describe("real servers keep their data through a reboot, an update and a move", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let project: Project | undefined;
  before(() => takeOffline(fixture.lab));
  afterEach(() => project?.ok("down"));

  for (const [index, [title, server]] of Object.entries(SERVERS).entries())
    it(title, async () => {
      const { lab } = fixture;
      const stack = `shop${index}`;
      const shop = new Project(lab, stack).write({
        "compose.yaml": `services:
  ${server.name}:
    image: ${server.image}
    restart: unless-stopped${server.keys}
  client: {image: "${server.image}", entrypoint: [sleep, 1d], stop_signal: SIGKILL}
volumes: {data: {}}`,
      });
      project = shop;
      const client = (script: string) =>
        until(script, () => creel(lab).ok("exec", `${stack}-client-1`, "sh", "-c", script), WAIT_MS, 3_000);
      const containerOn = (node: string) =>
        docker(lab, node).ok("ps", "-q", `--filter=name=${stack}_${server.name}`);
      const records: string[] = [];
      const writeAndCheck = async (event: string) => {
        records.push(`record-${event}`);
        await client(server.write(`record-${event}`));
        // a retried write may be stored twice
        assert.deepEqual(new Set((await client(server.read)).match(/record-\w+/g)), new Set(records));
        for (const { address } of lab.nodes) await client(server.probe(address));
      };

      await loadEverywhere(lab, [await server.build()]);
      await shop.write({ ".env": "RELEASE=1" }).ok("up", "-q");
      await writeAndCheck("start");
      const [home, other] = (await containerOn("node1")) ? ["node1", "node2"] : ["node2", "node1"];
      const first = await containerOn(home);

      await shutDown(lab, home, "SIGPWR");
      await lab.restart(home);
      for (const { name } of lab.nodes) await nodeState(lab, "node1", name, "ready");
      await writeAndCheck("reboot");
      assert.equal(await containerOn(home), first);

      await shop.write({ ".env": "RELEASE=2" }).ok("up", "-q");
      assert.notEqual(await containerOn(home), first);
      await writeAndCheck("update");

      await shop.ok("volume", "move", `${stack}_data`, other);
      await writeAndCheck("move");
      assert.notEqual(await containerOn(other), "");
    });
});
