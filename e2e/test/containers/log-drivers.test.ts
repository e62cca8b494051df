import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { journal, type LogReceiver, receiver, rsyslog } from "../../src/servers/log-receivers.ts";
import { until } from "../../src/wait.ts";

const REFUSED = /failed to initialize logging driver: cannot connect to .*: connection refused/;

describe("log drivers that send to another program", () => {
  const fixture = useLab({ nodes: 1 });
  let cli: Cli;
  let syslog: LogReceiver;
  before(async () => {
    await loadTestImages(fixture.lab);
    cli = docker(fixture.lab);
    syslog = await (await rsyslog(fixture.lab)).start();
  });
  const options = (driver: string, ...given: string[]) => [
    "--log-driver",
    driver,
    ...given.flatMap((each) => ["--log-opt", each]),
  ];
  const run = (name: string, script: string, ...given: string[]) =>
    cli.run(["run", "--name", name, ...given, "busybox", "sh", "-c", script]);
  const id = (name: string) => cli.ok("inspect", "-f", "{{.Id}}", name);

  it("syslog sends in each format and by each transport, and docker logs works", async () => {
    const dir = join(fixture.lab.dir, "node1/syslog");
    for (const [address, format, ...more] of [
      ["udp://127.0.0.1", "rfc3164"],
      ["tcp://127.0.0.1:514", "rfc5424micro", "syslog-facility=local3"],
      ["tcp+tls://127.0.0.1:6514", "rfc5424", `syslog-tls-ca-cert=${dir}/ca.pem`],
      ["tcp+tls://127.0.0.1:6514", "rfc3164", "syslog-tls-skip-verify=true"],
      [`unix://${dir}/socket`, ""],
    ] as const) {
      const name = `s${format}-${address.split(":")[0]}`.replace("+", "-");
      const given = [
        `syslog-address=${address}`,
        `syslog-format=${format}`,
        "tag={{.Name}}/{{.ID}}",
        ...more,
      ];
      const script = "echo to $0; echo worse >&2; sleep 0.1";
      await run(name, script, ...options("syslog", ...given));
      const tag = `${name}/${(await id(name)).slice(0, 12)}`;
      const lines = await syslog.find(tag, 2);
      const facility = more.includes("syslog-facility=local3" as never) ? "local3" : "daemon";
      assert.match(lines.find((line) => line.endsWith("to sh"))!, new RegExp(`^${facility} info \\d{4}-`));
      assert.match(lines.find((line) => line.endsWith("worse"))!, new RegExp(`^${facility} err `));
      assert.equal(await cli.ok("logs", name), "to sh");
      assert.equal(await cli.ok("logs", "--details", name), `tag=${tag.replace("/", "%2F")} to sh`);
      await cli.ok("rm", name);
    }
  });

  it("a receiver that dies holds up no container, and gets everything once it is back", async () => {
    const given = options("syslog", "syslog-address=tcp://127.0.0.1:514", "tag=steady");
    const script = "i=0; while [ $i -lt 100 ]; do i=$((i+1)); echo number $i.; sleep 0.05; done";
    const ended = run("steady", script, ...given);
    await syslog.find("number 10.");
    await syslog.kill();
    try {
      assert.equal((await ended).code, 0);
      assert.equal((await cli.ok("logs", "steady")).split("\n").length, 100);
      const refused = await run("late", "true", ...given);
      assert.equal(refused.code, 125);
      assert.match(refused.stderr, REFUSED);
    } finally {
      await syslog.start();
    }
    await syslog.find("number 100.");
    const missing = Array.from({ length: 100 }, (_, i) => `number ${i + 1}.`).filter(
      (text) => !syslog.lines().some((line) => line.endsWith(text)),
    );
    // syslog has no acknowledgements: what the killed receiver had read but not written is lost
    assert.ok(missing.length <= 3, missing.join(" "));
    await cli.ok("rm", "steady", "late");
  });

  it("fluentd gets records with the container, labels, variables and the parts of long lines", async () => {
    const fluentd = receiver(fixture.lab, "fluentd", 24224);
    const given = [
      "labels=team",
      "env-regex=^MO",
      "tag=docker.{{.Name}}",
      "fluentd-sub-second-precision=true",
    ];
    const selected = ["--label", "team=a", "-e", "MODE=b", "-e", "SECRET=c"];
    assert.match((await run("early", "true", ...options("fluentd"))).stderr, REFUSED);
    const script = "echo one; head -c 40000 /dev/zero | tr '\\0' x; echo; echo two >&2";
    const async = options("fluentd", "fluentd-async=true", "fluentd-request-ack=true", ...given);
    assert.equal((await run("fluent", script, ...selected, ...async)).code, 0);
    await fluentd.start();
    const entries = (await fluentd.find("docker.fluent", 5)).map((line) => JSON.parse(line));
    assert.equal(entries.length, 5);
    const container = { container_id: await id("fluent"), container_name: "/fluent", team: "a", MODE: "b" };
    assert.deepEqual(entries.find(({ record }) => record.log === "one").record, {
      ...container,
      log: "one",
      source: "stdout",
    });
    assert.equal(entries.find(({ record }) => record.source === "stderr").record.log, "two");
    const parts = entries.map(({ record }) => record).filter((record) => record.partial_message === "true");
    assert.equal(parts.map(({ log }) => log).join(""), "x".repeat(40_000));
    assert.deepEqual(
      parts.map((part) => `${part.partial_ordinal} ${part.partial_last}`),
      ["1 false", "2 false", "3 true"],
    );
    assert.equal(new Set(parts.map((part) => part.partial_id)).size, 1);
    await cli.ok("rm", "early", "fluent");
  });

  it("gelf gets messages over UDP, in chunks if they are long, and over TCP", async () => {
    const gelf = await receiver(fixture.lab, "gelf", 12201).start();
    for (const [name, address, ...more] of [
      ["packed", "udp://127.0.0.1:12201"],
      ["plain", "udp://127.0.0.1:12201", "gelf-compression-type=none"],
      ["stream", "tcp://127.0.0.1:12201"],
    ] as const) {
      const script = "echo one; echo; echo two >&2; seq 1 2000 | tr '\\n' ' '; echo";
      await run(name, script, ...options("gelf", `gelf-address=${address}`, "tag=t", ...more));
      const messages = (await gelf.find(`"_container_name":"${name}"`, 3)).map((line) => JSON.parse(line));
      const one = messages.find((message) => message.short_message === "one");
      assert.deepEqual(
        [one.version, one.level, one._image_name, one._tag, one._container_id],
        ["1.1", 6, "busybox", "t", await id(name)],
      );
      assert.ok(Math.abs(one.timestamp - Date.now() / 1000) < 60);
      assert.equal(messages.find((message) => message.level === 3).short_message, "two");
      assert.ok(messages.some((message) => message.short_message.endsWith(" 1999 2000 ")));
      await cli.ok("rm", name);
    }
  });

  it("journald gets entries with the container's fields", async () => {
    const refused = await run("none", "true", ...options("journald"));
    assert.match(refused.stderr, /cannot connect to unix:\/\/\/run\/systemd\/journal\/socket/);
    const entries = await journal(fixture.lab);
    await run(
      "logged",
      "echo one; echo two >&2",
      ...options("journald", "tag=journal", "labels=a"),
      "--label",
      "a=b",
    );
    const found = await until("two entries", async () => {
      const all = entries("CONTAINER_NAME=logged");
      return all.length === 2 && all;
    });
    const one = found.find(({ MESSAGE }) => MESSAGE === "one")!;
    assert.deepEqual([one.PRIORITY, one.SYSLOG_IDENTIFIER, one.A], ["6", "journal", "b"]);
    assert.equal(one.CONTAINER_ID_FULL, await id("logged"));
    assert.equal(found.find(({ PRIORITY }) => PRIORITY === "3")!.MESSAGE, "two");
    await cli.ok("rm", "none", "logged");
  });

  it("services and compose files can name them", async () => {
    const file = join(fixture.lab.dir, "compose.yaml");
    const logging = {
      driver: "syslog",
      options: { "syslog-address": "tcp://127.0.0.1:514", tag: "of-{{.Name}}" },
    };
    const web = { image: "busybox", command: "sh -c 'echo composed; sleep 1000'", init: true, logging };
    writeFileSync(file, JSON.stringify({ services: { web } }));
    await cli.ok("stack", "deploy", "-d", "-c", file, "logs");
    await syslog.find("of-logs_web");
    await until("its log", async () => (await cli.ok("service", "logs", "--raw", "logs_web")) === "composed");
    await cli.ok("stack", "rm", "logs");
  });

  it("a line of 10 MB, or output without any line end, is logged whole", async () => {
    const script = "head -c 10000000 /dev/zero | tr '\\0' x >/x; cat /x; echo; head -c 100000 /x";
    await run("long", script, "-d");
    await cli.ok("wait", "long");
    const { stdout } = await cli.run(["logs", "long"]);
    assert.equal(stdout.length, 10_100_001);
    assert.ok(stdout === `${"x".repeat(10_000_000)}\n${"x".repeat(100_000)}`);
    await cli.ok("rm", "long");
  });
});
