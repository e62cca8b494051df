import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel } from "../../src/clients/cli.ts";
import { useDashboard } from "../../src/clients/dashboard.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

/** A server that answers 500 once /errors exists, and stops listening, but goes on running, once /deaf does. */
const SERVER = `mkdir -p /www/cgi-bin
cat > /www/cgi-bin/index.cgi <<'END'
#!/bin/sh
[ -e /errors ] && printf 'Status: 500 Broken\\r\\n'
printf 'Content-Type: text/plain\\r\\n\\r\\nhello\\n'
END
chmod +x /www/cgi-bin/index.cgi
busybox httpd -f -p 80 -h /www &
until [ -e /deaf ]; do sleep 1; done
kill $$!
exec sleep 1000`;

describe("a site that fails while its tasks run", () => {
  const { fixture, view, shows } = useDashboard();
  const cli = () => creel(fixture.lab);
  let hooks: Webhooks;

  function deploy(version: number): Promise<string> {
    const site = (name: string) => ({
      image: "busybox",
      command: ["sh", "-c", SERVER],
      stop_signal: "SIGKILL",
      environment: { VERSION: `${version}` },
      labels: { "creel.http.hosts": `${name}.internal`, "creel.http.port": "80", "creel.http.https": "off" },
      deploy: { update_config: { monitor: "1s" } },
    });
    const file = join(fixture.lab.dir, "compose.yaml");
    writeFileSync(file, JSON.stringify({ services: { errors: site("errors"), deaf: site("deaf") } }));
    return cli().ok("up", "--verbose", "-f", file, "-p", "shop");
  }

  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    hooks = await Webhooks.start(fixture.lab);
    await cli().ok("alert", "add", hooks.url("/ops"));
  });
  after(() => hooks?.stop());

  it("is in status, alerts, why and the dashboard, with a command that ends it", async () => {
    await deploy(1);
    const progress = await deploy(2);
    assert.match(progress, /1 of 1 task/);
    assert.doesNotMatch(progress, /2 of 1 task/);
    const visit = (name: string) => ask(fixture.lab.node("node1").address, `http://${name}.internal/`);
    assert.equal((await visit("errors")).status, 200);
    assert.match(await cli().ok("status"), /^All is well/);
    for (const name of ["errors", "deaf"]) await cli().ok("exec", `shop_${name}.1`, "touch", `/${name}`);

    // only one of them has visitors
    const brokenAt = Date.now();
    while (hooks.accepted("/ops", /errors\.internal returns errors for most requests/).length === 0) {
      assert.ok(Date.now() - brokenAt < 240_000, "an alert comes");
      assert.equal((await visit("errors")).status, 500);
      await delay(1_000);
    }
    assert.ok(Date.now() - brokenAt >= 59_000, "errors have to last a minute");
    const wayBack = /deployment 2 of shop .*before it; to roll back: creel stack rollback shop 1/;
    assert.match((await hooks.receives("/ops", /deaf\.internal is down/)).body, wayBack);
    const { stdout } = await cli().fails("status");
    assert.match(stdout, /deaf\.internal is down: no task of shop_deaf can be reached\n +shop_deaf\.1: /);
    assert.match(stdout, /errors\.internal returns errors for most requests\n +\d+ of \d+ requests/);
    assert.match(stdout, wayBack);
    for (const name of ["errors", "deaf"])
      assert.match(await cli().ok("why", "route", `${name}.internal`), wayBack);
    assert.match(await cli().ok("route", "ls"), /deaf\.internal\/ +shop_deaf +0\/1/);
    await view("routes");
    await shows(/errors\.internal returns errors for most requests/i);
    await shows(wayBack);

    await cli().ok("stack", "rollback", "shop", "1");
    await until("all is well", async () => (await cli().run(["status"])).code === 0);
    for (const name of ["errors", "deaf"]) assert.equal((await visit(name)).status, 200);
  });
});
