import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, createReadStream, linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { whoamiImage } from "../../tools/src/image.ts";
import { packDebian } from "../../tools/src/package/debian.ts";
import { packNpm } from "../../tools/src/package/npm.ts";
import { version, writeTree } from "../../tools/src/package/tree.ts";
import { publicKeyOf, sign, writeInstaller } from "../../tools/src/release/signing.ts";
import { root } from "../../tools/src/root.ts";
import { copyStorefront, STOREFRONT_ANSWER, storefrontBase } from "../src/apps/storefront.ts";
import { cliWith, program } from "../src/clients/cli.ts";
import type { SshClient } from "../src/clients/ssh-client.ts";
import { Terminal } from "../src/clients/terminal.ts";
import { busyboxImage } from "../src/images/images.ts";
import { useServers } from "../src/lab/servers.ts";
import { ReleaseServer } from "../src/servers/release-server.ts";
import { ask } from "../src/sites/sites.ts";
import { eventually, requireStatus, until } from "../src/wait.ts";

/** As on minimal RHEL. Debian's dnf has no repository, so a script stands in for it. */
const WITHOUT_TAR = `mv /usr/bin/tar /run; echo '[ "$*" = "-qy install tar" ] && mv /run/tar /usr/bin' > /usr/bin/dnf; chmod +x /usr/bin/dnf`;
/** While /run/hold exists, creeld does not finish starting. */
const HOLD_START = `touch /run/hold; mkdir -p /run/systemd/system/creeld.service.d
  cat > /run/systemd/system/creeld.service.d/hold.conf <<'END'
[Service]
TimeoutStartSec=infinity
ExecStartPre=/bin/sh -c 'while [ -e /run/hold ]; do touch /run/held; sleep 0.1; done'
END`;
/** Ends the SSH sessions, as a lost connection does. */
const DROP_SESSIONS = "kill -9 $(pgrep -f '^sshd[^ ]*: [a-z]')";

