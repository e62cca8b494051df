import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import {
  chmodSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { packClient } from "../../tools/src/package/client.ts";
import { root } from "../../tools/src/root.ts";
import { program } from "../src/clients/cli.ts";
import { oldestNode } from "../src/clients/clients.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { SshHosts } from "../src/lab/ssh-hosts.ts";
import { until } from "../src/wait.ts";

describe("ssh:// as the daemon's address", () => {
  const fixture = useLab({ nodes: 2, managers: 2 });
  let hosts: SshHosts;
  const NODE1 = ["-H", "ssh://root@node1"];
  const refusal = async (address: string) => {
    const { code, stderr } = await hosts.creel.fails("-H", address, "ps");
    assert.equal(code, 1);
    assert.equal(stderr.trimEnd().split("\n").length, 1, stderr);
    return stderr;
  };
  /** Starts creel in a process group of its own, as a terminal does. */
  const start = (...args: string[]) => {
    const child = spawn(join(root, "bin/creel"), args, {
      env: { ...process.env, ...hosts.env },
      detached: true,
    });
    const seen = { text: "" };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (seen.text += chunk));
    return { child, seen, closed: once(child, "close") };
  };

  before(async () => {
    const { lab } = fixture;
    hosts = new SshHosts(lab);
    for (const node of ["node1", "node2"])
      hosts.sh(
        node,
        `mkdir /run/creel; ln -s ${lab.socket(node)} /run/creel/creel.sock
        # Other users may not be able to read the checkout where it is.
        mkdir /run/checkout; mount --bind ${root} /run/checkout
        ln -s /run/checkout/bin/creel /usr/bin/creel; ln -s creel /usr/bin/docker`,
      );
    await loadEverywhere(lab, [await busyboxImage()]);
  });

  it("carries a container's input, output and exit status in one connection", async () => {
    const input = randomBytes(20 << 20);
    hosts.calls();
    const script = "sha256sum; seq 200000 >&2; exit 7";
    const { code, stdout, stderr } = await hosts.creel.run(
      [...NODE1, "run", "--rm", "-i", "busybox", "sh", "-c", script],
      { input },
    );
    assert.equal(stdout, `${createHash("sha256").update(input).digest("hex")}  -\n`, stderr.slice(-500));
    assert.ok(stderr.startsWith("1\n2\n") && stderr.endsWith("\n200000\n"));
    assert.equal(code, 7);
    assert.equal(hosts.calls().length, 1);
  });

  it("builds, enters and reads logs through a jump host, whatever login scripts print [long]", async () => {
    hosts.configure(
      `Host far\n  HostName ${fixture.lab.node("node1").address}\n  User root\n  ProxyJump root@node2`,
    );
    hosts.sh("node1", "echo 'echo Welcome' > /run/home/.bashrc");
    const far = (...args: string[]) => hosts.creel.ok("-H", "ssh://far", ...args);
    try {
      const context = join(hosts.dir, "app");
      mkdirSync(context);
      writeFileSync(
        join(context, "Dockerfile"),
        "FROM busybox\nCOPY word /\nRUN --mount=type=secret,id=word busybox cmp /word /run/secrets/word\nCMD cat /word; exec sleep 1000\n",
      );
      writeFileSync(join(context, "word"), "built\n");
      await far("build", "-t", "app", "--secret", `id=word,src=${context}/word`, context);
      await far("run", "-d", "--name", "app", "app");
      assert.equal(await far("exec", "app", "cat", "/word"), "built");
      await until("the log line", async () => (await far("logs", "app")) === "built");
      assert.match((await hosts.creel.fails("-H", "ssh://far", "logs", "none")).stderr, /No such container/);
    } finally {
      hosts.sh("node1", "rm /run/home/.bashrc");
    }
  });

  it("builds the same image from the changes of a large context as from all of it", async () => {
    const context = join(hosts.dir, "large");
    const at = (name: string): string => join(context, name);
    const write = (name: string, content: string | Buffer): void => {
      writeFileSync(at(name), content);
      utimesSync(at(name), 1_000, 1_000);
    };
    mkdirSync(at("a/empty"), { recursive: true });
    for (const name of ["a/Dockerfile", "../Outside"]) write(name, "FROM busybox\nCOPY . /app\n");
    for (const name of ["a/file", "a-b", "gone", "secret", "😀", "！"]) write(name, "old");
    write(".dockerignore", "secret\na/Dockerfile\n");
    write("large", randomBytes(3 << 20));
    write("nothing", "");
    chmodSync(at("a-b"), 0o4755);
    linkSync(at("a/file"), at("hard"));
    symlinkSync("a/file", at("soft"));
    const compare = async (dockerfile: string): Promise<string> => {
      const args = ["build", "-q", "-f", at(dockerfile), context];
      const { stdout, stderr } = await hosts.creel.run(["--debug", ...NODE1, ...args]);
      assert.match(stderr, /remote=client-session/);
      // the build cache has the step only if the files are the same
      const whole = await hosts.creel.ok("-H", `unix://${fixture.lab.socket("node1")}`, ...args);
      assert.equal(stdout.trim(), whole, stderr);
      return whole;
    };
    const first = await compare("a/Dockerfile");
    write("a/file", "new");
    rmSync(at("gone"));
    assert.notEqual(await compare("a/Dockerfile"), first);
    await compare("../Outside");
  });

  it("forwards a port to a task on another node", async () => {
    const placed = ["--constraint", "node.hostname==node2", "--stop-signal", "SIGKILL"];
    const serve = "echo far > /tmp/index.html; exec busybox httpd -f -h /tmp";
    await hosts.creel.ok(
      ...NODE1,
      "service",
      "create",
      "-q",
      "--name",
      "far",
      ...placed,
      "busybox",
      "sh",
      "-c",
      serve,
    );
    const { child, seen, closed } = start(...NODE1, "port-forward", "far", "0:80");
    try {
      const address = await until("it listens", async () => /127\.0\.0\.1:\d+/.exec(seen.text)?.[0]);
      for (const _ of [1, 2]) assert.equal(await (await fetch(`http://${address}/`)).text(), "far\n");
    } finally {
      child.kill();
      await closed;
    }
    await hosts.creel.ok(...NODE1, "service", "rm", "far");
  });

  it("passes Ctrl-C on to the container [long]", async () => {
    const script = "trap 'exit 9' INT; echo ready; while :; do sleep 0.1; done";
    const { child, seen, closed } = start(...NODE1, "run", "--rm", "busybox", "sh", "-c", script);
    await until("the container", async () => seen.text.includes("ready"));
    process.kill(-child.pid!, "SIGINT");
    assert.deepEqual(await closed, [9, null], seen.text);
  });

  it("reports a lost connection, and not success [long]", async () => {
    const { seen, closed } = start(...NODE1, "run", "--rm", "busybox", "sh", "-c", "echo ready; sleep 1000");
    await until("the container", async () => seen.text.includes("ready"));
    hosts.dropSessions("node1");
    assert.deepEqual(await closed, [1, null]);
    assert.match(seen.text, /the SSH connection to root@node1 was lost/);
  });

  it("serves docker on a node without Docker", async () => {
    assert.equal(await hosts.docker.ok(...NODE1, "node", "ls", "--format", "{{.Hostname}}"), "node1\nnode2");
    const { stdout, stderr } = await hosts.docker.run(
      [...NODE1, "run", "--rm", "-i", "busybox", "busybox", "wc", "-c"],
      {
        input: "four",
      },
    );
    assert.equal(stdout, "4\n", stderr);
  });

  it("serves a key that may only run dial-stdio, and names the user in the audit log [long]", async () => {
    const key = readFileSync(join(hosts.dir, "other-key.pub"), "utf8").trim();
    hosts.sh("node1", `echo 'restrict,command="creel system dial-stdio" ${key}' >> /etc/ssh/lab-keys`);
    const { address } = fixture.lab.node("node1");
    hosts.configure(`Host forced\n  HostName ${address}\n  User root\n  IdentityFile ${hosts.dir}/other-key`);
    await hosts.creel.ok("-H", "ssh://forced/not/this.sock", "volume", "create", "by-key");
    assert.match(await hosts.docker.ok("-H", "ssh://forced", "volume", "ls"), /by-key/);
    assert.match(await hosts.creel.ok(...NODE1, "audit"), /root.*ssh.*by-key/i);
  });

  it("tells SSH, permissions and a stopped creeld apart [long]", async () => {
    assert.match(await refusal("ssh://root@node1:2222"), /root@node1:2222 is not responding on its SSH port/);
    assert.match(await refusal("ssh://nobody-here@node1"), /nobody-here@node1 rejected the SSH login/);
    assert.match(
      await refusal("ssh://guest@node1"),
      /cannot access creeld's socket: run sudo usermod -aG creel guest/,
    );
    assert.match(
      await refusal("ssh://root@node1/run/none.sock"),
      /root@node1 over SSH, but creeld is not running/,
    );
    try {
      hosts.trust("other-key");
      assert.match(await refusal("ssh://root@node1"), /host key of root@node1 has changed: .* ssh-keygen /);
      hosts.trust(undefined);
      assert.match(await refusal("ssh://root@node1"), /host key of root@node1 is unknown/);
    } finally {
      hosts.trust("host-key");
    }
    hosts.sh("node2", "mv /usr/bin/creel /usr/bin/creel.away");
    try {
      assert.match(await refusal("ssh://root@node2"), /Creel is not installed on root@node2/);
    } finally {
      hosts.sh("node2", "mv /usr/bin/creel.away /usr/bin/creel");
    }
  });

  it("takes the manager of a context that answers, and remembers it for docker [long]", async () => {
    const dead = "host=ssh://root@node1:2222,host=ssh://root@node1/run/none.sock,host=unix:///run/none.sock";
    await hosts.creel.ok("context", "create", "several", "--docker", `${dead},host=ssh://root@node2`);
    const name = ["-c", "several", "info", "--format", "{{.Name}}"];
    const { stdout, stderr } = await hosts.creel.run(name);
    assert.equal(stdout, "node2\n", stderr);
    assert.match(stderr, /^Using ssh:\/\/root@node2, because root@node1:2222 is not responding/);
    assert.equal((await hosts.creel.run(name)).stderr, "");
    assert.equal(await hosts.docker.ok(...name), "node2");
    await hosts.creel.ok("context", "update", "several", "--docker", dead);
    assert.match(
      (await hosts.creel.fails(...name)).stderr,
      /no manager of the context "several" is responding:(\n {2}.*){3}\n$/,
    );
  });

  it("examines the node with doctor, also if its creeld is stopped [long]", async () => {
    const dataRoot = async (address: string) => {
      const { findings } = JSON.parse((await hosts.creel.run(["-H", address, "doctor", "--json"])).stdout);
      const named = (name: string) => findings.findLast((each: { name: string }) => each.name === name);
      return { disk: named("file system")?.found, port: named("2377/tcp")?.found, creeld: named("creeld") };
    };
    const running = await dataRoot("ssh://root@node2");
    assert.ok(running.disk.endsWith(join(fixture.lab.dir, "node2/data")), running.disk);
    assert.equal(running.port, "in use by Creel");
    const stopped = await dataRoot("ssh://root@node2/run/none.sock");
    assert.match(stopped.port, /^in use by /);
    assert.match(stopped.creeld.found, /creeld is not running/);
    assert.deepEqual([running.creeld.status, stopped.creeld.status], ["ok", "missing"]);
    const { code, stdout } = await hosts.creel.run(["-H", "ssh://root@node2:2222", "doctor"]);
    assert.deepEqual([code, /not checked/.test(stdout), /kernel/.test(stdout)], [1, true, false], stdout);
  });

  it("works from the client's own package, on the oldest Node [long]", async () => {
    const archive = packClient(hosts.dir);
    assert.ok(statSync(archive).size < 2 << 20);
    const prefix = join(hosts.dir, "prefix");
    const install = [
      "install",
      "--global",
      "--offline",
      "--prefix",
      prefix,
      "--cache",
      join(hosts.dir, "cache"),
    ];
    assert.equal(program("npm", [...install, archive]).code, 0);
    const files = readdirSync(join(prefix, "lib/node_modules/creel-client"), { recursive: true });
    assert.deepEqual(files.sort(), [
      "LICENSE",
      "THIRD-PARTY-NOTICES.txt",
      "build",
      "build/creel",
      "build/creel/main.cjs",
      "build/creel/program.cjs",
      "package.json",
    ]);
    const cwd = join(hosts.dir, "project");
    mkdirSync(cwd);
    writeFileSync(
      join(cwd, "Dockerfile"),
      "FROM busybox\nCOPY data /\nCMD sha256sum /data; exec sleep 1000\n",
    );
    const data = randomBytes(8 << 20);
    writeFileSync(join(cwd, "data"), data);
    writeFileSync(
      join(cwd, "compose.yaml"),
      "services:\n  hello:\n    image: hello\n    stop_signal: KILL\n",
    );
    const env = { ...hosts.env, PATH: `${oldestNode()}:${hosts.env.PATH}`, CREEL_HOST: "ssh://root@node1" };
    const client = (...args: string[]) => {
      const { stdout, stderr } = program(join(prefix, "bin/creel"), args, { env, cwd });
      return stdout + stderr;
    };
    assert.match(client("version"), /Node version: +20\.19\.0[\s\S]*Server:/);
    client("build", "-t", "hello", ".");
    const deployed = client("up");
    await until(`the log line after ${deployed}`, async () =>
      client("service", "logs", "project_hello").includes(createHash("sha256").update(data).digest("hex")),
    );
    assert.match(client("doctor", "--cluster"), /node2 +at 10\.213/);
    assert.match(client("cluster", "up"), /only the client is installed/);
    client("down");
  });

  it("exchanges contexts with docker as files [long]", async () => {
    const file = (name: string) => join(hosts.dir, name);
    const subject = ["-subj", "/CN=me", "-keyout", file("key.pem"), "-out", file("cert.pem")];
    program("openssl", ["req", "-x509", "-newkey", "ed25519", "-nodes", ...subject]);
    const tls = `ca=${file("cert.pem")},cert=${file("cert.pem")},key=${file("key.pem")}`;
    const addresses = "host=tcp://127.0.0.1:1,host=tcp://127.0.0.1:2";
    await hosts.creel.ok("context", "create", "first", "--docker", `${addresses},${tls}`);
    await hosts.creel.ok("context", "export", "first", file("1.context"));
    await hosts.docker.ok("context", "import", "second", file("1.context"));
    await hosts.docker.ok("context", "export", "second", file("2.context"));
    program(
      "sh",
      ["-c", "mkdir zip; tar xf 1.context -C zip; cd zip; python3 -m zipfile -c ../3.context *"],
      { cwd: hosts.dir },
    );
    for (const name of ["2.context", "3.context"]) {
      await hosts.creel.ok("context", "import", name, file(name));
      const [found] = JSON.parse(await hosts.creel.ok("context", "inspect", name));
      assert.equal(found.Metadata["creel.hosts"], "tcp://127.0.0.1:1,tcp://127.0.0.1:2");
      assert.deepEqual(
        readFileSync(join(found.Storage.TLSPath, "docker/key.pem")),
        readFileSync(file("key.pem")),
      );
    }
    writeFileSync(file("cut.context"), readFileSync(file("2.context")).subarray(0, 600));
    for (const name of ["cut.context", "key.pem"])
      assert.match(
        (await hosts.creel.fails("context", "import", "bad", file(name))).stderr,
        /is not a context file/,
      );
    assert.match(
      (await hosts.creel.fails("context", "import", "first", file("2.context"))).stderr,
      /already exists/,
    );
  });
});
