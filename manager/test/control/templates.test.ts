import assert from "node:assert/strict";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { expandHostname, expandName, expandTemplate } from "@creel/shared/task-template";
import { AssignmentTracker } from "../../src/dispatcher/assignments.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, aTaskSpec } from "../support/specs.ts";
import { requester } from "./requester.ts";

const ZONE = '{{index .Node.Labels "zone"}}';

describe("templates", () => {
  let sim: Sim;
  const send = (kind: ControlRequest["kind"]) => requester(sim)(kind);
  const specWith = (container: object, replicas = 1) =>
    aServiceSpec("web", replicas, { task: aTaskSpec({ container: { image: "app", ...container } }) });
  const create = (container: object) =>
    send({ $case: "createService", value: { spec: specWith(container) } });
  const update = (spec: ServiceSpec) => {
    const version = sim.view.service("web")?.meta?.version ?? 0;
    return send({ $case: "updateService", value: { id: "web", version, spec, rollback: false } });
  };
  const createFile = ($case: "createConfig" | "createSecret", text: string) => {
    const value = { spec: { name: "file", templating: { name: "golang" } }, data: Buffer.from(text) };
    return send(ControlRequest.fromPartial({ kind: { $case, value } }).kind);
  };

  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
    sim.nodes("a");
    sim.settle();
  });

  it("get the labels of the task's node, whose change replaces no task", () => {
    sim.labels("a", { zone: "eu" });
    const id = create({ env: [`ZONE=${ZONE}`] });
    sim.run(3_000);
    const [task] = new AssignmentTracker("a").next(sim.view, new Endpoints())?.setTasks ?? [];
    const context = {
      task: task ?? assert.fail(),
      nodeId: "a",
      node: aNode("a").description ?? assert.fail(),
    };
    assert.equal(expandTemplate(`${ZONE}/{{.Node.Labels.rack}}/`, context, "env"), "eu//");
    assert.equal(expandHostname(`web-${ZONE}`, context), "web-eu");
    assert.throws(() => expandName(ZONE, context, "mount"), /Labels/);
    sim.labels("a", { zone: "us" });
    sim.run(30_000);
    assert.deepEqual(
      sim.live(id).map((each) => each.id),
      [task?.id],
    );
  });

  it("are refused with an unknown field or function, also in a branch that is not taken", () => {
    assert.throws(
      () => create({ env: ["A={{.Node.Lables}}"] }),
      /unknown field \.Node\.Lables: use ID, .*Labels/,
    );
    assert.throws(
      () => create({ hostname: "{{if false}}{{$.Task.Slot.X}}{{end}}" }),
      /field \.Task\.Slot\.X/,
    );
    assert.throws(() => create({ env: ["A={{with .Node}}{{.Slot}}{{end}}"] }), /field \.Node\.Slot/);
    assert.throws(() => create({ env: ['A={{secret "key"}}'] }), /function "secret" not defined/);
    assert.throws(
      () => createFile("createConfig", "{{.Nod.ID}}"),
      /config file failed: unknown field \.Nod:/,
    );
    assert.throws(
      () => createFile("createSecret", "{{.hunter2}}"),
      /secret file failed: a field is unknown$/,
    );
  });

  it("are refused with node labels in a mount", () => {
    for (const mount of [{ source: `data-${ZONE}` }, { target: `/${ZONE}` }])
      assert.throws(
        () => create({ mounts: [{ type: "volume", source: "data", target: "/data", ...mount }] }),
        /a mount cannot use node labels/,
      );
  });

  it("are accepted if they can work on some node", () => {
    const env = [
      `A={{slice (${ZONE.slice(2, -2)}) 0 2}}`,
      "B={{range $key, $value := .Node.Labels}}{{$key}}={{.}}{{end}}",
      "C={{with .Node.Platform}}{{.OS}}{{else}}{{.Task.ID}}{{end}}",
      "D={{$node := .Node}}{{$node.Hostname | upper}}{{.Service.Labels.tier}}",
      'E={{"{{"}}.Literal}}',
    ];
    create({ env, hostname: "{{.Service.Name}}-{{.Task.Slot}}" });
    createFile("createConfig", `${ZONE} {{env "A"}} {{secret "key"}} {{config "other"}}`);
  });

  it("stay accepted if the service has them already", () => {
    const env = ["A={{if false}}{{.Typo}}{{end}}"];
    sim.service("web", specWith({ env }));
    update(specWith({ env }, 2));
    assert.throws(() => update(specWith({ env: [...env, "B={{.Typo}}"] })), /unknown field \.Typo/);
  });
});
