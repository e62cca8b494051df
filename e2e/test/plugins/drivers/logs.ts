import assert from "node:assert/strict";
import type { Lab } from "../../../../tools/src/lab/lab.ts";
import { type Cli, creel } from "../../../src/clients/cli.ts";
import { killProgram } from "../../../src/faults/faults.ts";
import { callsIn, LegacyPlugin, packTestPlugin } from "../../../src/servers/plugins.ts";
import { until } from "../../../src/wait.ts";

/** Log plugins. */
export function logCases(node: () => { lab: Lab; cli: Cli }): void {
  it("a managed plugin gets both streams, and may refuse options", async () => {
    const { lab, cli } = node();
    await cli.ok("plugin", "create", "lines", packTestPlugin(lab, "log", "logdriver"));
    await cli.ok("plugin", "enable", "lines");
    const calls = async (word: string) => callsIn(await creel(lab).ok("plugin", "logs", "lines"), word);
    await cli.ok(
      "run",
      "--name",
      "talker",
      "--log-driver",
      "lines",
      "--log-opt",
      "any=thing",
      "busybox",
      "sh",
      "-c",
      "echo out; echo err >&2",
    );
    await until(
      "the stream has ended",
      async () => (await calls("stop")).length === 1 && (await calls("entry")).length === 2,
    );
    assert.deepEqual((await calls("entry")).sort(), ["/talker stderr err", "/talker stdout out"]);
    assert.equal(await cli.ok("logs", "talker"), "out");
    assert.match(await cli.ok("info", "-f", "{{.Plugins.Log}}"), /lines:latest/);
    const { stderr } = await cli.fails(
      "run",
      "--log-driver",
      "lines",
      "--log-opt",
      "refuse=no-url",
      "busybox",
      "true",
    );
    assert.match(
      stderr,
      /failed to initialize logging driver: plugin lines:latest: LogDriver.StartLogging: no-url/,
    );
    await cli.ok("plugin", "disable", "lines");
    assert.match(
      (await cli.fails("create", "--log-driver", "lines", "busybox")).stderr,
      /found but disabled/,
    );
    await cli.ok("plugin", "rm", "lines");
  });

  it("a plugin that hangs or is away holds up nothing, and gets the lines later", async () => {
    const { lab, cli } = node();
    const plugin = await LegacyPlugin.start(lab, "node1", "log", "slow");
    const lines = (name: string) => plugin.calls(`entry /${name} stdout`);
    // far more than a pipe buffer holds
    const expected = Array.from({ length: 20_000 }, (_, i) => String(i + 1));
    await cli.ok(
      "run",
      "-d",
      "--name",
      "early",
      "--log-driver",
      "slow",
      "busybox",
      "sh",
      "-c",
      "echo first; until test -e /go; do sleep 0.1; done; seq 20000; touch /done; exec sleep 1000",
    );
    await until("the first line", async () => lines("early").length === 1);
    plugin.signal("STOP");
    await cli.ok("exec", "early", "touch", "/go");
    await until(
      "it has written all",
      async () => (await cli.run(["exec", "early", "test", "-e", "/done"])).code === 0,
    );
    await cli.ok("stop", "-t", "0", "early");
    assert.equal(await cli.ok("logs", "--tail", "1", "early"), "20000");
    assert.equal(
      await cli.ok("run", "--name", "late", "--log-driver", "slow", "busybox", "echo", "meanwhile"),
      "meanwhile",
    );

    plugin.signal("KILL");
    await killProgram(lab, "node1", "engine");
    await plugin.start();
    await until("the rest", async () => lines("early").length > expected.length && lines("late").length > 0);
    assert.deepEqual([lines("early"), lines("late")], [["first", ...expected], ["meanwhile"]]);
    plugin.remove();
  });
}
