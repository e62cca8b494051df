import assert from "node:assert/strict";
import type { Lab } from "../../../../tools/src/lab/lab.ts";
import type { Cli } from "../../../src/clients/cli.ts";
import { killProgram } from "../../../src/faults/faults.ts";
import { LegacyPlugin } from "../../../src/servers/plugins.ts";
import { until } from "../../../src/wait.ts";

/** Network and IPAM plugins. */
export function networkCases(node: () => { lab: Lab; cli: Cli }): void {
  const sleeper = (name: string, ...options: string[]) =>
    node().cli.ok("run", "-d", "--name", name, ...options, "busybox", "sleep", "1000");
  const addressOf = (name: string, network: string) =>
    node().cli.ok(
      "inspect",
      "-f",
      `{{with .NetworkSettings.Networks.${network}}}{{.IPAddress}}/{{.IPPrefixLen}} {{.Gateway}}{{end}}`,
      name,
    );

  it("a plugin connects containers, which find each other by name", async () => {
    const { lab, cli } = node();
    const plugin = await LegacyPlugin.start(lab, "node1", "network", "wires", "SCOPE=local");
    await cli.ok("network", "create", "-d", "wires", "--subnet", "10.66.0.0/24", "wired");
    await cli.ok("run", "-d", "--name", "server", "--network", "wired", "-p", "8081:8080", "whoami");
    await sleeper("client");
    await cli.ok("network", "connect", "--ip", "10.66.0.9", "wired", "client");
    assert.equal(await addressOf("server", "wired"), "10.66.0.2/24 10.66.0.1");
    await until("the server answers", async () =>
      /10\.66\.0\.9/.test(await cli.ok("exec", "client", "wget", "-qO-", "server:8080")),
    );
    const routes = await cli.ok("run", "--rm", "--network", "wired", "busybox", "ip", "route");
    assert.match(routes, /default via 10.66.0.1 dev eth0.*198.51.100.0\/24 dev eth0/s);
    assert.match(plugin.calls("program")[0]!, /HostPort:8081 .*Port:8080 Proto:6/);

    await killProgram(lab, "node1", "engine");
    await cli.ok("exec", "client", "wget", "-qO-", "server:8080");
    await cli.ok("network", "disconnect", "wired", "client");
    await cli.ok("rm", "-f", "server");
    await cli.ok("network", "rm", "wired");
    const joined = plugin.calls("join").sort();
    assert.equal(joined.length, 3);
    await until("all has ended", async () => plugin.calls("delete-network").length === 1);
    assert.deepEqual([plugin.calls("revoke").sort(), plugin.calls("leave").sort()], [joined, joined]);
    assert.deepEqual(
      plugin.calls("delete-endpoint").sort(),
      joined.map((id) => `${id} <nil>`),
    );

    await cli.ok("network", "create", "-d", "wires", "-o", "gateway=none", "closed");
    const gateway = await cli.ok("run", "--rm", "--network", "closed", "busybox", "ip", "route");
    assert.match(gateway, /default via \S+ dev eth1/);
    await cli.ok("network", "rm", "closed");
    await until(
      "no interface is left",
      async () => !/: t[bio][0-9a-f]{8}/.test(lab.exec("node1", ["ip", "link"]).stdout),
    );
    plugin.remove();
  });

  it("an IPAM plugin gives the subnet and the addresses, and gets them back", async () => {
    const { lab, cli } = node();
    const plugin = await LegacyPlugin.start(lab, "node1", "ipam", "numbers");
    await cli.ok("network", "create", "--ipam-driver", "numbers", "numbered");
    assert.equal(
      await cli.ok(
        "network",
        "inspect",
        "-f",
        "{{.IPAM.Driver}} {{(index .IPAM.Config 0).Subnet}}",
        "numbered",
      ),
      "numbers 10.77.0.0/24",
    );
    await sleeper("any", "--network", "numbered");
    await sleeper("fixed", "--network", "numbered", "--ip", "10.77.0.5");
    await cli.ok("restart", "-t", "0", "fixed");
    assert.deepEqual(
      [await addressOf("any", "numbered"), await addressOf("fixed", "numbered")],
      ["10.77.0.253/24 10.77.0.254", "10.77.0.5/24 10.77.0.254"],
    );
    const { stderr } = await cli.fails(
      "run",
      "--rm",
      "--network",
      "numbered",
      "--ip",
      "10.77.0.5",
      "busybox",
      "true",
    );
    assert.match(stderr, /plugin numbers: IpamDriver.RequestAddress: no free address 10.77.0.5/);
    await cli.ok("rm", "-f", "any", "fixed");
    await cli.ok("network", "rm", "numbered");
    await until("the pool is released", async () => plugin.calls("release-pool").length === 1);
    assert.deepEqual(plugin.calls("release-address").sort(), plugin.calls("request-address").sort());
    plugin.remove();
  });

  it("a plugin of global scope is refused, and one that hangs delays no other network", async () => {
    const { lab, cli } = node();
    const plugin = await LegacyPlugin.start(lab, "node1", "network", "wide", "SCOPE=global");
    const create = async () => (await cli.fails("network", "create", "-d", "wide", "refused")).stderr;
    assert.match(await create(), /plugin wide is not of local scope/);
    plugin.signal("STOP");
    const waiting = create();
    await cli.ok("network", "create", "plain");
    await cli.ok("run", "--rm", "--network", "plain", "busybox", "true");
    await cli.ok("network", "rm", "plain");
    plugin.signal("CONT");
    assert.match(await waiting, /plugin wide: .*no response|not of local scope/);
    plugin.remove();
    assert.match(await create(), /plugin "wide" not found/);
    assert.equal(await cli.ok("network", "ls", "-q", "--filter", "name=refused"), "");
  });
}
