import assert from "node:assert/strict";
import type { ServiceBody } from "@creel/shared/api/service-spec";
import { API_VERSION } from "@creel/shared/api/system";
import { Service, type ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { specDifferences } from "@creel/shared/spec-differences";
import { keepOwnFields } from "../src/map/own-fields.ts";
import { toServiceSpec } from "../src/map/service.ts";
import { fromServiceBody } from "../src/map/service-spec.ts";
import { withNewerFields } from "../src/map/written-back.ts";

const stored = (more: object = {}, task: object = {}, container: object = {}): ServiceSpec =>
  fromServiceBody({
    Name: "web",
    TaskTemplate: { ContainerSpec: { Image: "web", ...container }, ...task },
    ...more,
  } as ServiceBody);

/** The spec that the managers get when a client sends this body. */
function update(existing: ServiceSpec, sent: object, version = API_VERSION): ServiceSpec {
  const body = withNewerFields(JSON.parse(JSON.stringify(sent)), existing, version);
  const spec = fromServiceBody(body);
  keepOwnFields(spec, body, { ...Service.fromPartial({}), spec: existing });
  return spec;
}

describe("a service that is read and written back", () => {
  const specs: Record<string, ServiceSpec> = {
    "no settings": stored(),
    "a restart delay": stored({}, { RestartPolicy: { Delay: 1e10 } }),
    "some update settings": stored({ UpdateConfig: { Delay: 1e9 }, RollbackConfig: { Parallelism: 2 } }),
    "stated defaults": stored({
      UpdateConfig: { Order: "stop-first", FailureAction: "pause", Monitor: 5e9 },
    }),
    "exposed ports": { ...stored(), exposed: { tcpPorts: [50_051] } },
    "a task that may end": { ...stored(), mayEnd: true },
  };
  for (const [title, existing] of Object.entries(specs))
    for (const defaults of [false, true])
      it(`is unchanged with ${title}${defaults ? ", if it was read with defaults" : ""}`, () => {
        const spec = update(existing, toServiceSpec(existing, defaults));
        assert.deepEqual(specDifferences(spec, existing), []);
        assert.deepEqual([spec.update, spec.mayEnd], [existing.update, existing.mayEnd]);
      });

  it("gets the settings that the client has changed", () => {
    const existing = { ...stored(), mayEnd: true };
    const [short, full] = [toServiceSpec(existing, false), toServiceSpec(existing, true)];
    const orderOf = (body: object) => update(existing, body).update?.order;
    assert.equal(orderOf({ ...short, UpdateConfig: { Order: "stop-first" } }), "stop-first");
    assert.equal(
      orderOf({ ...full, UpdateConfig: { ...full.UpdateConfig, Order: "start-first" } }),
      "start-first",
    );
    const TaskTemplate = { ...short.TaskTemplate, RestartPolicy: { Condition: "any" } };
    assert.equal(update(existing, { ...short, TaskTemplate }).mayEnd, undefined);
  });

  it("gets the defaults that a file states", () => {
    const UpdateConfig = { Order: "stop-first", FailureAction: "pause" };
    const spec = update(stored(), { Name: "web", TaskTemplate: { ContainerSpec: {} }, UpdateConfig });
    assert.deepEqual([spec.update?.order, spec.update?.failureAction], ["stop-first", "pause"]);
  });

  it("keeps the fields that the client's API version lacks, which a newer client can remove", () => {
    const mount = { Type: "volume", Source: "data", Target: "/data" };
    const port = { TargetPort: 80, PublishedPort: 80 };
    const existing = stored(
      { EndpointSpec: { Ports: [{ ...port, IPv6: false }] } },
      {},
      { OomScoreAdj: 100, Mounts: [{ ...mount, VolumeOptions: { Subpath: "a" } }] },
    );
    const ContainerSpec = { Image: "web", Mounts: [{ ...mount, VolumeOptions: {} }] };
    const sent = { Name: "web", TaskTemplate: { ContainerSpec }, EndpointSpec: { Ports: [port] } };
    assert.deepEqual(specDifferences(update(existing, sent, "1.41"), existing), []);
    assert.deepEqual(specDifferences(update(existing, sent), existing), [
      "TaskTemplate.ContainerSpec.Mounts",
      "TaskTemplate.ContainerSpec.OomScoreAdj",
    ]);
  });
});
