import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { docker } from "../src/clients/cli.ts";
import { PROGRAMS, runClient, useClient } from "../src/clients/clients.ts";
import { bashImage, loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";

/** The output that all programs in e2e/clients have in common. */
const USED = { status: 200, byName: 0, failed: [3, "wrong"] };

const COMPOSE_FILE = `
version: "3.8"
services:
  db:
    image: busybox
    init: true
    command: ["sh", "-c", "echo ready; exec sleep 1000"]
    healthcheck: {test: ["CMD", "true"], interval: 1s}
    volumes: ["data:/data"]
  web:
    image: busybox
    init: true
    command: ["sh", "-c", "echo $$GREETING; exec sleep 1000"]
    environment: {GREETING: hello}
    links: ["db:store"]
volumes: {data: {}}
`;

describe("Docker's other clients", () => {
  const fixture = useLab({ nodes: 1 });
  before(() => loadTestImages(fixture.lab));
  const use = (file: string) => useClient<Record<string, unknown>>(fixture.lab, "node1", file);
  const ok = (client: Parameters<typeof runClient>[2], ...args: string[]) => {
    const { code, stdout, stderr } = runClient(fixture.lab, "node1", client, args);
    assert.equal(code, 0, `${client} ${args.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  };

  it("dockerode", () => {
    assert.deepEqual(use("dockerode.cjs"), {
      ...USED,
      run: [4, "once"],
      terminal: "terminal",
      file: "whoami",
      logs: "ready",
      limit: 64 << 20,
      events: ["create", "start", "archive-path", "kill", "die", "destroy"],
    });
  });

  it("docker-py", () => {
    assert.deepEqual(use("docker-py.py"), {
      ...USED,
      terminal: "terminal",
      file: "given",
      logs: "ready",
      limit: 64 << 20,
      events: ["create", "start", "kill", "die", "destroy"],
    });
  });

  it("Testcontainers for Node", () => {
    assert.deepEqual(use("testcontainers.cjs"), { ...USED, file: "given" });
  });

  it("docker-compose 1.29", async () => {
    const file = join(mkdtempSync(join(fixture.lab.dir, "compose-")), "docker-compose.yml");
    const compose = (...args: string[]) => ok("compose1", "-f", file, "-p", "old", ...args);
    const idOf = (service: string) => compose("ps", "-q", service).trim();
    const volumes = () => docker(fixture.lab).ok("volume", "ls", "-q");
    const otherVolumes = await volumes();
    writeFileSync(file, COMPOSE_FILE);
    compose("up", "-d");
    const before = [idOf("db"), idOf("web")];
    compose("exec", "-T", "web", "nslookup", "db");
    compose("exec", "-T", "web", "nslookup", "store");
    assert.match(compose("run", "-T", "--rm", "web", "nslookup", "store"), /Address/);
    writeFileSync(file, COMPOSE_FILE.replace("hello", "changed"));
    compose("up", "-d");
    assert.equal(idOf("db"), before[0], "what is unchanged stays");
    assert.notEqual(idOf("web"), before[1]);
    assert.match(compose("logs", "--no-color", "web"), /\| changed$/m);
    compose("down", "-v");
    assert.equal(await volumes(), otherVolumes);
  });

  // these clients are large, or take minutes to compile

  it("Testcontainers for Python", () => {
    assert.deepEqual(use("testcontainers-python.py"), USED);
  });

  it("Testcontainers for Java", () => {
    assert.deepEqual(use("java/Testcontainers.java"), {
      ...USED,
      file: "from the host",
      logs: "built from the host ready",
    });
  });

  it("Ansible's docker modules, which change nothing when they run again", () => {
    const playbook = join(PROGRAMS, "ansible.yml");
    assert.match(ok("ansible", playbook), /"msg": "from ansible\\nhello"[\s\S]*failed=0/);
    assert.match(ok("ansible", playbook, "--diff"), /changed=0 .*failed=0/);
  });

  it("the Dev Containers CLI", async () => {
    await fixture.lab.rest("node1").post("/images/load", await bashImage());
    const folder = mkdtempSync(join(fixture.lab.dir, "workspace-"));
    const write = (path: string, text: string) => writeFileSync(join(folder, path), text);
    mkdirSync(join(folder, ".devcontainer"));
    write(".devcontainer/Dockerfile", "FROM bash\nARG GREETING\nRUN echo $GREETING >/greeting\n");
    write(
      ".devcontainer/devcontainer.json",
      JSON.stringify({
        build: { dockerfile: "Dockerfile", args: { GREETING: "built" } },
        containerEnv: { SETTING: "set" },
        postCreateCommand: "echo created >/tmp/created",
      }),
    );
    write("source", "");
    // It starts `docker events` and `docker run` at once, and waits for ever if the first is slower (devcontainers/cli#1269).
    const wrapper = join(fixture.lab.dir, "docker-with-past-events");
    const script = '#!/bin/sh\n[ "$1" != events ] || set -- "$@" --since 1m\nexec docker "$@"\n';
    writeFileSync(wrapper, script, { mode: 0o755 });
    const up = ok("devcontainer", "up", "--docker-path", wrapper, "--workspace-folder", folder);
    assert.match(up, /"outcome":"success"/);
    const command = "cat /greeting /tmp/created; echo $SETTING; ls";
    const output = ok("devcontainer", "exec", "--workspace-folder", folder, "sh", "-c", command);
    assert.equal(output.trim(), "built\ncreated\nset\nsource");
  });

  it("Traefik finds containers by their labels, and their ports", async () => {
    const cli = docker(fixture.lab);
    const labels = ["--label", "traefik.http.routers.shop.rule=Host(`shop.example`)"];
    // the container must start while Traefik listens to events; on the first run, compiling Traefik blocks this
    // process for minutes
    const started = cli.run(["run", "-d", "--name", "shop", ...labels, "whoami"], { timeout: 1_800_000 });
    const configuration = JSON.parse(ok("traefik", "shop"));
    const { code, stderr } = await started;
    assert.equal(code, 0, stderr);
    const address = await cli.ok("inspect", "-f", "{{.NetworkSettings.IPAddress}}", "shop");
    assert.equal(configuration.http.routers.shop.rule, "Host(`shop.example`)");
    assert.deepEqual(configuration.http.services.shop.loadBalancer.servers, [
      { url: `http://${address}:8080` },
    ]);
    await cli.ok("rm", "-f", "shop");
  });
});
