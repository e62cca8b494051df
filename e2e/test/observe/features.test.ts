import assert from "node:assert/strict";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/cli.ts";
import { useDashboard } from "../../src/dashboard.ts";
import { loadTestImages } from "../../src/images.ts";
import { takeOffline } from "../../src/offline.ts";
import { assertValidMetrics } from "../../src/prometheus.ts";
import { until } from "../../src/wait.ts";
import { Webhooks } from "../../src/webhooks.ts";

describe("alerts, metrics and the dashboard", function () {
  this.timeout(300_000);
  const { fixture, view, shows, press, confirm, assertAccessible } = useDashboard();
  let hooks: Webhooks;
  const cli = () => creel(fixture.lab);
  const file = (name: string, text: string) => {
    writeFileSync(join(fixture.lab.dir, name), text);
    return join(fixture.lab.dir, name);
  };
  const alert = async (pattern: RegExp) => JSON.parse((await hooks.receives("/ops", pattern)).body);
  const metrics = () => fixture.lab.rest("node1").get<string>("/metrics");
  const isOver = (kind: string) =>
    until(`no ${kind}`, async () => !(await cli().run(["status", "--json"])).stdout.includes(kind));

  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    hooks = await Webhooks.start(fixture.lab);
    await cli().ok("alert", "add", hooks.url("/ops"));
  });
  after(() => hooks?.stop());

  it("know a failed deployment, as one problem with its job", async () => {
    const compose = (status: number) =>
      file(
        "compose.yaml",
        `services:\n  migrate:\n    image: busybox\n    restart: "no"\n    command: [sh, -c, "exit ${status}"]\n`,
      );
    await cli().fails("up", "-f", compose(7), "-p", "shop");
    const { Text, Alerts } = await alert(/deployment 1 of shop has failed/);
    assert.match(Text, /exit 7/);
    assert.deepEqual(hooks.accepted("/ops", /"Name":"shop_migrate"/), [], JSON.stringify(Alerts));
    await view("deployments");
    await shows("shop #1");
    await shows(/exit 7/);
    await assertAccessible();
    await cli().ok("up", "-f", compose(0), "-p", "shop");
    await shows("shop #2");
    await isOver("deployment-failed");
  });

  it("know a job with a schedule, which the dashboard runs", async () => {
    const job = [
      "--mode",
      "replicated-job",
      "--restart-condition",
      "none",
      "--label",
      "creel.schedule=0 0 29 2 *",
    ];
    await cli().ok("service", "create", "-d", "--name", "report", ...job, "busybox", "sh", "-c", "exit 4");
    assert.doesNotMatch((await cli().run(["status"])).stdout, /report/);
    await view("jobs");
    await shows("never run");
    await press("Run report");
    await confirm("Run", /1 created/);
    assert.match((await alert(/job report has failed/)).Text, /its last run failed: .*exit 4/);
    await shows(/exit 4/);
    await assertAccessible();
    await cli().ok("service", "update", "-d", "--args", "true", "report");
    await cli().ok("job", "run", "report");
    await isOver("job-failed");
  });

  it("know backups", async () => {
    const repository = join(fixture.lab.dir, "repository");
    mkdirSync(repository);
    await cli().ok(
      "service",
      "create",
      "-q",
      "--name",
      "db",
      "--mount",
      "source=data,target=/data",
      "whoami",
    );
    await cli().ok("backup", "init", repository, "--password-file", file("password", "secret"));
    assert.match(
      await metrics(),
      /^creel_backup_last_success_timestamp_seconds\{volume="data",node="node1"\} 0$/m,
    );
    await cli().ok("backup", "run", "data");
    assert.match(
      await metrics(),
      /^creel_backup_last_success_timestamp_seconds\{volume="data",node="node1"\} \d{10}/m,
    );
    assertValidMetrics(await metrics());
    renameSync(repository, `${repository}.away`);
    await cli().fails("backup", "run", "data");
    await view("volumes");
    await shows(/the last backup of volume data failed/);
    await shows(repository);
    await assertAccessible();
    assert.match((await alert(/a backup has failed/)).Text, /the last backup of volume data failed: /);
  });
});
