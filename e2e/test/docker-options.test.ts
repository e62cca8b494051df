import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, cliWith, creel, docker } from "../src/clients/cli.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useSharedCluster } from "../src/lab/shared-lab.ts";

describe("docker's rarer options in creel", () => {
  const fixture = useSharedCluster();
  let cli: Cli;
  before(async () => {
    cli = creel(fixture.lab);
    await loadTestImages(fixture.lab);
  });

  it("takes a value after any switch, but not among a container's arguments", async () => {
    await cli.ok("run", "-d=true", "--rm=false", "--name", "switched", "busybox", "sleep", "1000");
    assert.equal(await cli.ok("run", "--rm", "busybox", "echo", "--rm=false"), "--rm=false");
    assert.equal((await cli.ok("ps", "-q", "--no-trunc=false", "-f", "name=switched")).length, 12);
    assert.equal((await cli.ok("ps", "-q", "--no-trunc=1", "-f", "name=switched")).length, 64);
    const sent = async (...flags: string[]) => (await cli.run(["-D", "commit", ...flags, "switched"])).stderr;
    assert.match(await sent("--pause=false"), /^debug: POST \S+commit\S+pause=false/);
    assert.match(await sent(), /pause=true/);
    await cli.ok("container", "remove", "-f", "switched");
  });

  it("lists what takes space as docker does", async () => {
    await cli.ok(
      "run",
      "--name",
      "writer",
      "-v",
      "filled:/data",
      "busybox",
      "dd",
      "if=/dev/zero",
      "of=/data/f",
      "bs=1000",
      "count=5",
    );
    const volumes = async (each: Cli) =>
      /VOLUME NAME.*\n.*/.exec(await each.ok("system", "df", "-v"))![0].split(/\s+/);
    assert.deepEqual(await volumes(cli), await volumes(docker(fixture.lab)));
    const { Images, Containers } = JSON.parse(await cli.ok("system", "df", "-v", "--format", "json"));
    assert.equal(
      Images.find((image: { Repository: string }) => image.Repository === "busybox").Containers,
      "1",
    );
    assert.deepEqual(
      Containers.map(({ Names, LocalVolumes }: Record<string, string>) => [Names, LocalVolumes]),
      [["writer", "1"]],
    );
    await cli.ok("rm", "writer");
  });

  it("passes platforms on", async () => {
    const file = join(fixture.lab.dir, "image.tar");
    const own = await cli.ok("version", "-f", "{{.Server.Os}}/{{.Server.Arch}}");
    await cli.ok("tag", "whoami", "copy");
    for (const words of [
      ["save", "-o", file, "copy"],
      ["load", "-i", file],
      ["history", "copy"],
      ["image", "inspect", "copy"],
      ["rmi", "copy"],
    ]) {
      assert.match((await cli.fails(...words, "--platform", "linux/s390x")).stderr, /linux\/s390x/);
      await cli.ok(...words, "--platform", own);
    }
  });

  it("removes what is not there with --force, and builds a compressed context", async () => {
    assert.equal(await cli.ok("network", "rm", "-f", "none-such"), "");
    await cli.fails("network", "rm", "-f", "bridge");
    const dir = join(fixture.lab.dir, "context");
    mkdirSync(dir);
    writeFileSync(join(dir, "Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n");
    assert.match(await cli.ok("build", "-q", "--compress", "--force-rm", "--rm=true", dir), /^sha256:/);
    const squashed = await cli.fails("build", "--squash", dir);
    assert.deepEqual(
      [squashed.code, /^creel: --squash is not supported: /.test(squashed.stderr)],
      [125, true],
    );
  });

  it("keeps contexts in the folder of --config", async () => {
    const config = ["--config", join(fixture.lab.dir, "config")];
    await cliWith("creel", {}).ok(
      ...config,
      "context",
      "create",
      "there",
      "--docker",
      `host=unix://${fixture.lab.socket("node1")}`,
    );
    assert.equal(
      await cliWith("docker", {}).ok(...config, "-c", "there", "info", "-f", "{{.Name}}"),
      "node1",
    );
    await cliWith("creel", {}).fails("-c", "there", "info");
  });
});
