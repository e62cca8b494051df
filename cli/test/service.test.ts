import assert from "node:assert/strict";
import type { ServiceSpec } from "@creel/shared/api/services";
import { applyOptions } from "../src/commands/service/spec.ts";
import type { SpecOptions } from "../src/commands/service/spec-options.ts";
import { parsePorts } from "../src/options/ports.ts";
import { shellWords } from "../src/options/shell-words.ts";
import { collectUlimits } from "../src/options/ulimits.ts";

const bare = (): ServiceSpec => ({
  Name: "web",
  TaskTemplate: { ContainerSpec: { Image: "a" } },
  Mode: { Replicated: { Replicas: 1 } },
});
const change = (spec: ServiceSpec, o: Partial<SpecOptions>) =>
  applyOptions(spec, { healthcheck: true, ...o }, async (_, name) => `id-of-${name}`);

describe("a service's spec", () => {
  it("contains the given options only", async () => {
    assert.deepEqual(await change(bare(), {}), bare());
    const spec = await change(bare(), {
      replicas: 3,
      env: ["A=1"],
      publish: parsePorts("80:8080"),
      network: ["back"],
      limitMemory: 10,
      updateOrder: "start-first",
      constraint: ["node.role==worker"],
    });
    assert.deepEqual(spec.Mode, { Replicated: { Replicas: 3 } });
    assert.deepEqual(spec.TaskTemplate.ContainerSpec.Env, ["A=1"]);
    assert.deepEqual(spec.EndpointSpec, {
      Ports: [{ Protocol: "tcp", TargetPort: 8080, PublishedPort: 80, PublishMode: "ingress" }],
    });
    assert.deepEqual(spec.TaskTemplate.Networks, [{ Target: "id-of-back" }]);
    assert.deepEqual(spec.TaskTemplate.Resources, { Limits: { MemoryBytes: 10 } });
    assert.deepEqual(spec.UpdateConfig, { Order: "start-first", Parallelism: 1 });
  });

  it("replaces one task at a time, unless a parallelism was given", async () => {
    const spec = await change(bare(), { rollbackDelay: 5, updateParallelism: 0 });
    assert.deepEqual(spec.RollbackConfig, { Delay: 5, Parallelism: 1 });
    assert.deepEqual((await change(spec, { updateDelay: 5 })).UpdateConfig, { Delay: 5, Parallelism: 0 });
  });

  it("refers to secrets and configs with their files", async () => {
    const before = await change(bare(), {
      secret: ["key", "source=pass,target=/etc/pass,uid=5,gid=6,mode=0400"],
      config: ["src=conf,target=app.conf"],
    });
    const { Secrets, Configs } = before.TaskTemplate.ContainerSpec;
    const root = { UID: "0", GID: "0", Mode: 0o444 };
    assert.deepEqual(Secrets, [
      { File: { Name: "key", ...root }, SecretID: "id-of-key", SecretName: "key" },
      {
        File: { Name: "/etc/pass", UID: "5", GID: "6", Mode: 0o400 },
        SecretID: "id-of-pass",
        SecretName: "pass",
      },
    ]);
    assert.deepEqual(Configs, [
      { File: { Name: "app.conf", ...root }, ConfigID: "id-of-conf", ConfigName: "conf" },
    ]);
    const after = await change(before, { secretRm: ["pass"], secretAdd: ["source=new,target=key"] });
    assert.deepEqual(
      after.TaskTemplate.ContainerSpec.Secrets!.map(({ SecretName, File }) => [SecretName, File!.Name]),
      [["new", "key"]],
      "a file's place is taken by the newer one",
    );
    assert.equal(after.TaskTemplate.ContainerSpec.Configs, Configs);
    for (const wrong of ["target=x", "source=a,size=3", "source=a,mode=rw"])
      await assert.rejects(change(bare(), { secret: [wrong] }));
  });

  it("changes with added and removed entries", async () => {
    const before = await change(bare(), {
      env: ["A=1", "B=2"],
      label: ["x=1", "y=2"],
      publish: [...parsePorts("80:8080"), ...parsePorts("90:9090")],
      network: ["one", "two"],
      mount: ["type=volume,source=d,target=/d"],
      constraint: ["c1", "c2"],
      host: ["db:10.0.0.1"],
    });
    const after = await change(before, {
      envAdd: ["A=3", "C=4"],
      envRm: ["B"],
      labelAdd: ["z=3"],
      labelRm: ["x"],
      publishAdd: parsePorts("70:7070"),
      publishRm: parsePorts("9090"),
      networkAdd: ["three", "one"],
      networkRm: ["two"],
      mountAdd: ["type=bind,source=/s,target=/s,readonly"],
      mountRm: ["/d"],
      constraintAdd: ["c3"],
      constraintRm: ["c1"],
      hostRm: ["db:10.0.0.1"],
    });
    const container = after.TaskTemplate.ContainerSpec;
    assert.deepEqual(container.Env, ["A=3", "C=4"]);
    assert.deepEqual(after.Labels, { y: "2", z: "3" });
    assert.deepEqual(
      after.EndpointSpec?.Ports?.map((each) => each.PublishedPort),
      [80, 70],
    );
    assert.deepEqual(after.TaskTemplate.Networks, [{ Target: "id-of-one" }, { Target: "id-of-three" }]);
    assert.deepEqual(container.Mounts, [{ Type: "bind", Source: "/s", Target: "/s", ReadOnly: true }]);
    assert.deepEqual(after.TaskTemplate.Placement?.Constraints, ["c2", "c3"]);
    assert.deepEqual(container.Hosts, []);
    assert.deepEqual(before.Labels, { x: "1", y: "2" }, "what was there is not touched");
  });

  it("keeps unchanged fields of a changed object", async () => {
    const spec = await change(await change(bare(), { limitCpu: 1, restartDelay: 2 }), {
      limitMemory: 3,
      force: true,
    });
    assert.deepEqual(spec.TaskTemplate.Resources, { Limits: { NanoCPUs: 1, MemoryBytes: 3 } });
    assert.deepEqual(spec.TaskTemplate.RestartPolicy, { Delay: 2 });
    assert.equal(spec.TaskTemplate.ForceUpdate, 1);
    await assert.rejects(
      change({ ...bare(), Mode: { Global: {} } }, { replicas: 2 }),
      /replicas can only be used/,
    );
  });

  it("takes limits, resolvers, capabilities and resources, and changes them by name", async () => {
    const before = await change(bare(), {
      ulimit: collectUlimits("nofile=10:20", collectUlimits("core=0", undefined)),
      sysctl: ["net.ipv4.ip_forward=1"],
      dns: ["10.0.0.1"],
      dnsSearch: ["a.test"],
      group: ["staff"],
      capAdd: ["NET_ADMIN"],
      capDrop: ["CHOWN"],
      genericResource: ["gpu=2"],
      network: ["name=back,alias=db,alias=store"],
      placementPref: ["spread=node.labels.zone"],
      oomScoreAdj: -5,
      healthCmd: "true",
      healthStartInterval: 7,
    });
    assert.deepEqual(before.TaskTemplate.Networks, [{ Target: "id-of-back", Aliases: ["db", "store"] }]);
    const after = await change(before, {
      ulimitAdd: collectUlimits("nofile=30", undefined),
      ulimitRm: ["core"],
      sysctlRm: ["net.ipv4.ip_forward"],
      dnsAdd: ["10.0.0.2"],
      dnsSearchRm: ["a.test"],
      groupAdd: ["wheel"],
      capDrop: ["NET_ADMIN"],
      genericResourceAdd: ["ssd=1"],
      placementPrefAdd: ["spread=node.labels.rack"],
    });
    const container = after.TaskTemplate.ContainerSpec;
    assert.deepEqual(container.Ulimits, [{ Name: "nofile", Soft: 30, Hard: 30 }]);
    assert.deepEqual(container.Sysctls, {});
    assert.deepEqual(container.DNSConfig, { Nameservers: ["10.0.0.1", "10.0.0.2"], Search: [] });
    assert.deepEqual(container.Groups, ["staff", "wheel"]);
    assert.deepEqual([container.CapabilityAdd, container.CapabilityDrop], [[], ["CHOWN", "NET_ADMIN"]]);
    assert.deepEqual(
      [container.OomScoreAdj, container.Healthcheck],
      [-5, { Test: ["CMD-SHELL", "true"], StartInterval: 7 }],
    );
    assert.deepEqual(after.TaskTemplate.Resources, {
      Reservations: {
        GenericResources: [
          { DiscreteResourceSpec: { Kind: "gpu", Value: 2 } },
          { DiscreteResourceSpec: { Kind: "ssd", Value: 1 } },
        ],
      },
    });
    assert.equal(after.TaskTemplate.Placement?.Preferences?.length, 2);
    assert.throws(() => collectUlimits("nofile=9:3", undefined), /soft limit 9 must not be above/);
    await assert.rejects(
      change(bare(), { maxConcurrent: 2 }),
      /max-concurrent can only be used with replicated-job/,
    );
    const job = { ...bare(), Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 4 } } };
    assert.deepEqual((await change(job, { maxConcurrent: 2, replicas: 5 })).Mode, {
      ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 },
    });
  });

  it("splits command lines as a shell does", () => {
    assert.deepEqual(shellWords(`sh -c "echo 'a b' \\"c\\"" 'd e' "" f\\ g`), [
      "sh",
      "-c",
      `echo 'a b' "c"`,
      "d e",
      "",
      "f g",
    ]);
    assert.throws(() => shellWords("'open"), /unterminated/);
  });
});