describe("machines that become a cluster over SSH", function () {
  this.timeout(900_000);
  // node1 to node3 are the cluster, node4 joins and leaves, and node5 stays bare.
  const fixture = useServers({ count: 5, debian: [13, 12] });
  const MACHINES = ["root@node1", "admin@node2", "root@node3"];
  let laptop: SshClient;
  let deb: string;
  let tree: string;
  /** What the interrupted and the complete run of `cluster create` have printed. */
  let cut: string;
  let created: string;
  /** More variables for creel, until the test ends. */
  let settings: NodeJS.ProcessEnv = {};

  let server: ReleaseServer;

  const sh = (node: string, script: string): string => fixture.lab.sh(node, script);
  const run = (...args: string[]) =>
    cliWith("creel", { ...laptop.env, ...settings }).run(args, { timeout: 800_000 });
  const creel = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    requireStatus(code, 0, `creel ${args.join(" ")}: ${stdout}${stderr}`);
    return stdout.trimEnd();
  };
  /** Runs a command that must fail with one error, and leave node5 as it is. */
  const refusal = async (...args: string[]) => {
    const { code, stderr } = await run(...args);
    assert.equal(code, 1, stderr);
    // Its further lines are indented: advice by two spaces, and the output of a script by four.
    assert.equal(stderr.trimEnd().split(/\n(?!(?: {2}| {4})\S)/).length, 1, stderr);
    assert.equal(
      sh("node5", "ls -d /usr/lib/creel /opt/creel /var/tmp/creel-package.* 2>/dev/null || true"),
      "",
    );
    return stderr;
  };
  const create = (...args: string[]) => refusal("cluster", "create", "other", "--package", deb, ...args);
  const nodes = () => creel("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.Availability}}");
  const THREE = "node1 Ready Active\nnode2 Ready Active\nnode3 Ready Active";
  /** A package that differs from all others by its file `build`. */
  const build = (name: string, pack: typeof packDebian = packDebian, level = 0) => {
    writeFileSync(join(tree, "build/name"), name);
    mkdirSync(join(laptop.dir, name));
    return pack(tree, join(laptop.dir, name), level);
  };
  /** Serves a release with these files, keyed by name, and points creel at it. Returns its folder. */
  const publish = (files: Record<string, string>): string => {
    const [dir, key] = [join(laptop.dir, "release"), join(laptop.dir, "key")];
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(dir);
    for (const [name, file] of Object.entries(files)) linkSync(file, join(dir, name));
    writeInstaller(dir, { url: "", key: publicKeyOf(key) });
    sign(dir, key);
    server.reset();
    settings = { CREEL_RELEASE_URL: server.url, CREEL_RELEASE_KEY: publicKeyOf(key) };
    return dir;
  };
  /** Applies a change to a host while `work` runs. */
  const meanwhile = async (node: string, change: string, undo: string, work: () => Promise<void>) => {
    sh(node, change);
    await work().finally(() => sh(node, undo));
  };
  const withUname = (node: string, option: string, answer: string, work: () => Promise<void>) => {
    const script = `#!/bin/sh\n[ "$1" = ${option} ] && echo ${answer} || /bin/uname "$@"`;
    const path = "/usr/local/bin/uname";
    return meanwhile(node, `echo '${script}' > ${path}; chmod +x ${path}`, `rm ${path}`, work);
  };
  const withClosedPort = (node: string, port: string, work: () => Promise<void>) => {
    const table = `table ip closed { chain input { type filter hook input priority 0; ${port} drop; }; }`;
    return meanwhile(node, `echo '${table}' | nft -f -`, "nft delete table ip closed", work);
  };

  before("creel cluster create, whose first run loses a connection during the installation", async () => {
    laptop = fixture.laptop;
    server = await ReleaseServer.start(join(laptop.dir, "release"));
    tree = join(laptop.dir, "tree");
    writeTree(tree);
    deb = build("first");
    // A network of its own, such as a cloud's floating address has, and a bridge that all machines have.
    sh("node3", "ip address add 10.0.0.3/32 dev lo");
    for (const node of ["node1", "node2", "node3"]) sh(node, "ip address add 10.0.1.1/32 dev lo");
    sh("node3", HOLD_START);
    publish({ [basename(deb)]: deb });
    const first = run("cluster", "create", "prod", ...MACHINES);
    let ended = false;
    void first.then(() => (ended = true));
    await until("dpkg starts creeld", async () => ended || sh("node3", "ls /run").includes("held"), 600_000);
    if (ended) assert.fail(JSON.stringify(await first));
    assert.deepEqual(server.asked, ["SHA256SUMS", "SHA256SUMS.sig", basename(deb)]);
    settings = {};
    sh("node3", DROP_SESSIONS);
    cut = (await first).stderr;
    sh("node3", "rm /run/hold");
    created = await creel("cluster", "create", "prod", ...MACHINES, "--package", deb);
    for (const image of [await whoamiImage(), await busyboxImage()])
      assert.equal((await laptop.creel.run(["load"], { input: image })).code, 0);
  });

  afterEach(() => {
    settings = {};
  });
  after(() => server?.close());

  it("goes on where it was, and makes three managers at addresses that they reach", async () => {
    assert.match(cut, /^creel: the SSH connection to root@node3 was lost .*: run the command again/);
    assert.doesNotMatch(created, /uploading the package/);
    const logs = ["node1", "node2"].map((node) => sh(node, "journalctl"));
    assert.doesNotMatch([created, ...laptop.calls(), ...logs].join(), /SWMTKN/);
    for (const [i, machine] of MACHINES.entries())
      assert.ok(created.includes(`${machine}: manager at ${fixture.lab.nodes[i]!.address}\n`), created);
    assert.equal(await nodes(), THREE);
    assert.equal(
      sh("node3", "dpkg-query -W -f '${Status}' creel; ls /var/tmp | grep creel-package || true"),
      "install ok installed",
    );
  });

  it("changes nothing when it is run again, in one connection to each machine", async () => {
    const versions = () =>
      creel("node", "inspect", "-f", "{{.ID}} {{json .Spec}}", "node1", "node2", "node3");
    const before = await versions();
    laptop.calls();
    await creel("cluster", "create", "prod", ...MACHINES);
    assert.equal(laptop.calls().filter((call) => !call.startsWith("-G")).length, 3);
    assert.equal(await versions(), before);
  });

  it("saves a context with all managers, which creel uses at once and docker on request", async () => {
    assert.equal(await creel("context", "show"), "prod");
    assert.equal(await laptop.docker.ok("context", "show"), "default");
    const listed = await creel("context", "inspect", "-f", '{{index .Metadata "creel.hosts"}}', "prod");
    assert.deepEqual(listed.split(",").sort(), MACHINES.map((machine) => `ssh://${machine}`).sort());
    assert.match(await laptop.docker.ok("-c", "prod", "node", "ls"), /node3/);
    assert.equal(await laptop.docker.ok("-H", "ssh://admin@node2", "info", "-f", "{{.Name}}"), "node2");
  });

  it("checks all machines before it changes one", async () => {
    assert.match(
      await create("root@node5", "root@node4:2222"),
      /root@node4:2222 is not responding on its SSH port/,
    );
    assert.match(
      await create("root@node5", "careful@node4"),
      /sudo on careful@node4 requires a password: log in as root/,
    );
    assert.match(
      await create("root@node5", "admin@node5"),
      /root@node5 and admin@node5 are the same machine/,
    );
    assert.match(await create("root@node5", "root@node1"), /root@node1 belongs to another cluster/);
    assert.match(
      await refusal("cluster", "create", "prod", "root@node5", "--package", deb),
      /the context "prod" exists/,
    );
    await withUname("node4", "-r", "5.4.0-generic", async () =>
      assert.match(
        await create("root@node5", "root@node4"),
        /root@node4 runs Linux 5.4.0-generic, and Creel needs 5.12/,
      ),
    );
    await withUname("node5", "-m", "s390x", async () =>
      assert.match(await create("root@node5"), /root@node5 is an s390x machine, .*: add a package for s390x/),
    );
    laptop.trust("other-key");
    const changed = await create("root@node5").finally(() => laptop.trust("host-key"));
    assert.match(changed, /the host key of root@node5 has changed/);
    const half = join(laptop.dir, "half.deb");
    writeFileSync(half, readFileSync(deb).subarray(0, 1 << 20));
    assert.match(
      await refusal("node", "add", "root@node5", "--package", half),
      /half\.deb is not a complete Creel node package/,
    );
  });

  it("takes from a release only what its publisher has signed for the machine's architecture", async () => {
    const add = (): Promise<string> => refusal("node", "add", "root@node5");
    const [amd64, arm64] = [`creel_${version}_amd64.deb`, `creel_${version}_arm64.deb`];
    const small = join(laptop.dir, "key.pub");
    publish({ [amd64]: small, [arm64]: small });
    for (const [machine, name] of [
      ["x86_64", amd64],
      ["aarch64", arm64],
    ] as const) {
      server.replaced.set(name, "another file");
      await withUname("node5", "-m", machine, async () =>
        assert.ok((await add()).includes(`the checksum of ${server.url}/${name} does not match`)),
      );
    }
    server.reset();
    for (const name of [amd64, arm64]) server.cut.add(name);
    assert.match(await add(), /cannot read the package http:.*\.deb: /);
    await withUname("node5", "-m", "s390x", async () =>
      assert.match(
        await add(),
        /root@node5 is an s390x machine, and the release at .* has no \.deb or \.tgz for it/,
      ),
    );
    server.replaced.set("SHA256SUMS.sig", null);
    assert.match(await add(), /cannot read the release's signature .*: the server returned HTTP 404/);
    publish({ "creel_0.3.0_amd64.deb": small });
    assert.match(await add(), /the release at .* is 0\.3\.0, older than this client/);
    settings.CREEL_RELEASE_KEY = publicKeyOf(join(laptop.dir, "other-key"));
    assert.match(await add(), /the signature of .*SHA256SUMS is invalid/);
    settings.CREEL_RELEASE_KEY = "";
    assert.match(await add(), /this client has no key to verify the release/);
  });

  it("upgrades node by node while containers run on, and not twice", async () => {
    await creel("service", "create", "-q", "--name", "web", "--mode", "global", "whoami");
    const tasks = () => creel("service", "ps", "web", "--format", "{{.ID}} {{.DesiredState}}");
    const before = await tasks();
    const second = build("second");
    // Each upgrade takes seconds, so only the long run upgrades all nodes.
    const [named, upgraded] = process.env.CREEL_TEST_LONG
      ? [[], ["node1", "node2", "node3"]]
      : [["root@node3"], ["node3"]];
    publish({ [basename(second)]: second });
    const output = await creel("cluster", "upgrade", ...named);
    const inTurn = output.match(/^(\S+): uploading the package\n(?:\1: .*\n)+?\1: runs \S+$/gm);
    assert.equal(inTurn?.length, upgraded.length, output);
    for (const node of upgraded) {
      assert.equal(sh(node, "cat /usr/lib/creel/build/name"), "second");
      assert.equal(
        sh(node, "readlink /proc/$(systemctl show --property MainPID --value creeld)/exe"),
        "/usr/lib/creel/build/native/node",
      );
    }
    assert.equal(await tasks(), before);
    assert.match(await creel("cluster", "upgrade", "--package", second, ...named), /Upgraded 0 nodes/);
    await creel("service", "rm", "web");
  });

  it("turns a load balancer away from a node before its upgrade, and takes it back afterwards", async () => {
    const route = ["hosts=web.internal", "https=off", "port=8080"].flatMap((it) => [
      "-l",
      `creel.http.${it}`,
    ]);
    await creel("service", "create", "-q", "--name", "web", ...route, "whoami");
    /** Polls every node's readiness, like a load balancer, until exactly these refuse traffic. */
    const refusing = (...wanted: string[]) =>
      eventually(`only [${wanted}] refuse traffic`, async () => {
        for (const name of ["node1", "node2", "node3"]) {
          const { address } = fixture.lab.node(name);
          const { status } = await ask(address, `http://${address}/.creel/ready`);
          assert.equal(status, wanted.includes(name) ? 503 : 200, name);
        }
      });
    const installed = () => sh("node3", "cat /usr/lib/creel/build/name");
    await refusing();
    const options = ["--package", build("balanced"), "--balancer-wait", "10s"];
    const upgraded = creel("cluster", "upgrade", ...options, "root@node3");
    await refusing("node3");
    assert.notEqual(installed(), "balanced");
    assert.match(await upgraded, /waiting for the load balancer\n.*uploading the package/s);
    assert.equal(installed(), "balanced");
    await refusing();
    await creel("service", "rm", "web");
  });

  it("does not upgrade a node with a member while another member is missing", async () => {
    // the fourth has no node
    await creel(
      "service",
      "create",
      "-d",
      "--name",
      "quorum",
      "--replicas",
      "4",
      "-l",
      "creel.members=true",
      "whoami",
    );
    await until(
      "three run",
      async () => (await creel("service", "ls", "-f", "name=quorum", "--format", "{{.Replicas}}")) === "3/4",
    );
    const upgrade = ["cluster", "upgrade", "--package", build("members"), "root@node3"];
    const installed = () => sh("node3", "cat /usr/lib/creel/build/name");
    assert.match(
      await refusal(...upgrade, "--timeout", "3s"),
      /stopped before root@node3, because it has a member of quorum, and quorum-4 is missing/,
    );
    assert.notEqual(installed(), "members");
    await creel("service", "scale", "quorum=3");
    await creel(...upgrade);
    assert.equal(installed(), "members");
    await creel("service", "rm", "quorum");
  });

  it("adds a node, and retires one with its tasks and its data", async () => {
    assert.match(await creel("node", "add", "root@node4", "--package", deb), /root@node4: worker at 10\.213/);
    const on = (service: string) =>
      creel("service", "ps", service, "-f", "desired-state=running", "--format", "{{.Node}}");
    const keeper = ["--mount", "src=notes,dst=/data", "--stop-signal", "KILL", "busybox", "sleep", "10000"];
    await creel("service", "create", "-q", "--name", "db", "--constraint", "node.hostname==node4", ...keeper);
    await creel("service", "create", "-q", "--name", "spread", "--replicas", "4", "whoami");
    await creel("exec", "db", "sh", "-c", "echo kept > /data/note");
    await creel(
      "service",
      "create",
      "-q",
      "--name",
      "tied",
      "--constraint",
      "node.hostname==node4",
      "whoami",
    );
    assert.match(
      await refusal("node", "retire", "-y", "node4"),
      /tied could not run elsewhere \(.*constraint/,
    );
    await creel("service", "rm", "tied");
    await creel("service", "update", "-q", "--constraint-rm", "node.hostname==node4", "db");
    assert.match(await refusal("node", "retire", "node4"), /confirmation without a terminal: use --yes/);
    assert.equal(await on("db"), "node4");

    const output = await creel("node", "retire", "-y", "node4");
    assert.match(
      output,
      /- move the volume notes, which stops db briefly\n[\s\S]*- move \d tasks? of spread to node\d/,
    );
    assert.equal(await nodes(), THREE);
    assert.equal(await creel("exec", "db", "cat", "/data/note"), "kept");
    assert.equal(await creel("service", "ls", "-f", "name=spread", "--format", "{{.Replicas}}"), "4/4");
    assert.equal(
      await creel("-H", "ssh://root@node4", "info", "-f", "{{.Swarm.LocalNodeState}}"),
      "inactive",
    );
    await creel("service", "rm", "db", "spread");
  });

  it("runs a compose project with creel up, without further settings", async () => {
    const cwd = join(laptop.dir, "shop");
    copyStorefront(cwd);
    assert.equal((await laptop.creel.run(["load"], { input: await storefrontBase() })).code, 0);
    const inProject = (...args: string[]) => program(join(root, "bin/creel"), args, { cwd, env: laptop.env });
    const { code, stdout, stderr } = inProject("up");
    assert.equal(code, 0, stdout + stderr);
    for (const { address } of fixture.lab.nodes.slice(0, 3))
      assert.match(await (await fetch(`http://${address}:8080/cgi-bin/hit`)).text(), STOREFRONT_ANSWER);
    assert.equal(inProject("down").code, 0);
  });

  it("shows one live line for a machine on a terminal, and goes on after Ctrl-C", async () => {
    const terminal = new Terminal(80, { ...laptop.env, PATH: `${join(root, "bin")}:${laptop.env.PATH}` });
    try {
      const command = `clear; creel node add root@node4 --package ${deb}`;
      terminal.type(command);
      await until(
        "the join",
        async () => /^root@node4 {2}(joining|testing)/.test(terminal.screen()),
        600_000,
        20,
      );
      terminal.press("C-c");
      await terminal.shows(/ready>$/);
      terminal.type(command);
      await until("the second run", async () => /worker at .*\nready>$/s.test(terminal.screen()), 600_000);
      // What doctor finds depends on this machine.
      assert.match(terminal.screen(), /^root@node4 {2}worker at [\d.]+\n(Warning: .*\n)?ready>$/s);
      assert.equal(await nodes(), `${THREE}\nnode4 Ready Active`);
      terminal.type("clear; creel node retire node4");
      await terminal.shows(/Continue\? \[y\/N\]/);
      terminal.type("y");
      await terminal.shows(/node4 is retired/);
    } finally {
      terminal.close();
    }
  });

  it("retires the manager that it talks to, and makes a worker a manager in its place", async () => {
    const hostsOfContext = async () =>
      (await creel("context", "inspect", "-f", '{{index .Metadata "creel.hosts"}}', "prod"))
        .split(",")
        .sort();
    await creel("node", "add", "root@node4", "--package", deb);
    const own = await creel("info", "-f", "{{.Name}}");
    const machine = MACHINES.find((each) => each.endsWith(own))!;
    assert.match(await creel("node", "retire", "-y", own), /- promote node4 to manager/);
    const now = [...MACHINES.filter((each) => each !== machine), "root@node4"];
    assert.deepEqual(await hostsOfContext(), now.map((each) => `ssh://${each}`).sort());
    assert.match(await creel("node", "ls", "--format", "{{.ManagerStatus}}"), /^((Leader|Reachable)\n?){3}$/);
    await creel("node", "add", "--role", "manager", machine);
    await creel("node", "retire", "-y", "node4");
    assert.equal(await nodes(), THREE);
    assert.deepEqual(await hostsOfContext(), MACHINES.map((each) => `ssh://${each}`).sort());
  });

  it("names a closed port before it changes a machine", async () => {
    await withClosedPort("node5", 'iif != "lo" tcp dport 2377', async () =>
      assert.match(
        await create("root@node5", "root@node4"),
        /root@node5 cannot be reached from root@node4 at 10\.213.*: open 2377\/tcp/,
      ),
    );
  });

  it("takes a machine out again that the overlay networks do not reach", async () => {
    await withClosedPort("node4", "udp dport 4789", async () =>
      assert.match(
        await refusal("node", "add", "root@node4", "--package", deb),
        /root@node4 has not joined, because .*:4789\/udp: open this UDP port/,
      ),
    );
    assert.equal(await nodes(), THREE);
    assert.equal(
      await creel("-H", "ssh://root@node4", "info", "-f", "{{.Swarm.LocalNodeState}}"),
      "inactive",
    );
  });

  it("stops an upgrade at the first node that does not come back", async () => {
    const start = join(tree, "bin/creeld");
    const good = readFileSync(start);
    writeFileSync(start, "#!/bin/sh\nsleep 1; exit 1\n");
    const broken = build("broken");
    writeFileSync(start, good);
    const stopped = await refusal("cluster", "upgrade", "--package", broken, "--timeout", "10s");
    const [, node] =
      /the upgrade stopped at \w+@(node\d); the remaining nodes are unchanged/.exec(stopped) ??
      assert.fail(stopped);
    const names = ["node1", "node2", "node3"];
    assert.deepEqual(
      names.filter((name) => sh(name, "cat /usr/lib/creel/build/name") === "broken"),
      [node],
    );
    await creel("cluster", "upgrade", "--package", build("mended"));
    assert.equal(await nodes(), THREE);
  });

  // The second run also tests against the leftovers of the first one's removal.
  for (const kind of ["deb", "tgz"])
    it(`makes a machine a node by a release's script, from the .${kind}`, async () => {
      const file = kind === "deb" ? deb : build("script", packNpm, 1);
      const dir = publish({ [basename(deb).replace(/deb$/, kind)]: file });
      const withoutApt = kind === "tgz" ? `mv /usr/bin/apt-get /run; ${WITHOUT_TAR}` : "";
      cpSync(dir, fixture.lab.path("node5", `/srv/${kind}`), { recursive: true });
      try {
        const output = sh(
          "node5",
          `${withoutApt}
          busybox httpd -f -p 127.0.0.1:8000 -h /srv/${kind} & trap "kill $!" EXIT
          export CREEL_RELEASE_URL=http://127.0.0.1:8000
          curl -fsS --retry 9 --retry-connrefused $CREEL_RELEASE_URL/install.sh | sh -s -- --node`,
        );
        assert.match(output, /Creel is installed/);
        assert.equal(await creel("-H", "ssh://root@node5", "info", "-f", "{{.ServerVersion}}"), version);
      } finally {
        sh(
          "node5",
          `[ ! -e /run/apt-get ] || mv /run/apt-get /usr/bin
          [ -e /usr/lib/creel -o -e /opt/creel ] || exit 0
          ${kind === "deb" ? "dpkg --remove creel" : "/opt/creel/bin/creeld-setup uninstall; rm -r /opt/creel"}`,
        );
      }
    });

  it("installs and upgrades the archive from a URL, and copies an installation to another machine", async () => {
    const archive = build("archive", packNpm, 1);
    const server = createServer((_, response) => createReadStream(archive).pipe(response)).listen(
      0,
      "127.0.0.1",
    );
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/creel.tgz`;
    const lone = (...args: string[]) => creel("-c", "lone", ...args);
    try {
      await creel("cluster", "create", "lone", "admin@node5", "--package", url);
      assert.equal(await laptop.docker.ok("-c", "lone", "node", "ls", "--format", "{{.Hostname}}"), "node5");
      assert.match(
        (await run("cluster", "upgrade", "--package", deb)).stderr,
        /was installed from a \.tgz file/,
      );
      await lone("swarm", "update", "--autolock");
      // Without --package, an installed client sends its own files.
      for (const name of ["bin", "config", "key", "known", "docker"])
        cpSync(join(laptop.dir, name), fixture.lab.path("node1", join(laptop.dir, name)), {
          recursive: true,
        });
      const env = `PATH=${laptop.dir}/bin:$PATH DOCKER_CONFIG=${laptop.dir}/docker`;
      sh("node1", `${env} creel -c lone cluster upgrade`);
      assert.equal(sh("node5", "cat /opt/creel/build/name"), sh("node1", "cat /usr/lib/creel/build/name"));
      assert.equal(await lone("node", "ls", "--format", "{{.Status}}"), "Ready");
    } finally {
      server.close();
      await run("-c", "lone", "swarm", "leave", "--force");
      sh("node5", "/opt/creel/bin/creeld-setup uninstall; rm -r /opt/creel");
      await creel("context", "use", "prod");
    }
  });
});
