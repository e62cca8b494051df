import assert from "node:assert/strict";
import { docker } from "../../src/clients/cli.ts";
import { runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";
import type { Json } from "./flags/row.ts";

const RAFT = { LogEntriesForSlowFollowers: 1234, ElectionTick: 10, HeartbeatTick: 2 };
const GPUS = ["gpu=a", "gpu=b", "gpu=c"].flatMap((entry) => ["--node-generic-resource", entry]);

/** Requests as docker 29 and docker-py send them. */
describe("what clients send for services and clusters", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false, flags: GPUS });
  const rest = () => fixture.lab.rest("node1");
  const cli = () => docker(fixture.lab);
  const inspect = (name: string) => rest().get<Json>(`/services/${name}`);
  const create = (Name: string, template: Json = {}) =>
    rest().post("/services/create?resolveImage=never", {
      Name,
      TaskTemplate: { ContainerSpec: { Image: "whoami" }, ...template },
    });
  const tasksOf = (name: string) =>
    rest().get<Json[]>(`/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [name] }))}`);
  const running = (name: string, test = (_task: Json) => true) =>
    until(`a task of ${name}`, async () =>
      (await runningTasks(fixture.lab, "node1", name)).find(test),
    ) as Promise<Json>;

  before(async () => {
    await loadTestImages(fixture.lab);
    const Spec = { Raft: RAFT, CAConfig: { ForceRotate: 6e12 } };
    await rest().post("/swarm/init", { AdvertiseAddr: fixture.lab.node("node1").address, Spec });
  });

  it("settings that only tune are given back, with a warning", async () => {
    await cli().ok("swarm", "update", "--task-history-limit", "7");
    const { Spec, RootRotationInProgress } = await rest().get<Json>("/swarm");
    assert.deepEqual({ ...Spec.Raft, ...RAFT }, Spec.Raft);
    assert.deepEqual([Spec.CAConfig.ForceRotate, RootRotationInProgress], [6e12, false]);
    assert.match((await cli().run(["info"])).stderr, /Raft.LogEntriesForSlowFollowers=1234 has no effect/);
  });

  it("rollback=none is an ordinary update", async () => {
    await create("plain");
    await running("plain");
    const { Version, Spec } = await inspect("plain");
    await rest().post(`/services/plain/update?version=${Version.Index}&rollback=none`, {
      ...Spec,
      Labels: { a: "b" },
    });
    assert.deepEqual((await inspect("plain")).Spec.Labels, { a: "b" });
  });

  it("a spec comes back with the zeros that were sent, and without others", async () => {
    const ContainerSpec = { Image: "whoami", Isolation: "default" };
    const bare = { ContainerSpec, RestartPolicy: { Condition: "any", MaxAttempts: 0 } };
    const zeros = {
      ContainerSpec: {
        ...ContainerSpec,
        StopGracePeriod: 0,
        DNSConfig: {},
        Privileges: {
          NoNewPrivileges: false,
          SELinuxContext: { Disable: true, User: "u", Role: "r", Type: "t", Level: "s0" },
          Seccomp: { Mode: "default" },
        },
      },
      RestartPolicy: { ...bare.RestartPolicy, Delay: 0, Window: 0 },
    };
    for (const [name, template] of Object.entries({ bare, zeros })) {
      await create(name, template);
      assert.deepEqual((await inspect(name)).Spec.TaskTemplate, {
        ...template,
        ForceUpdate: 0,
        Runtime: "container",
      });
    }
    const { ContainerID } = (await running("zeros")).Status.ContainerStatus;
    assert.equal(await cli().ok("inspect", "-f", "{{.Config.StopTimeout}}", ContainerID), "0");
  });

  it("addresses of tasks keep their form when the network is gone", async () => {
    await cli().ok("network", "create", "-d", "overlay", "gone");
    const DriverOpts = { "com.docker.network.endpoint.ifname": "app0" };
    await create("left", {
      ContainerSpec: { Image: "busybox", Args: ["sleep", "1000"], Init: true },
      Networks: [{ Target: "gone", DriverOpts }],
    });
    const first = await running("left");
    await cli().ok("exec", first.Status.ContainerStatus.ContainerID, "ip", "link", "show", "app0");
    await cli().ok("service", "update", "-d", "--network-rm", "gone", "left");
    await until(
      "the network is removed",
      async () => (await cli().run(["network", "rm", "gone"])).code === 0,
    );
    const { NetworksAttachments } = (await tasksOf("left")).find(({ ID }) => ID === first.ID)!;
    assert.match(NetworksAttachments[0].Addresses.join(), /^[\d.]+\/\d+$/);
  });

  it("a name server that is no address is not given back as one", async () => {
    await create("strict", {
      ContainerSpec: { Image: "whoami", DNSConfig: { Nameservers: ["bad", "::1"] } },
    });
    assert.deepEqual((await inspect("strict")).Spec.TaskTemplate.ContainerSpec.DNSConfig, {
      Nameservers: ["::1"],
    });
    await cli().ok("service", "rm", "strict");
  });

  it("a service reserves a generic resource by name", async () => {
    const named = (Value: string) => ({ NamedResourceSpec: { Kind: "gpu", Value } });
    const reserve = (name: string, ...GenericResources: Json[]) =>
      create(name, { Resources: { Reservations: { GenericResources } } });
    const wanted = [{ DiscreteResourceSpec: { Kind: "gpu", Value: 1 } }, named("c")];
    await reserve("first", ...wanted);
    assert.deepEqual(
      (await inspect("first")).Spec.TaskTemplate.Resources.Reservations.GenericResources,
      wanted,
    );
    assert.deepEqual((await running("first")).GenericResources, [named("c"), named("a")]);
    await reserve("second", named("c"));
    await until("it waits for that one", async () =>
      /insufficient resources/.test((await tasksOf("second"))[0]?.Status.Err),
    );
    await cli().ok("service", "rm", "first");
    assert.deepEqual((await running("second")).GenericResources, [named("c")]);
  });

  it("one update moves a global service's port from host mode to the mesh, and back", async () => {
    const host = "mode=host,published=8080,target=8080";
    const options = ["--mode", "global", "--update-order", "start-first", "-p", host];
    await cli().ok("service", "create", "-d", "--no-resolve-image", "--name", "moved", ...options, "whoami");
    let task = await running("moved");
    for (const [mode, flags] of [
      ["ingress", ["--publish-rm", "8080", "--publish-add", "8080:8080"]],
      ["host", ["--publish-add", host]],
    ] as const) {
      const { stderr } = await cli().run(["service", "update", "-d", ...flags, "moved"]);
      assert.match(stderr, new RegExp(`only one mode: it is published with mode=${mode}`));
      task = await running("moved", ({ ID }) => ID !== task.ID);
      await until(
        "the old task is gone",
        async () => (await runningTasks(fixture.lab, "node1", "moved")).length === 1,
      );
      assert.deepEqual(
        (await inspect("moved")).Endpoint.Ports.map((port: Json) => port.PublishMode),
        [mode],
      );
      const url = `http://${fixture.lab.node("node1").address}:8080/`;
      await until("the port answers", () =>
        fetch(url, { signal: AbortSignal.timeout(2000) }).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
    }
  });
});
