import assert from "node:assert/strict";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { SshHosts } from "../../src/lab/ssh-hosts.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { eventually, requireStatus, until } from "../../src/wait.ts";

/** Global services that keep calling a payment provider, with their network options. */
const CALLERS = {
  overlay: "--network shop",
  plain: "",
  host: "--network host",
  port: "-p mode=host,target=81",
};

describe("copies of a cluster that is still running", function () {
  this.timeout(900_000);
  // node1 is production, and the others are spare machines
  const fixture = useLab({ nodes: 3, join: false });
  let laptop: SshHosts;
  let provider: Webhooks;
  let repository: FolderRepository;

  /** Runs `creel` on the user's computer, and returns all its output. */
  async function run(line: string, status = 0, ...more: string[]): Promise<string> {
    const args = [...line.split(" ").filter(Boolean), ...more];
    const { code, stdout, stderr } = await laptop.creel.run(args, { timeout: 600_000 });
    requireStatus(code, status, `${line}: ${stdout}${stderr}`);
    return (stdout + stderr).trimEnd();
  }
  const recover = (line: string, status = 0) =>
    run(
      `cluster recover ${line} --repository ${repository.path} --password-file ${repository.passwordFile}`,
      status,
    );
  const call = (name: string) => `busybox timeout 5 wget -qO- ${provider.url("/")}$NODE/${name}`;
  const callsFrom = (node: string, names = Object.keys(CALLERS)) =>
    names.filter((name) => provider.accepted(`/${node}/${name}`).length > 0);
  const inTask = async (node: string, service: string, ...command: string[]) => {
    const cli = creel(fixture.lab, node);
    const id = await cli.ok("ps", "-q", "--filter", `label=com.docker.swarm.service.name=${service}`);
    return await cli.ok("exec", id, ...command);
  };

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    laptop = new SshHosts(lab);
    for (const { name } of lab.nodes) laptop.installCheckout(name);
    provider = await Webhooks.start(lab);
    await run("cluster create prod root@node1");
    await run("network create -d overlay shop");
    for (const [name, options] of Object.entries(CALLERS))
      await run(
        `service create -d --name ${name} --mode global --stop-signal KILL -e NODE={{.Node.Hostname}} ${options} busybox sh -c`,
        0,
        `while :; do ${call(name)}; echo $? > /status; sleep 1; done`,
      );
    const route = "-l creel.http.hosts=shop.internal -l creel.http.https=off -l creel.http.port=8080";
    await run(`service create -d --name web --network shop -p 8080:8080 -e SHOP=open ${route} whoami`);
    for (const user of ["eve --role admin", "ci --role deployer --stack shop"])
      await run(`user add ${user} --output ${join(lab.dir, user.split(" ")[0]!)}`);
    repository = new FolderRepository(lab);
    await repository.init();
    await run("backup run");
    await eventually("production calls", async () =>
      assert.deepEqual(callsFrom("node1"), Object.keys(CALLERS)),
    );
  });
  after(() => provider?.stop());
  afterEach(async () => {
    for (const node of ["node3", "node2"]) await creel(fixture.lab, node).run(["swarm", "leave", "--force"]);
  });

  it("a rehearsal serves, but none of its tasks calls out, and the context stays production's", async () => {
    const output = await recover("drill root@node2 root@node3 --rehearse");
    assert.match(output, /Its tasks have no outgoing traffic/);
    assert.match(output, /^ {2}eve: admin$/m);
    assert.doesNotMatch(output, /creel node rm/);
    assert.equal(await run("context show"), "prod");
    for (const node of ["node2", "node3"]) {
      for (const name of Object.keys(CALLERS))
        await eventually(`${name} on ${node} has tried`, async () =>
          assert.match(await inTask(node, name, "cat", "/status"), /^[1-9]/),
        );
      await eventually(`${node} serves`, async () => {
        const curl = (args: string) => fixture.lab.sh(node, `curl -fsS --noproxy '*' -m 20 ${args}/env/SHOP`);
        assert.equal(curl("http://127.0.0.1:8080"), "open");
        assert.equal(curl("-H 'Host: shop.internal' http://127.0.0.1"), "open");
        assert.equal(await inTask(node, "overlay", "wget", "-qO-", "http://web:8080/env/SHOP"), "open");
      });
    }
    // the job completes only if its call fails
    const job = "--name job --mode replicated-job -e NODE=drill busybox sh -c";
    await run(`--context drill service create -q ${job}`, 0, `! ${call("job")}`);
    assert.deepEqual([callsFrom("node2"), callsFrom("node3"), callsFrom("drill", ["job"])], [[], [], []]);
  });

  it("a rehearsal calls out if that is allowed", async () => {
    assert.match(await recover("open root@node2 --allow-outgoing", 1), /--allow-outgoing needs --rehearse/);
    assert.match(await recover("open root@node2 --rehearse --allow-outgoing"), /can reach other hosts/);
    await eventually("its calls", async () => assert.deepEqual(callsFrom("node2"), Object.keys(CALLERS)));
    assert.doesNotMatch(await creel(fixture.lab, "node2").ok("network", "ls"), /creel_rehearsal/);
  });

  it("a recovery is refused while the old manager answers, unless it is forced", async () => {
    assert.match(await recover("prod root@node2", 1), /still running.*ssh:\/\/root@node1[\s\S]*--force/);
    const [spare, file] = [creel(fixture.lab, "node2"), join(fixture.lab.dir, "state")];
    await creel(fixture.lab).ok("cluster", "backup", file);
    const { stderr } = await spare.fails("cluster", "restore", file);
    assert.ok(stderr.includes(`a manager answers at ${fixture.lab.node("node1").address}:2377`), stderr);
    assert.equal(await spare.ok("info", "--format", "{{.Swarm.LocalNodeState}}"), "inactive");
    assert.match(
      await recover("twin root@node2 --force"),
      /"twin" is recovered, and is now the current context/,
    );
    await run("context use prod");
  });

  it("a removed admin is not in the next restore, which a rehearsal does not hold up", async () => {
    const backups = (): number =>
      JSON.parse(repository.restic("snapshots", "--no-lock", "--json", "--tag", "state")).length;
    // the last backup has the current state, and the next scheduled one is months away
    const month = ((new Date().getMonth() + 6) % 12) + 1;
    await run("backup run");
    await run("backup update --schedule", 0, `0 0 1 ${month} *`);
    const before = backups();
    await run("user rm eve");
    await until("another backup", async () => backups() > before, 300_000, 2_000);
    await recover("again root@node3 --rehearse");
    await fixture.lab.kill("node1");
    const output = await recover("prod root@node2");
    assert.match(output, /These users have access.*\n {2}ci: deployer of shop\n/);
    assert.doesNotMatch(output, /eve:/);
  });
});
