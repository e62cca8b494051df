import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect as dial } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { createServer } from "node:tls";
import { queryObjects } from "node:v8";
import { createLogger } from "@creel/shared";
import { connect, DiscardPolicy, nanos } from "nats";
import { encodeAccount, encodeOperator, encodeUser, fmtCreds } from "nats-jwt";
import { createAccount, createOperator, createUser } from "nkeys.js";
import { queueUnsent, saveUnsent } from "../../src/bus/unsent.ts";
import { NatsServer } from "./nats-server.ts";
import { connected, historyAt, manage, message, reports, sent, until, usePublishers } from "./publishers.ts";

describe("the publisher", () => {
  let dir: string;
  let server: NatsServer;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-bus-"));
    server = new NatsServer(dir);
  });
  afterEach(async () => {
    await server.kill();
    rmSync(dir, { recursive: true, force: true });
  });
  const publisher = usePublishers();
  const history = () => historyAt(server.address);
  const jetStream = (size = "2G") => `jetstream { store_dir: "${dir}/store", max_file_store: ${size} }`;

  it("retains no memory for messages that it has sent", async () => {
    await server.start("");
    const bus = publisher(server.address);
    await connected(bus);
    const before = queryObjects(Promise, { format: "count" });
    for (let i = 0; i < 300; i++)
      await new Promise<void>((onSent) => bus.add({ ...message("creel.c.events", "{}"), onSent }));
    const retained = queryObjects(Promise, { format: "count" }) - before;
    assert.ok(retained < 100, `${retained} promises`);
  });

  it("loses nothing and stores nothing twice while a server with JetStream is killed under load", async () => {
    const config = jetStream();
    await server.start(config);
    const bus = publisher(server.address, "max-size=100m");
    await connected(bus);
    const wanted: string[] = [];
    let isDone = false;
    const load = (async () => {
      for (let n = 0; !isDone; n++) {
        for (let i = 0; i < 20; i++) {
          const body = `{"n":"${n}.${i}"}\n`;
          wanted.push(body);
          bus.add(message("creel.c.logs.web.1", body));
        }
        await delay(2);
      }
    })();
    for (let round = 0; round < 3; round++) {
      await delay(300);
      await server.kill();
      await until("disconnected", () => bus.connection === undefined);
      assert.notEqual(bus.problem, "");
      await server.start(config);
      await connected(bus);
    }
    isDone = true;
    await load;
    let last: string | undefined;
    bus.add({ ...message("creel.c.end", "end\n"), onSent: () => (last = "sent") });
    await until("all sent", () => last !== undefined);
    const stored = await history();
    assert.equal(bus.problem, "");
    assert.deepEqual(stored.slice(0, -1), wanted);
  });

  it("keeps a limited number of messages while there is no server, and reports how many it dropped", async () => {
    // With a history, because the publisher may connect sooner than a subscriber.
    const config = jetStream();
    await server.start(config);
    const { address } = server;
    await server.kill();
    const bus = publisher(address, "max-size=100m");
    const body = `{"text":"${"x".repeat(100_000)}"}\n`;
    for (let n = 0; n < 1000; n++) bus.add(message("creel.c.events.container.start", body));
    assert.equal(bus.hasCapacity, false);
    await server.start(config);
    await bus.waitForCapacity();
    await new Promise<void>((onSent) => bus.add({ ...message("creel.c.end", "end\n"), onSent }));
    const received = (await history()).slice(0, -1);
    const { dropped } = JSON.parse(received.at(-1)!) as { dropped: number };
    assert.ok(dropped > 500 && dropped < 1000, String(dropped));
    assert.equal(received.length - 1, 1000 - dropped);
  });

  it("splits messages that are larger than the server's max_payload", async () => {
    await server.start("max_payload: 2048");
    const subscriber = await connect({ servers: server.address });
    const received: string[] = [];
    subscriber.subscribe("creel.>", {
      callback: (_, { data }) => received.push(Buffer.from(data).toString()),
    });
    await subscriber.flush();
    const bus = publisher(server.address);
    const entry = { log: `${"0123456789".repeat(1000)}\n`, stream: "stdout", time: "" };
    bus.add(message("creel.c.logs.web.1", `${JSON.stringify(entry)}\n`));
    const lines = () => received.join("").trimEnd().split("\n");
    const text = () =>
      lines()
        .map((line) => (line === "" ? "" : (JSON.parse(line) as typeof entry).log))
        .join("");
    await until("all parts", () => text().endsWith("\n"));
    assert.equal(text(), entry.log);
    assert.equal(bus.problem, "");
    await subscriber.close();
  });

  it("logs in by password, token and nkey, and reports wrong credentials", async () => {
    const user = createUser();
    writeFileSync(join(dir, "seed"), `${Buffer.from(user.getSeed())}\n`);
    await server.start(
      `authorization { users: [{ user: ann, password: "p@ss" }, { nkey: ${user.getPublicKey()} }] }`,
    );
    await connected(publisher(`nats://ann:p%40ss@${server.address}`));
    await connected(publisher(server.address, `nkey=${dir}/seed`));
    const wrong = publisher(`nats://ann:wrong@${server.address}`);
    await reports(wrong, /rejects the credentials/);
    const none = publisher(server.address, `nkey=${dir}/missing`);
    await reports(none, /no such file/);
    await server.kill();
    await server.start('authorization { token: "s3cret" }');
    await connected(publisher(`nats://s3cret@${server.address}`));
  });

  it("logs in to an account with a credentials file, and has no history where the account has none", async () => {
    const [operator, system, account, user] = [
      createOperator(),
      createAccount(),
      createAccount(),
      createUser(),
    ];
    const tokenOf = (name: string, key: typeof account) =>
      encodeAccount(
        name,
        key,
        { limits: { conn: -1, subs: -1, data: -1, payload: -1 } },
        { signer: operator },
      );
    await server.start(`
      operator: ${await encodeOperator("test", operator)}
      system_account: ${system.getPublicKey()}
      resolver: MEMORY
      resolver_preload: {
        ${system.getPublicKey()}: ${await tokenOf("system", system)}
        ${account.getPublicKey()}: ${await tokenOf("team", account)}
      }
      jetstream { store_dir: "${dir}/store", max_file_store: 2G }`);
    writeFileSync(join(dir, "user.creds"), fmtCreds(await encodeUser("creel", user, account), user));
    const bus = publisher(server.address, `creds=${dir}/user.creds`);
    await connected(bus);
    let isSent = false;
    bus.add({ ...message("creel.c.end", "end\n"), onSent: () => (isSent = true) });
    await until(
      () => `sent, but ${bus.problem}`,
      () => isSent,
    );
    assert.equal(bus.problem, "");
  });

  it("uses TLS with client certificates or before the greeting, and rejects certificates from another CA", async () => {
    const openssl = (...args: string[]) => execFileSync("openssl", args, { cwd: dir, stdio: "ignore" });
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2"];
    for (const name of ["ca", "other"])
      openssl(
        "req",
        "-x509",
        ...key,
        "-keyout",
        `${name}.key`,
        "-out",
        `${name}.pem`,
        "-subj",
        `/CN=${name}`,
      );
    const signed = ["-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1"];
    openssl(
      "req",
      "-x509",
      ...key,
      ...signed,
      "-keyout",
      "node.key",
      "-out",
      "node.pem",
      "-subj",
      "/CN=node",
    );
    await server.start(
      `tls { cert_file: "${dir}/node.pem", key_file: "${dir}/node.key", ca_file: "${dir}/ca.pem", verify: true }`,
    );
    const client = [`tlscert=${dir}/node.pem`, `tlskey=${dir}/node.key`];
    await connected(publisher(`tls://${server.address}`, `tlscacert=${dir}/ca.pem`, ...client));
    const foreign = publisher(`tls://${server.address}`, `tlscacert=${dir}/other.pem`, ...client);
    await reports(foreign, /no trusted authority has signed/);
    await server.kill();
    await server.start();
    const plain = publisher(`tls://${server.address}`);
    await reports(plain, /does not offer TLS/);

    // like a server with `handshake_first`, a proxy that terminates TLS says nothing before the handshake
    const files = { cert: readFileSync(join(dir, "node.pem")), key: readFileSync(join(dir, "node.key")) };
    const proxy = createServer({ ...files, handshakeTimeout: 500 }, (client) => {
      const upstream = dial(Number(server.address.split(":")[1]), "127.0.0.1");
      client
        .on("error", () => {})
        .pipe(upstream.on("error", () => {}))
        .pipe(client);
    });
    proxy.on("tlsClientError", (_, socket) => socket.destroy());
    await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
    await server.kill();
    await server.start(
      `tls { cert_file: "${dir}/node.pem", key_file: "${dir}/node.key" }\nallow_non_tls: true`,
    );
    const first = `tls://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    await sent(publisher(first, `tlscacert=${dir}/ca.pem`), "creel.c.end", "end\n");
    await reports(publisher(first, `tlscacert=${dir}/other.pem`), /no trusted authority has signed/);
    proxy.close();
  });

  it("counts messages that the user may not publish as dropped, and continues with other subjects", async () => {
    const user =
      'user: ann, password: x, permissions: { publish: { deny: "creel.*.logs.>" }, subscribe: ">" }';
    const config = `jetstream { store_dir: "${dir}/store", max_file_store: 2G }\nauthorization { users: [{ ${user} }] }`;
    await server.start(config);
    const bus = publisher(`nats://ann:x@${server.address}`, "max-size=1m");
    await connected(bus);
    let sent = 0;
    const onSent = () => sent++;
    for (let n = 0; n < 3; n++) bus.add({ ...message("creel.c.logs.web.1", "a\n"), onSent });
    bus.add({ ...message("creel.c.events.service.update", "b\n"), onSent });
    await until("all sent", () => sent === 4);
    assert.equal(bus.problem, "the user may not publish to creel.c.logs.web.1");
    await server.kill();
    const left = (await bus.stop()).map(({ body }) => body);
    await server.start(config);
    const counts = [...(await historyAt(`nats://ann:x@${server.address}`)), ...left].map((body) =>
      Number(/"dropped":(\d+)/.exec(body)?.[1] ?? 0),
    );
    assert.equal(
      counts.reduce((sum, count) => sum + count),
      3,
    );
  });

  it("keeps messages while the store is full, and stops warning when it has room again", async () => {
    await server.start(jetStream());
    const own = { name: "own", subjects: ["creel.>"], discard: DiscardPolicy.New, max_msgs: 2 };
    await manage(server.address, ({ streams }) => streams.add(own));
    const bus = publisher(server.address);
    const wanted = ["a", "b", "c", "d"];
    const all = Promise.all(wanted.map((body) => sent(bus, "creel.c.logs.web.1", body)));
    await reports(bus, /maximum messages exceeded/);
    await manage(server.address, ({ streams }) => streams.update("own", { max_msgs: 10 }));
    await all;
    assert.deepEqual(await history(), wanted);
    assert.equal(bus.problem, "");
  });

  it("uses an administrator's stream for the subjects that it covers, and counts what is too large for it", async () => {
    await server.start(jetStream());
    const own = { name: "own", subjects: ["creel.*.events.>", "creel.c.dropped"], max_msg_size: 500 };
    await manage(server.address, ({ streams }) => streams.add(own));
    const bus = publisher(server.address);
    await sent(bus, "creel.c.logs.web.1", "line");
    await sent(bus, "creel.c.events.service.update", "x".repeat(1000));
    await sent(bus, "creel.c.events.service.update", "event");
    assert.deepEqual(await history(), ['{"dropped":1}\n', "event"]);
    assert.match(bus.problem, /rejects messages: message size exceeds/);
  });

  it("keeps messages if the server returns without JetStream", async () => {
    await server.start(jetStream());
    const bus = publisher(server.address);
    await sent(bus, "creel.c.end", "a");
    await server.kill();
    await server.start();
    const second = sent(bus, "creel.c.end", "b");
    await reports(bus, /JetStream is no longer available/);
    await server.kill();
    await server.start(jetStream());
    await second;
    assert.deepEqual(await history(), ["a", "b"]);
  });

  it("lowers and raises the maximum age of the stream", async () => {
    await server.start(jetStream());
    for (const [age, window] of [
      [3600, 120],
      [60, 60],
      [90, 90],
      [3600, 120],
    ] as const) {
      const bus = publisher(server.address, `max-age=${age}s`);
      await sent(bus, "creel.c.end", "a");
      assert.equal(bus.problem, "");
      const { config } = await manage(server.address, ({ streams }) => streams.info("creel"));
      assert.deepEqual([config.max_age, config.duplicate_window], [nanos(age * 1000), nanos(window * 1000)]);
    }
  });

  it("creates a stream with default limits, and changes only those that are set in an existing one", async () => {
    await server.start(jetStream());
    const limitsWith = async (...options: string[]) => {
      const bus = publisher(server.address, ...options);
      await sent(bus, "creel.c.end", "a");
      assert.equal(bus.problem, "");
      const { config } = await manage(server.address, ({ streams }) => streams.info("creel"));
      return [config.max_age / nanos(86_400_000), config.max_bytes, config.duplicate_window];
    };
    assert.deepEqual(await limitsWith(), [1, 2 ** 30, nanos(120_000)]);
    const own = { max_age: nanos(90 * 86_400_000), max_bytes: -1, duplicate_window: nanos(5_000) };
    await manage(server.address, ({ streams }) => streams.update("creel", own));
    assert.deepEqual(await limitsWith(), [90, -1, nanos(5_000)]);
    assert.deepEqual(await limitsWith("max-size=1m"), [90, 2 ** 20, nanos(5_000)]);
    assert.deepEqual(await limitsWith("max-age=7d"), [7, 2 ** 20, nanos(5_000)]);
  });

  it("hands its events to the next publisher, once a wrong password is corrected", async () => {
    await server.start(`${jetStream()}\nauthorization { user: ann, password: right }`);
    const [file, logger] = [join(dir, "unsent.json"), createLogger("fatal")];
    for (const body of ["a", "b"]) {
      const wrong = publisher(`nats://ann:wrong@${server.address}`);
      queueUnsent(file, wrong, logger);
      wrong.add(message("creel.c.events.service.update", body));
      wrong.add(message("creel.c.logs.web.1", "is read again from its file"));
      await saveUnsent(file, await wrong.stop(), logger);
    }
    const url = `nats://ann:right@${server.address}`;
    queueUnsent(file, publisher(url), logger);
    await until("the file is removed", () => !existsSync(file));
    assert.deepEqual(await historyAt(url), ["a", "b"]);
  });

  it("publishes without history, and warns, if JetStream has no capacity for the stream", async () => {
    await server.start(`jetstream { store_dir: "${dir}/store", max_file_store: 1M }`);
    const bus = publisher(server.address);
    await connected(bus);
    assert.match(bus.problem, /keeps no history: insufficient storage/);
    let isSent = false;
    bus.add({ ...message("creel.c.end", "end\n"), onSent: () => (isSent = true) });
    await until("sent", () => isSent);
  });
});
