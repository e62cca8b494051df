import assert from "node:assert/strict";
import { request } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { findLeaks } from "../../src/inspect/host-leaks.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";

interface Health {
  Status: string;
  FailingStreak: number;
  Log: { Start: string; ExitCode: number; Output: string }[];
}
interface Inspected {
  RestartCount: number;
  State: {
    Status: string;
    Running: boolean;
    ExitCode: number;
    Pid: number;
    FinishedAt: string;
    Health?: Health;
  };
}

/** A short interval and few retries. */
const OFTEN = ["--health-interval", "100ms", "--health-retries", "2"];
const START_PERIOD = ["--health-start-period", "1h", "--health-start-interval", "100ms"];

describe("health checks, restarts and wait", () => {
  const fixture = useSharedEngine();
  let cli: Cli;
  const inspect = async (name: string) => (JSON.parse(await cli.ok("inspect", name)) as [Inspected])[0];
  const health = async (name: string) => (await inspect(name)).State.Health!;
  const becomes = (name: string, status: string) =>
    until(`${name} is ${status}`, async () => (await health(name)).Status === status);
  const run = (name: string, ...words: string[]) =>
    cli.ok("run", "-d", "--name", name, ...words, "busybox", "sleep", "1000");

  before(async () => {
    cli = docker(fixture.lab);
    await fixture.lab.rest("node1").post("/images/load", await busyboxImage());
  });
  afterEach(async () => {
    const all = (await cli.ok("ps", "-aq")).split("\n").filter(Boolean);
    if (all.length > 0) await cli.ok("rm", "-f", ...all);
  });

  it("the image's health check runs with and without a shell, unless the container disables it [main]", async () => {
    await run("plain");
    const check = "HEALTHCHECK --interval=100ms --retries=2 CMD";
    await cli.ok(
      "commit",
      "-c",
      `${check} test -e /tmp/ok || echo missing >&2 && test -e /tmp/ok`,
      "plain",
      "shell",
    );
    await cli.ok("commit", "-c", `${check} ["test", "-e", "/tmp/ok"]`, "plain", "words");
    await cli.ok("commit", "-c", "HEALTHCHECK NONE", "plain", "none");
    for (const image of ["shell", "words"]) {
      await cli.ok("run", "-d", "--name", image, image);
      await becomes(image, "unhealthy");
      await cli.ok("exec", image, "touch", "/tmp/ok");
      await becomes(image, "healthy");
      const { FailingStreak, Log } = await health(image);
      assert.equal(FailingStreak, 0);
      assert.ok(Log.length <= 5 && Log.some(({ ExitCode }) => ExitCode === 0));
    }
    assert.ok(
      (await health("shell")).Log.every(({ ExitCode, Output }) => ExitCode === 0 || Output === "missing\n"),
    );
    await cli.ok("run", "-d", "--name", "without", "--no-healthcheck", "shell");
    await cli.ok("run", "-d", "--name", "never", "none");
    for (const name of ["without", "never"]) assert.equal((await inspect(name)).State.Health, undefined);
    assert.equal(
      await cli.ok("ps", "-q", "--filter", "health=healthy", "--filter", "name=shell"),
      await cli.ok("ps", "-qf", "name=shell"),
    );
  });

  it("a health check that takes too long fails and is killed", async () => {
    await run("slow", ...OFTEN, "--health-timeout", "200ms", "--health-cmd", "echo tired; exec sleep 500");
    await becomes("slow", "unhealthy");
    assert.deepEqual([...new Set((await health("slow")).Log.map(({ ExitCode }) => ExitCode))], [-1]);
    // on a busy machine, some are killed before they print
    await until("the log has a check's output", async () =>
      (await health("slow")).Log.some(
        ({ Output }) => Output === "Health check exceeded timeout (200ms): tired\n",
      ),
    );
    await until("the timed-out checks are killed", async () => {
      const count = (await cli.ok("exec", "slow", "ps"))
        .split("\n")
        .filter((line) => line.includes("sleep 500"));
      // the check that is running
      return count.length <= 1;
    });
  });

  it("failures in the start period do not count; the first success ends the period", async () => {
    await run("starting", ...OFTEN, ...START_PERIOD, "--health-cmd", "test -e /tmp/ok");
    await until("it was checked", async () => (await health("starting")).Log.length === 5);
    assert.deepEqual(
      [(await health("starting")).Status, (await health("starting")).FailingStreak],
      ["starting", 0],
    );
    await cli.ok("exec", "starting", "touch", "/tmp/ok");
    await becomes("starting", "healthy");
    await cli.ok("exec", "starting", "rm", "/tmp/ok");
    await becomes("starting", "unhealthy");
  });

  it("containers, exit codes and health are kept when the engine restarts", async () => {
    await run("ends");
    await cli.ok("commit", "-c", "HEALTHCHECK --interval=100ms --retries=2 CMD true", "ends", "checked");
    await cli.ok("run", "-d", "--name", "passing", "checked");
    await becomes("passing", "healthy");
    await run("failing", ...OFTEN, ...START_PERIOD, "--health-cmd", "test ! -e /tmp/fail");
    await becomes("failing", "healthy");
    await cli.ok("exec", "failing", "touch", "/tmp/fail");
    await becomes("failing", "unhealthy");
    await run("always", "--restart", "always");
    await run("paused");
    await cli.ok("pause", "paused");
    await run("gone", ...OFTEN, "--health-cmd", "echo bye");
    await becomes("gone", "healthy");
    await cli.ok("kill", "gone");
    assert.equal((await health("gone")).Status, "unhealthy");
    const was = await inspect("always");
    const ends = (await inspect("ends")).State.Pid;
    await killProgram(fixture.lab, "node1", "engine", ends);
    assert.equal((await health("failing")).Status, "unhealthy");
    assert.deepEqual(
      [(await inspect("always")).State.Pid, (await inspect("paused")).State.Status],
      [was.State.Pid, "paused"],
    );
    const { State } = await inspect("ends");
    assert.deepEqual([State.Status, State.ExitCode], ["exited", 137]);
    assert.equal((await health("gone")).Log.at(-1)!.Output, "bye\n");
    const [last] = (await health("passing")).Log.slice(-1);
    await until("it is checked again", async () => (await health("passing")).Log.at(-1)!.Start > last!.Start);
    assert.equal((await health("passing")).Status, "healthy");
    await cli.ok("unpause", "paused");
  });

  it("a restart is completed if creeld is killed meanwhile, and does not remove a container with --rm", async () => {
    // it ignores the stop signal, so that the restart takes as long as its timeout
    const stubborn = [
      "busybox",
      "sh",
      "-c",
      "trap 'echo asked' TERM; echo ready; while :; do sleep 0.1; done",
    ];
    await cli.ok("run", "-d", "--rm", "--name", "again", ...stubborn);
    const { Pid } = (await inspect("again")).State;
    const printed = (word: string) => until(word, async () => (await cli.ok("logs", "again")).includes(word));
    await printed("ready");
    const restart = cli.run(["restart", "-t", "8", "again"]);
    await printed("asked");
    await killProgram(fixture.lab, "node1", "creeld");
    assert.notEqual((await restart).code, 0, "its client has lost the connection");
    await until("another process runs", async () => {
      const { State } = await inspect("again");
      return State.Running && State.Pid !== Pid;
    });
    await cli.ok("rm", "-f", "again");
  });

  it("a failed container is restarted as often as its policy allows, with doubled delays", async () => {
    const since = String(Date.now() / 1000 - 1);
    const name = "fails";
    await cli.ok("run", "-d", "--name", name, "--restart", "on-failure:3", "busybox", "sh", "-c", "exit 5");
    await until("it gives up", async () => (await inspect(name)).State.Status === "exited");
    const { RestartCount, State } = await inspect(name);
    assert.deepEqual([RestartCount, State.ExitCode], [3, 5]);
    const filters = ["--filter", `container=${name}`, "--filter", "event=start", "--filter", "event=die"];
    const span = ["--since", since, "--until", String(Date.now() / 1000 + 1)];
    const lines = await cli.ok("events", ...filters, ...span, "--format", "{{.Action}} {{.TimeNano}}");
    const times = lines.split("\n").map((line) => Number(BigInt(line.split(" ")[1]!) / 1_000_000n));
    assert.equal(times.length, 8, lines);
    // the delay from each exit to the next start
    const waits = [2, 4, 6].map((start) => times[start]! - times[start - 1]!);
    for (const [i, least] of [100, 200, 400].entries()) assert.ok(waits[i]! >= least - 5, waits.join());
  });

  it("stop ends the restarts, and start resets their delay [long]", async () => {
    const loop = ["--restart", "always", "busybox", "sh", "-c", "exit 3"];
    await cli.ok("run", "-d", "--name", "loop", ...loop);
    const waits = (count: number) =>
      until(`restart ${count} is waited for`, async () => {
        const now = await inspect("loop");
        return now.RestartCount >= count && now.State.Status === "restarting" && now;
      });
    // by then the restart delay is several seconds, which the next commands need on a busy machine
    const before = await waits(7);
    assert.deepEqual([before.State.ExitCode, before.State.Running], [3, true]);
    const restarting = /Container \w+ is restarting, wait until the container is running/;
    const asked = ["exec loop true", "pause loop", "top loop"].map((words) => cli.fails(...words.split(" ")));
    for (const { stderr } of await Promise.all(asked)) assert.match(stderr, restarting);
    assert.match(
      (await cli.fails("rm", "loop")).stderr,
      /container is restarting: stop the container before/,
    );
    await cli.ok("stop", "loop");
    const { RestartCount, State } = await inspect("loop");
    assert.deepEqual([State.Status, State.ExitCode], ["exited", 3]);
    if (RestartCount === before.RestartCount) assert.equal(State.FinishedAt, before.State.FinishedAt);
    await cli.ok("start", "loop");
    // Without the reset, these six restarts would take over four minutes.
    await until("it starts over", async () => (await inspect("loop")).RestartCount >= 6);
    await cli.ok("update", "--restart", "no", "loop");
    await until("it is left alone", async () => (await inspect("loop")).State.Status === "exited");
    await cli.ok("update", "--restart", "always", "loop");
    await cli.ok("start", "loop");
    await waits(6);
    await cli.ok("kill", "-s", "HUP", "loop");
    assert.equal((await inspect("loop")).State.Status, "exited", "any signal ends the waiting");
    await cli.ok("rm", "loop");
  });

  it("a killed container stays stopped, even if it was about to be restarted [long]", async () => {
    const rest = fixture.lab.rest("node1");
    const body = { Image: "busybox", Cmd: ["true"], HostConfig: { RestartPolicy: { Name: "always" } } };
    const killed = await Promise.all(
      Array.from({ length: 24 }, async (_, i) => {
        const { Id } = await rest.post<{ Id: string }>("/containers/create", body);
        await rest.post(`/containers/${Id}/start`);
        await delay(60 + 5 * i);
        await rest.post(`/containers/${Id}/kill`);
        return Id;
      }),
    );
    const first = await Promise.all(killed.map(inspect));
    for (const { State } of first) assert.equal(State.Status, "exited");
    // The pauses before four restarts of this container add up to more than any of the others would wait.
    await cli.ok("run", "-d", "--name", "looping", "--restart", "always", "busybox", "true");
    await until("four restarts", async () => (await inspect("looping")).RestartCount > 4);
    assert.deepEqual(
      (await Promise.all(killed.map(inspect))).map(({ State }) => State),
      first.map(({ State }) => State),
    );
    await cli.ok("rm", ...killed);
    await cli.ok("rm", "-f", "looping");
  });

  it("a container whose shim is killed while the engine is down has ended with 255", async () => {
    await run("lost", "-p", "8099:80", "-v", "data:/data");
    await run("again", "--restart", "always");
    const pids = await Promise.all(["lost", "again"].map(async (name) => (await inspect(name)).State.Pid));
    const shims = pids.map((pid) => {
      const { stdout } = fixture.lab.exec("node1", ["grep", "PPid", `/proc/${pid}/status`]);
      return Number(stdout.split("\t")[1]);
    });
    await killProgram(fixture.lab, "node1", "engine", ...shims);
    const { State } = await inspect("lost");
    assert.deepEqual([State.Status, State.ExitCode], ["exited", 255]);
    assert.match(await cli.ok("ps", "-a", "-f", "name=lost", "--format", "{{.Status}}"), /^Exited \(255\)/);
    await until("it runs again", async () => (await inspect("again")).State.Status === "running");
    assert.equal((await inspect("again")).RestartCount, 0, "it was started with the engine");
    for (const pid of pids)
      assert.notEqual(fixture.lab.exec("node1", ["test", "-e", `/proc/${pid}`]).code, 0, "it has ended");
    await until("nothing is left", async () => (await findLeaks(fixture.lab, "node1")).length === 0);
    await cli.ok("start", "lost");
    await cli.ok("rm", "-f", "lost", "again");
  });

  describe("docker wait", () => {
    /** Resolves once the wait has begun, with its HTTP status and a promise of its body. */
    const begin = (name: string, condition: string) =>
      new Promise<{ status: number; answer: Promise<Record<string, unknown>> }>((resolve, reject) => {
        const path = `/containers/${name}/wait?condition=${condition}`;
        const socketPath = fixture.lab.socket("node1");
        const asking = request({ socketPath, path, method: "POST", agent: false }, (response) =>
          resolve({
            status: response.statusCode!,
            answer: json(response) as Promise<Record<string, unknown>>,
          }),
        );
        asking.on("error", reject).end();
      });
    /** Whether the response has arrived. */
    const has = (answer: Promise<unknown>) =>
      Promise.race([answer.then(() => true), cli.ok("version").then(() => false)]);
    const create = (name: string, ...words: string[]) =>
      cli.ok("create", "--name", name, ...words, "busybox", "sh", "-c", "exit 7");

    it("returns when the container is not running, which may be at once", async () => {
      await create("idle");
      assert.deepEqual(await (await begin("idle", "not-running")).answer, { StatusCode: 0 });
      await run("busy");
      const { status, answer } = await begin("busy", "");
      assert.deepEqual([status, await has(answer)], [200, false]);
      await cli.ok("kill", "busy");
      assert.deepEqual(await answer, { StatusCode: 137 });
      assert.deepEqual(await (await begin("busy", "not-running")).answer, { StatusCode: 137 });
    });

    it("returns at the next exit, even if the container has not started yet", async () => {
      await create("idle");
      for (const _ of ["created", "exited"]) {
        const { answer } = await begin("idle", "next-exit");
        assert.equal(await has(answer), false);
        await cli.ok("start", "idle");
        assert.deepEqual(await answer, { StatusCode: 7 });
      }
      const { answer } = await begin("idle", "next-exit");
      await cli.ok("rm", "idle");
      assert.equal(typeof (await answer).StatusCode, "number", "nobody waits for what is gone");
    });

    it("returns when the container is removed", async () => {
      await create("itself", "--rm");
      const itself = await begin("itself", "removed");
      await cli.ok("start", "itself");
      assert.deepEqual(await itself.answer, { StatusCode: 7 });
      assert.match((await cli.fails("inspect", "itself")).stderr, /No such object: itself/);
      await create("kept");
      const kept = await begin("kept", "removed");
      const next = await begin("kept", "next-exit");
      await cli.ok("start", "kept");
      assert.deepEqual([await next.answer, await has(kept.answer)], [{ StatusCode: 7 }, false]);
      await cli.ok("rm", "kept");
      assert.deepEqual(await kept.answer, { StatusCode: 7 });
    });

    it("fails without such a container or condition", async () => {
      await create("removed");
      await cli.ok("rm", "removed");
      for (const condition of ["not-running", "next-exit", "removed"]) {
        const { status, answer } = await begin("removed", condition);
        assert.deepEqual([status, await answer], [404, { message: "No such container: removed" }]);
      }
      await create("idle");
      const { status, answer } = await begin("idle", "never");
      assert.equal(status, 400);
      assert.match(String((await answer).message), /^invalid condition: "never"/);
    });
  });
});
