import assert from "node:assert/strict";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { shutDown } from "../../acceptance/machines.ts";
import { docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { removeAll } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually, until } from "../../src/wait.ts";

/** Slow to start and to answer. Like php-fpm, it abandons its requests at the stop signal, and exits with 0. */
const SERVER = `trap 'exit 0' TERM; sleep 1; nc -ll -p 9000 -e sh -c 'read line; sleep 2; echo $VERSION' & wait`;
/** Its requests overlap, so one is always in flight. */
const CLIENT = `trap exit TERM; while sleep 0.5; do echo "got $(echo | nc server 9000 2>&1)" & done`;

describe("a service with one task", () => {
  const fixture = useLab({ nodes: 1 });
  const cli = () => docker(fixture.lab);
  const create = (name: string, script: string, ...options: string[]) =>
    cli().ok("service", "create", "-d", `--name=${name}`, ...options, "busybox", "sh", "-c", script);
  const hasStates = (name: string, ...expected: string[]) =>
    eventually(`the tasks of ${name}`, async () => {
      const states = await cli().ok("service", "ps", "--format={{.CurrentState}}", name);
      assert.deepEqual(states.match(/^\w+/gm)?.sort(), expected, name);
    });
  function ask(): Promise<string> {
    const socket = connect(9000, fixture.lab.node("node1").address);
    socket.write("\n");
    return text(socket).then((answer) => answer.trim(), String);
  }
  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
  });
  afterEach(() => removeAll(fixture.lab, "service"));

  it("loses no connection in a stop-first update, and refuses them without replicas", async () => {
    await cli().ok("network", "create", "-d", "overlay", "app");
    await create("server", SERVER, "--network=app", "-p9000:9000", "-eVERSION=v1", "--stop-grace-period=1m");
    await until("the first version", async () => (await ask()) === "v1");
    await create("client", CLIENT, "--network=app");
    const inside = async () => (await cli().ok("service", "logs", "--raw", "client")).split("\n");
    await until("the client's first answer", async () => (await inside()).includes("got v1"));
    const outside = [ask()];
    const timer = setInterval(() => outside.push(ask()), 500);
    try {
      await cli().ok("service", "update", "-d", "--env-add=VERSION=v2", "server");
      await until("the second version", async () => (await inside()).includes("got v2"));
    } finally {
      clearInterval(timer);
    }
    assert.deepEqual(new Set(await Promise.all(outside)), new Set(["v1", "v2"]));
    assert.deepEqual(new Set(await inside()), new Set(["got v1", "got v2"]));
    await cli().ok("service", "scale", "-d", "server=0");
    await until("a refusal", async () => (await ask()).includes("ECONNREFUSED"));
  });

  it("comes back after a shutdown and a power cut, as does a job unless it had finished", async () => {
    const { lab } = fixture;
    const policy = ["--restart-condition=on-failure", "--restart-max-attempts=1"];
    await create("server", SERVER, ...policy);
    await create("cut-off", SERVER, "--mode=replicated-job", ...policy);
    await create("finished", "true", "--mode=replicated-job");
    // its second task is prepared, and waits
    await cli().run(["secret", "create", "key", "-"], { input: "value" });
    await create("waiting", "cat /run/secrets/key", "--secret=key", "--restart-delay=1h");
    await hasStates("waiting", "Complete", "Ready");
    const states = ["Running"];
    async function check(): Promise<void> {
      for (const name of ["server", "cut-off"]) await hasStates(name, ...states);
      await hasStates("finished", "Complete");
    }
    await check();
    for (const powerOff of [() => shutDown(lab, "node1"), () => lab.kill("node1")]) {
      await powerOff();
      await lab.restart("node1");
      takeOffline(lab);
      states.push("Shutdown");
      await check();
    }
    await hasStates("waiting", "Complete", "Ready");
    const prepared = await until(
      "the prepared container",
      async () =>
        (await cli().ok("ps", "-aq", "--filter=name=waiting", "--filter=status=created")) || undefined,
    );
    assert.equal(await cli().ok("start", "--attach", prepared), "value");
  });
});
