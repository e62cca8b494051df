import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { useDashboard } from "../../src/clients/dashboard.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { assertValidMetrics } from "../../src/servers/prometheus.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

describe("alerts, metrics and the dashboard", () => {
  const { fixture, view, shows, press, confirm, complete, assertAccessible } = useDashboard();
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

  it("roll a stack back, and show a service's variables on request", async () => {
    const deploy = (theme: string) => {
      const web = `image: busybox, command: sleep 1000, stop_signal: SIGKILL, environment: [THEME=${theme}]`;
      return cli().ok("up", "-q", "-p", "blog", "-f", file("blog.yaml", `services: {web: {${web}}}`));
    };
    await deploy("sunrise");
    await deploy("midnight");
    await view("stacks/blog");
    await shows("blog_web: environment.THEME");
    await press("Roll back blog to deployment 1");
    await confirm("Roll back", /1 replaced/);
    await shows("blog #3");
    await view("stacks/blog");
    await shows("rollback to deployment 1");
    await assertAccessible();
    const variables = () =>
      cli().ok("service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec.Env}}", "blog_web");
    await until("the service has gone back", async () => (await variables()).includes("sunrise"));
    await view("services/blog_web");
    await shows("••••••");
    await press("Show values");
    await shows("sunrise");
    await assertAccessible();
    await cli().ok("down", "-p", "blog");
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

  it("know routes and their certificates", async () => {
    const { address } = fixture.lab.node("node1");
    const labels = ["-l", "creel.http.hosts=shop.internal", "-l", "creel.http.port=8080"];
    await cli().ok("service", "create", "-q", "--name", "site", ...labels, "whoami");
    const ca = await until("the sites' CA", () => cli().ok("route", "ca"));
    const request = () => ask(address, "https://shop.internal/", { ca });
    await until("the site answers", async () => (await request()).status === 200);
    const counted = /^creel_route_requests_total\{route="shop\.internal\/",status="2xx"\} [1-9]/m;
    const text = await until("the request is counted", async () =>
      [await metrics()].find((each) => counted.test(each)),
    );
    assert.match(
      text,
      /^creel_route_request_duration_seconds_bucket\{route="shop\.internal\/",le="\+Inf"\} [1-9]/m,
    );
    assert.match(
      text,
      /^creel_certificate_expiry_timestamp_seconds\{host="shop\.internal",source="cluster"\} \d{10}/m,
    );
    assertValidMetrics(text);
    await until("the service's history has requests", async () => {
      await request();
      const { Values } = await fixture.lab
        .rest("node1")
        .get<{ Values: { Requests: number[] } }>("/creel/stats/history?service=site");
      return Values.Requests.some((rate) => rate > 0);
    });
    await view("routes");
    await shows("serving");
    await shows("Mean latency");
    await assertAccessible();

    // a 90-day certificate that was issued 89 days ago
    const pem = join(fixture.lab.dir, "own.pem");
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"];
    const name = ["-subj", "/CN=shop.internal", "-addext", "subjectAltName=DNS:shop.internal"];
    writeFileSync(
      pem,
      execFileSync("faketime", ["-f", "-89d", "openssl", "req", "-x509", "-days", "90", ...key, ...name], {
        stdio: "pipe",
      }),
    );
    await cli().ok("secret", "create", "own", pem);
    await cli().ok(
      "service",
      "update",
      "-d",
      "--secret-add",
      "own",
      "--label-add",
      "creel.http.certificate=own",
      "site",
    );
    assert.match((await alert(/the certificate of shop.internal expires on/)).Text, /it comes from a secret/);
    await shows(/The certificate of shop.internal expires on/);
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
    await view("volumes");
    await press("Restore data");
    await complete("Restore", /gets backup \w{8} from/);
    await shows(/restored on node1 from backup/);
    await press("Back up data");
    await complete("Back up", /is backed up together with/);
    await until(
      "the backup",
      async () => (await cli().ok("backup", "ls", "-q")).split("\n").length === 2,
      120_000,
      1_000,
    );
    renameSync(repository, `${repository}.away`);
    await cli().fails("backup", "run", "data");
    await view("volumes");
    await shows(/the last backup of volume data failed/);
    await shows(repository);
    await assertAccessible();
    assert.match((await alert(/a backup has failed/)).Text, /the last backup of volume data failed: /);
  });
});
