import assert from "node:assert/strict";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { debianArchive } from "../../src/images/debian.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";

const PROMPT = /root@[0-9a-f]{12}:\/# *$/;

/**
 * The first thing that people try. There is no internet here: the node's mirror of Docker Hub is a registry of this test,
 * and what it has under the name `library/ubuntu` is a Debian made by mmdebstrap.
 */
describe("docker run -i -t ubuntu /bin/bash on an empty node", () => {
  const fixture = useLab({
    nodes: 2,
    join: false,
    flags: ["--registry-mirror", "http://127.0.0.1:5000"],
  });
  let cli: Cli;
  let terminal: Terminal;
  let outside: TestRegistry;

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    const archive = debianArchive();
    const mirror = await TestRegistry.start(lab, { node: "node1", port: 5000 });
    mirror.put(`tarball:${archive}`, "library/ubuntu:latest");
    outside = await TestRegistry.start(lab, { node: "node2", port: 5000 });
    cli = docker(lab);
    terminal = new Terminal(120, { PATH: process.env.PATH!, DOCKER_CLI_HINTS: "false", TERM: "screen" });
  });
  after(() => terminal?.close());

  const type = (words: string) => terminal.type(`docker -H unix://${fixture.lab.socket("node1")} ${words}`);
  const state = () => cli.ok("ps", "-a", "--format", "{{.Names}} {{.State}} {{.Status}}");

  async function runAndPullImage(): Promise<void> {
    assert.equal(await cli.ok("images", "-q"), "");
    type("run --name first -i -t ubuntu /bin/bash");
    const screen = await terminal.shows(PROMPT);
    assert.match(screen, /Unable to find image 'ubuntu:latest' locally/);
    assert.match(screen, /latest: Pulling from library\/ubuntu/);
    assert.match(screen, /: Pull complete/);
    assert.match(screen, /Status: Downloaded newer image for ubuntu:latest/);
    assert.equal(await cli.ok("images", "--format", "{{.Repository}}:{{.Tag}}"), "ubuntu:latest");
  }

  async function checkBashOnTerminal(): Promise<void> {
    assert.match(await state(), /^first running Up /);
    assert.equal(
      await cli.ok("inspect", "-f", "{{.Config.Image}} {{.Path}} {{.Config.Tty}}", "first"),
      "ubuntu /bin/bash true",
    );
    terminal.clear();
    terminal.type("tty; stty size; tr '\\0' ' ' < /proc/1/cmdline; echo; . /etc/os-release; echo $ID");
    await terminal.shows(/^\/dev\/pts\/0\n\d+ 120\n\/bin\/bash *\ndebian$/m);
  }

  async function checkWritableLayer(): Promise<void> {
    terminal.clear();
    terminal.type("echo mine > /root/written; rm /etc/issue; echo $?");
    await terminal.shows(/^0$/m);
    const changes = (await cli.ok("diff", "first")).split("\n");
    for (const change of ["A /root/written", "D /etc/issue"])
      assert.ok(changes.includes(change), changes.join(", "));
    // Another container of the image sees none of it.
    const other = ["run", "--rm", "ubuntu", "/bin/bash", "-c", "ls /etc/issue; ls /root/written"];
    assert.equal((await cli.run(other)).stdout, "/etc/issue\n");
  }

  async function checkNetwork(): Promise<void> {
    const address = await cli.ok("inspect", "-f", "{{.NetworkSettings.Networks.bridge.IPAddress}}", "first");
    const [host, port] = outside.address.split(":");
    terminal.clear();
    terminal.type(`hostname -I; exec 3<>/dev/tcp/${host}/${port} && echo out; exec 3>&-`);
    await terminal.shows(new RegExp(`^${address.replaceAll(".", "\\.")} *\nout$`, "m"));
  }

  async function exitAndKeepContainer(): Promise<void> {
    terminal.clear();
    terminal.type("exit 3");
    await terminal.shows(/ready> *$/);
    assert.match(await state(), /^first exited Exited \(3\)/);
  }

  async function restartAndRemove(): Promise<void> {
    type("start -a -i first");
    await terminal.shows(PROMPT);
    terminal.type("cat /root/written; exit");
    await terminal.shows(/^mine\n[\s\S]*ready> *$/m);
    assert.match(await state(), /^first exited Exited \(0\)/);
    await cli.ok("rm", "first");
    assert.equal(await state(), "");
    assert.equal(await cli.ok("images", "--format", "{{.Repository}}"), "ubuntu");
  }

  it("pulls the image, and runs a shell in a container that is kept until it is removed", async () => {
    await runAndPullImage();
    await checkBashOnTerminal();
    await checkWritableLayer();
    await checkNetwork();
    await exitAndKeepContainer();
    await restartAndRemove();
  });
});
