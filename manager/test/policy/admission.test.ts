import assert from "node:assert/strict";
import { droppedBy } from "@creel/shared/dropped-isolation";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { labelsFor } from "@creel/shared/service-facts";
import type { RequestContext } from "../../src/control/proposal.ts";
import { deploy } from "../../src/features/deployment/stacks/requests.ts";
import { admitLabelNames } from "../../src/features/services/policy/admission.ts";
import { Cluster, service } from "../stacks/cluster.ts";

const STACK = { "com.docker.stack.namespace": "s" };
const TYPO = { "creel.basic-auth": "users" };
const MOUNTS = [
  { type: "volume", source: "s_data", target: "/data", volumeLabels: { "creel.bakup": "true" } },
];

describe("an unknown label", () => {
  for (const [place, options, meant] of [
    ["a service", { labels: { ...STACK, ...TYPO } }, "creel.http.basic-auth"],
    ["containers", { container: { labels: TYPO } }, "creel.http.basic-auth"],
    ["a volume", { container: { mounts: MOUNTS } }, "creel.backup"],
  ] as const)
    it(`is refused on ${place}, unless the service has it already`, () => {
      const sim = new Cluster();
      const labelled = (image: string) => service("web", image, options);
      sim.up([service("web", "web:1")]);
      assert.match(sim.up([labelled("web:2")]).error, new RegExp(`did you mean ${meant}\\?`));
      assert.equal(sim.images("web"), "web:1");

      sim.service(sim.view.serviceByName("s_web")?.id ?? "", labelled("web:2").spec);
      for (const image of ["web:3", "web:4"]) assert.equal(sim.up([labelled(image)]).state, "completed");
      const { number } = sim.last;
      for (const image of ["web:5", "web:6"])
        sim.up([service("web", image)], { acceptLosses: ["data:data:none"] });
      assert.equal(sim.up([labelled("web:7")]).state, "failed");
      assert.equal(sim.up(undefined, { rollbackTo: number }).state, "completed");
      assert.equal(sim.images("web"), "web:4");
    });

  it("is refused on a network, unless the stack has it already", () => {
    const sim = new Cluster();
    const networks = [{ name: "s_back", labels: { ...STACK, "creel.stack": "blog" } }];
    const services = [{ spec: service("web", "web:1").spec }];
    const request = Deploy.fromPartial({ stack: "s", content: { services, networks } });
    assert.throws(() => sim.request("deploy", request), /did you mean creel.stacks\?/);
    sim.apply(...deploy(request, { view: sim.view, checks: [] } as unknown as RequestContext).actions);
    sim.request("deploy", request);
  });

  it("of a deployed volume does not stop a one-off task", () => {
    const sim = new Cluster();
    const container = { mounts: MOUNTS };
    const { spec } = service("run", "web:1", {
      container,
      labels: { ...STACK, ...labelsFor({ runOf: "web" }) },
    });
    assert.throws(() => admitLabelNames(sim.view, spec, undefined), /unknown label creel.bakup/);
    sim.service("web", service("web", "web:1", { container }).spec);
    admitLabelNames(sim.view, spec, undefined);
  });
});

describe("an ignored setting", () => {
  const ignoring = (text: string, key = "web") => ({ ...service(key, "web:1"), ignored: [text] });
  const NETWORK = "network s_default: the option com.docker.network";
  const VPN =
    "services.web.network_mode is ignored, so the task gets its own namespace: no services have the name vpn";

  for (const [old, text = old] of [
    [`compose.yaml:3: ${VPN}`, `compose.yaml:9: ${VPN}`],
    ["runtime is ignored, because it gives access", "runtime runsc is ignored, because it gives access"],
    ["cgroup_parent is ignored, because it gives access"],
    ["compose.yaml:3:5: services.web.runtime: must be a string (services.web.runtime is ignored)"],
    [`${NETWORK}.bridge.enable_ip_masquerade=False has no effect`],
    [`${NETWORK}.bridge.host_binding_ipv4=127.0.0.1 has no effect`],
  ] as [string, string?][])
    it(`that isolates is refused, unless the service runs with it: ${text}`, () => {
      const sim = new Cluster();
      sim.up([service("web", "web:1")]);
      assert.throws(() => sim.up([ignoring(text)]), /without their isolation:\n {2}service s_web: /);

      // as a release without this check has stored it
      const request = Deploy.fromPartial({
        stack: "s",
        content: { services: [{ ...ignoring(old), dependsOn: [] }] },
      });
      sim.apply(...deploy(request, { view: sim.view, checks: [] } as unknown as RequestContext).actions);
      sim.run(60_000);
      assert.equal(sim.up([ignoring(text)]).state, "completed");
      assert.throws(() => sim.up([ignoring(text), ignoring(text, "api")]), /isolation:\n {2}service s_api: /);
      const key = droppedBy({ ignored: [text] }).map((each) => each.key);
      assert.equal(sim.up([dropping(...key)]).state, "completed");
    });

  const dropping = (...keys: string[]) => ({
    ...service("web", "web:1"),
    droppedIsolation: { settings: keys.map((key) => ({ key, warning: `no ${key}` })) },
  });

  it("that the client reports as isolating is refused if it is new", () => {
    const sim = new Cluster();
    assert.throws(() => sim.up([dropping("userns_mode")]), /service s_web: no userns_mode\n.*userns-remap/);
    sim.up([dropping()]);
    assert.throws(() => sim.up([dropping("security_opt")]), /service s_web: no security_opt\nRemove it/);
  });

  it("that 0.7.0 has dropped without a record may be running", () => {
    const sim = new Cluster();
    sim.up([service("web", "web:1")]);
    assert.throws(() => sim.up([dropping("runtime")]), /no runtime/);
    for (const _ of [1, 2]) assert.equal(sim.up([dropping("security_opt")]).state, "completed");
    assert.throws(() => sim.up([dropping("security_opt", "userns_mode")]), /isolation:\n.*no userns_mode\n/);
  });

  it("that is harmless is accepted", () => {
    for (const text of [
      "runtime nvidia is ignored, because it gives access",
      "privileged is ignored, because it gives access",
      "compose.yaml:3: services.runtime.pid is ignored, so the task gets its own namespace",
      `${NETWORK}.bridge.enable_icc=true has no effect`,
      `${NETWORK}.bridge.host_binding_ipv4=0.0.0.0 has no effect`,
    ])
      assert.equal(new Cluster().up([ignoring(text)]).state, "completed");
  });
});
