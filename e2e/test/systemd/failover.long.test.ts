import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/clients/cli.ts";
import { failoverReady } from "../../src/database/failover-writer.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { killUnit, programsIn } from "../../src/inspect/systemd.ts";
import { useServers } from "../../src/lab/servers.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 400_000;

describe("PostgreSQL with automatic failover under systemd", function () {
  this.timeout(1_200_000);
  const servers = useServers({ count: 3, installation: root, join: true, diskMegabytes: 2_000 });
  /** The process id of the server on a node; empty if there is none. */
  const postmaster = (node: string) => servers.lab.sh(node, "pgrep --oldest --exact postgres || true");
  const primaries = () => servers.lab.nodes.map(({ name }) => name).filter(postmaster);

  before("creates the database", async () => {
    const { lab } = servers;
    await loadEverywhere(lab, [await officialImage()]);
    await creel(lab).ok(
      ...[
        "service",
        "create",
        "--no-resolve-image",
        "--name=db",
        "--env=POSTGRES_PASSWORD=secret",
        "-p5432:5432",
      ],
      ...["--label=creel.standby=10s", "--label=creel.failover=1h"],
      ...["--mount=source=data,target=/var/lib/postgresql/data", "postgres:test"],
    );
  });
  beforeEach(() => failoverReady(servers.lab, "node1"));

  it("keeps serving through systemctl kill, and with creeld killed and stopped for longer than a lease", async () => {
    const { lab } = servers;
    const [home = ""] = primaries();
    const before = postmaster(home);
    await killUnit(lab, home, "TERM");
    await failoverReady(lab, home);
    // The graceful stop has extended the lease to 10 minutes. It takes two renewals of the new creeld to end that.
    await delay(20_000);
    await until("the renewer", async () =>
      programsIn(lab, home, "creel-containers").includes("creel-leases"),
    );
    lab.sh(home, "systemctl kill --signal=KILL creeld || true; systemctl stop creeld.socket creeld");
    await delay(70_000);
    assert.deepEqual([primaries(), postmaster(home)], [[home], before]);
    await lab.run(home, "systemctl start creeld");
  });

  it("stops with its shim when all of Creel is killed, so that there is never a second primary", async () => {
    const { lab } = servers;
    const [home = ""] = primaries();
    // A graceful stop of creeld would extend the lease. The script is passed on stdin, since pkill would find it in
    // an argument.
    const script = `mkdir /run/systemd/system/creeld.service.d
      printf '[Service]\nRestart=no' > /run/systemd/system/creeld.service.d/test.conf; systemctl daemon-reload
      systemctl kill --signal=KILL creeld creel-containers; pkill -KILL -f creel; systemctl stop creeld.socket`;
    lab.exec(home, ["sh"], script);
    await until("it has stopped", async () => postmaster(home) === "", 10_000);
    const next = await until("another primary", async () => primaries()[0], WAIT_MS, 500);
    assert.notEqual(next, home);
    assert.deepEqual(primaries(), [next]);
  });
});
