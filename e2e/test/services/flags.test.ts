import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { ids } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { removeAll, removeServices } from "../../src/lab/cleanup.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";
import { CREATE, USER } from "./flags/create.ts";
import { check, flagsOf, lines, type Seen } from "./flags/row.ts";
import { UPDATE } from "./flags/update.ts";

/** Tested by other files of this folder: secrets and configs, placement, jobs. */
const ELSEWHERE = [
  ...["--config", "--config-add", "--config-rm", "--secret", "--secret-add", "--secret-rm"],
  ...["--generic-resource", "--generic-resource-add", "--generic-resource-rm"],
  ...["--max-concurrent", "--credential-spec"],
];
/** Flags of `service update` that cannot be combined with the others. */
const ONE_BY_ONE = [
  ...["--detach", "--isolation", "--no-healthcheck", "--no-resolve-image", "--quiet", "--rollback"],
  ...["--with-registry-auth"],
];

describe("docker's flags for services", () => {
  const fixture = useSharedCluster();
  let cli: Cli;
  let dir = "";
  before(async () => {
    await loadTestImages(fixture.lab);
    cli = docker(fixture.lab);
    dir = join(fixture.lab.dir, "given");
    mkdirSync(dir);
    writeFileSync(join(dir, "env"), "FROM_FILE=yes\n# not this\n");
    await cli.ok("network", "create", "-d", "overlay", "net1");
    await cli.ok("network", "create", "-d", "overlay", "net2");
  });

  /** The container of the service's running task. */
  async function look(name: string): Promise<Seen> {
    const [spec] = JSON.parse(await cli.ok("service", "inspect", name));
    const id = await until(`a container of ${name}`, async () => {
      const label = `label=com.docker.swarm.service.name=${name}`;
      const ids = lines(await cli.ok("ps", "-q", "--filter", label, "--filter", "status=running"));
      return ids.length === 1 && ids[0];
    });
    const [container] = JSON.parse(await cli.ok("inspect", id));
    return { cli, spec, container, sh: (script) => cli.ok("exec", id, "sh", "-c", script) };
  }

  async function createWithAllFlags(): Promise<void> {
    const args = CREATE.flatMap(({ args }) =>
      args.map((word) => word.replace("ENV_FILE", join(dir, "env")).replace("GIVEN", dir)),
    );
    const tmp = ["--mount", "type=tmpfs,target=/tmp"];
    const script = "trap 'echo stopped > /data/end; exit 0' USR1; touch /tmp/ok; while :; do sleep 0.1; done";
    await cli.ok("service", "create", ...args, ...tmp, "busybox", script);
  }

  async function updateWithAllFlags(): Promise<void> {
    const script = "'touch /tmp/ok; SECOND=1; while :; do sleep 0.1; done'";
    const args = UPDATE.flatMap(({ args }) =>
      args.map((word) => word.replace("UPDATED", script).replace("GIVEN", dir)),
    );
    await cli.ok("service", "update", "--quiet", ...args, "all");
  }

  /** Creates a service that starts, updates and stops quickly. */
  const createSmall = (name: string, ...flags: string[]) =>
    cli.ok(
      ...["service", "create", "--quiet", "--name", name, "--stop-signal", "KILL", ...flags],
      ...["--update-monitor", "100ms", "--rollback-monitor", "100ms", "busybox", "sleep", "1000"],
    );

  async function cleanUp(): Promise<void> {
    await removeServices(fixture.lab);
    await cli.ok("volume", "prune", "-af");
  }

  describe("service create", () => {
    let seen: Seen;
    before(async () => {
      await createWithAllFlags();
      seen = await look("all");
    });
    after(cleanUp);
    check(CREATE, () => seen);
  });

  describe("service create, flags for a service of their own", () => {
    let seen: Seen;
    before(async () => {
      await cli.ok(
        "service",
        "create",
        "--name",
        "user",
        "--stop-grace-period",
        "1s",
        ...USER.flatMap(({ args }) => args),
        "busybox",
        "sleep",
        "1000",
      );
      seen = await look("user");
    });
    after(cleanUp);
    check(USER, () => seen);
  });

  it("service rm removes the service", async () => {
    await createSmall("removed", "--mode", "global");
    assert.equal(await cli.ok("service", "rm", "removed"), "removed");
    await until("no container", async () => (await cli.ok("ps", "-aq", "--filter", "name=removed.")) === "");
  });

  describe("service update", () => {
    let seen: Seen;
    before(async () => {
      await createWithAllFlags();
      await updateWithAllFlags();
      seen = await look("all");
    });
    after(cleanUp);
    check(UPDATE, () => seen);
    it("reports that the update is complete", () =>
      assert.equal(seen.spec.UpdateStatus.Message, "update completed"));
  });

  describe("service rollback", () => {
    let seen: Seen;
    before(async () => {
      await createWithAllFlags();
      await updateWithAllFlags();
      await cli.ok("service", "rollback", "--quiet", "all");
      seen = await look("all");
    });
    after(cleanUp);
    check(
      CREATE.filter(({ flags }) => !flags.startsWith("--mount type=volume")),
      () => seen,
    );
    it("reports that the rollback is complete", () =>
      assert.equal(seen.spec.UpdateStatus.Message, "rollback completed"));
  });

  it("every flag of docker is tested", async () => {
    for (const [command, rows, elsewhere] of [
      ["create", [...CREATE, ...USER], ELSEWHERE],
      ["update", UPDATE, [...ELSEWHERE, ...ONE_BY_ONE]],
    ] as const) {
      const help = await cli.ok("service", command, "--help");
      const known = new Set([...flagsOf([...rows]), ...elsewhere]);
      const missing = [...help.matchAll(/^ {2}(?:-\w,| {3}) (--[a-z-]+)/gm)].flatMap(([, flag]) =>
        known.has(flag!) ? [] : [flag],
      );
      assert.deepEqual(missing, [], command);
    }
  });

  describe("service update, flags for an update of their own", () => {
    beforeEach(() =>
      createSmall("checked", "--health-cmd", "true", "--health-interval", "200ms", "--health-retries", "7"),
    );
    afterEach(cleanUp);
    const update = (...args: string[]) => cli.ok("service", "update", "--quiet", ...args, "checked");
    it("--no-healthcheck, --no-resolve-image, --with-registry-auth, --isolation, --detach", async () => {
      await update(
        "--no-healthcheck",
        "--no-resolve-image",
        "--with-registry-auth",
        "--isolation",
        "default",
        "--detach",
      );
      await until("the new task", async () => {
        const { container } = await look("checked");
        return container.Config.Healthcheck.Test[0] === "NONE";
      });
    });
    it("--rollback", async () => {
      await update("--no-healthcheck");
      assert.deepEqual((await look("checked")).container.Config.Healthcheck.Test, ["NONE"]);
      await update("--rollback");
      assert.deepEqual((await look("checked")).container.Config.Healthcheck.Retries, 7);
    });
    it("--credential-spec is refused", async () => {
      const { stderr } = await cli.fails(
        "service",
        "update",
        "--credential-spec",
        "file://x.json",
        "checked",
      );
      assert.match(stderr, /credential specs are only for Windows/);
    });
  });

  it("service create --network host uses the networks of the nodes", async () => {
    await cli.ok(
      "service",
      "create",
      "--detach",
      "--name",
      "on-host",
      "--stop-signal",
      "KILL",
      "--network",
      "host",
      "busybox",
      "sleep",
      "1000",
    );
    const id = await until(
      "its task runs",
      async () => (await cli.ok("ps", "-q", "--filter", "name=^on-host\\.")) || false,
    );
    assert.equal(await cli.ok("inspect", "--format", "{{.HostConfig.NetworkMode}}", id), "host");
    const published = ["--network", "host", "--publish", "18099:80", "busybox"];
    const { stderr } = await cli.fails("service", "create", "--detach", ...published);
    assert.match(stderr, /ports cannot be published on the network host/);
    await cli.ok("service", "rm", "on-host");
  });

  describe("an option that docker's services lack", () => {
    after(cleanUp);
    it("--cpuset-mems reaches the container, and outlasts an update by docker", async () => {
      const flags = ["--quiet", "--name", "mems", "--stop-signal", "KILL", "--update-monitor", "100ms"];
      await creel(fixture.lab).ok(
        "service",
        "create",
        ...flags,
        "--cpuset-mems",
        "0",
        "busybox",
        "sleep",
        "1000",
      );
      await cli.ok("service", "update", "--quiet", "--env-add", "A=b", "mems");
      const { container, sh } = await look("mems");
      assert.equal(container.HostConfig.CpusetMems, "0");
      assert.match(await sh("echo $A; grep Mems_allowed_list /proc/1/status"), /^b\n.*\t0$/);
    });
  });

  describe("service create, refused flags", () => {
    const refused: [string, string[], RegExp][] = [
      ["--credential-spec", ["--credential-spec", "file://x.json"], /credential specs are only for Windows/],
      ["--isolation", ["--isolation", "hyperv"], /isolation hyperv is only for Windows/],
      ["--mode with an unknown value", ["--mode", "many"], /Unknown mode: many/],
      [
        "--update-* of a job",
        ["--mode", "replicated-job", "--update-delay", "1s"],
        /update and rollback configuration is not supported for jobs/,
      ],
      [
        "--limit-memory too small",
        ["--limit-memory", "1k"],
        /invalid memory limit 1024: Must be at least 4MiB/,
      ],
      [
        "--mount twice",
        ["--mount", "type=tmpfs,target=/a", "--mount", "type=tmpfs,target=/a"],
        /duplicate mount point: \/a/,
      ],
      [
        "--health-interval too short",
        ["--health-interval", "1us"],
        /ContainerSpec: Interval in HealthConfig cannot be less than 1ms/,
      ],
      ["--oom-score-adj out of range", ["--oom-score-adj", "2000"], /OomScoreAdj must be <= 1000/],
      ["--publish twice", ["--publish", "1:80", "--publish", "1:81"], /duplicate published ports provided/],
      [
        "--endpoint-mode dnsrr with a published port",
        ["--endpoint-mode", "dnsrr", "-p", "1:80"],
        /can't be used with dnsrr mode/,
      ],
      ["--update-order with an unknown value", ["--update-order", "at-once"], /unknown update-order at-once/],
    ];
    const services = async () => ids(await fixture.lab.rest("node1").get<{ ID: string }[]>("/services"));
    afterEach(() => removeAll(fixture.lab, "service"));
    for (const [what, args, text] of refused) {
      it(what, async () => {
        const before = await services();
        const { stderr } = await cli.fails(
          "service",
          "create",
          "--detach",
          "--name",
          "no",
          ...args,
          "busybox",
        );
        assert.match(stderr, text);
        assert.deepEqual(await services(), before, "no service is created");
      });
    }
  });
});
