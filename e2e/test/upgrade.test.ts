import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { zstdDecompressSync } from "node:zlib";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { root } from "../../tools/src/root.ts";
import { creel, docker } from "../src/clients/cli.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";

describe("data of format 1, written by commit 9cc26e4", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  const run = (...args: string[]) => docker(fixture.lab).ok(...args);
  /** The content of a file in a container. */
  const read = async (file: string) => {
    const copy = join(fixture.lab.dir, "copy");
    await run("cp", file, copy);
    return readFileSync(copy, "utf8").trim();
  };

  before(async () => {
    const { lab } = fixture;
    const data = join(lab.dir, "node1/data");
    await lab.kill("node1");
    rmSync(data, { recursive: true });
    mkdirSync(data, { mode: 0o711 });
    const archive = zstdDecompressSync(readFileSync(join(root, "e2e/fixtures/format-1.tar.zst")));
    const options = ["--xattrs", "--xattrs-include=*", "--numeric-owner"];
    execFileSync("tar", [...options, "-C", data, "-x"], { input: archive });
    const { addr } = JSON.parse(readFileSync(join(data, "data-path.json"), "utf8"));
    const containers = readdirSync(join(data, "containers")).map((id) => `containers/${id}/container.json`);
    // the node has another address and data directory than when the data was written
    for (const name of ["swarm/state.json", "data-path.json", ...containers]) {
      const file = join(data, name);
      const text = readFileSync(file, "utf8").replaceAll(addr, lab.node("node1").address);
      writeFileSync(file, text.replaceAll("/tmp/format-1/node1/data", data));
    }
    await lab.restart("node1");
  });

  it("contains the cluster with its service, secret, config, network and node label", async () => {
    assert.equal(
      await run("service", "ls", "--format", "{{.Name}} {{.Image}} {{.Ports}}"),
      "web whoami:latest *:8080->8080/tcp",
    );
    assert.equal(await run("secret", "ls", "--format", "{{.Name}}"), "token");
    assert.equal(await run("config", "inspect", "-f", '{{printf "%s" .Spec.Data}}', "settings"), "color=red");
    assert.match(
      await run("network", "ls", "--format", "{{.Name}} {{.Driver}} {{.Scope}}"),
      /^app overlay swarm$/m,
    );
    const node = () => run("node", "inspect", "-f", "{{.Spec.Labels.zone}} {{.Status.State}}", "node1");
    await until("the labelled node is ready", async () => (await node()) === "a ready");
  });

  it("runs the service with its secret and config, and accepts changes [main]", async () => {
    const replicas = () => run("service", "ls", "--format", "{{.Replicas}}");
    await until("both replicas", async () => (await replicas()) === "2/2");
    // The load balancer learns of a task a moment after the managers.
    const { task } = await until("an answer", () => requestWhoami(fixture.lab.node("node1").address, 8080));
    assert.match(task!, /^web\.[12]\./);
    const [container] = (await run("ps", "-q", "--filter", "name=web")).split("\n");
    assert.equal(await read(`${container}:/run/secrets/token`), "open-sesame");
    assert.equal(await read(`${container}:/settings`), "color=red");
    await run("service", "scale", "web=3");
    assert.equal(await replicas(), "3/3");
  });

  it("gets no limits for logs and the build cache, and doctor says so", async () => {
    const { stdout } = await creel(fixture.lab).run(["doctor"]);
    assert.match(stdout, /logs can fill the disk: set "log-opts"/);
    assert.match(stdout, /build cache can fill the disk: set "build-cache-size"/);
  });

  it("contains the stopped container with its log, volume and address, and starts it", async () => {
    assert.match(
      await run("ps", "-a", "--filter", "name=stopped", "--format", "{{.Status}}"),
      /^Exited \(3\)/,
    );
    assert.match(await run("logs", "stopped"), /^whoami: \w+ listens on port 8080$/);
    assert.equal(await read("stopped:/data/file"), "content");
    assert.equal(await run("volume", "inspect", "-f", "{{.Labels.kept}}", "data"), "yes");
    await run("start", "stopped");
    assert.equal(
      await run("inspect", "-f", "{{.NetworkSettings.Networks.own.IPAddress}}", "stopped"),
      "10.88.0.9",
    );
  });

  it("contains the loaded image, which runs", async () => {
    const id = await run("run", "-d", "whoami:latest");
    assert.equal(await run("inspect", "-f", "{{.State.Running}}", id), "true");
    await run("rm", "-f", id);
  });
});
