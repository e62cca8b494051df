import assert from "node:assert/strict";
import { DataSpecSchema } from "@creel/shared/api/secrets";
import { ServiceSpecSchema } from "@creel/shared/api/service-spec";
import { Secret, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../src/backend/backend.ts";
import { toSecretRotation } from "../src/map/secret-rotation.ts";
import { fromBase64, fromSecretOrConfigBody, toSecretOrConfig } from "../src/map/secrets-and-configs.ts";
import { toService } from "../src/map/service.ts";
import { fromServiceBody } from "../src/map/service-spec.ts";
import { bodyOf } from "../src/schema/body.ts";

const read = bodyOf(DataSpecSchema);
const readService = bodyOf(ServiceSpecSchema);
const plain = (value: unknown) => JSON.parse(JSON.stringify(value));
const object = Secret.fromPartial({
  id: "x1",
  meta: { version: 7, createdAt: 1000, updatedAt: 2000 },
  spec: { name: "key", labels: { a: "b" }, templating: { name: "golang" } },
  revisions: [
    { number: 1, data: Buffer.from("hidden-1") },
    { number: 2, data: Buffer.from("hidden-2") },
  ],
  revision: 2,
});

describe("secrets and configs", () => {
  it("are returned with their data only if they are configs", () => {
    const config = plain(toSecretOrConfig(object, true));
    assert.equal(config.Spec.Data, Buffer.from("hidden-2").toString("base64"));
    const secret = plain(toSecretOrConfig(object, false));
    assert.deepEqual(secret, {
      ID: "x1",
      Version: { Index: 7 },
      CreatedAt: "1970-01-01T00:00:01.000Z",
      UpdatedAt: "1970-01-01T00:00:02.000Z",
      Spec: { Name: "key", Labels: { a: "b" }, Templating: { Name: "golang", Options: {} } },
    });
  });

  it("have base64 data, which errors do not repeat", () => {
    const { spec, data } = fromSecretOrConfigBody(read({ Name: "key", Data: "aGVsbG8=", Labels: null }));
    assert.deepEqual([spec.name, spec.labels, String(data)], ["key", {}, "hello"]);
    for (const text of ["secret value", "aGVsbG8", "aGVs\nbG8="]) {
      assert.throws(() => fromBase64(text), { message: "invalid request: Data is not base64" });
    }
  });

  it("keep a service's references unchanged", () => {
    const File = { Name: "key", UID: "5", GID: "6", Mode: 0o440 };
    const references = {
      Secrets: [{ File, SecretID: "x1", SecretName: "key" }],
      Configs: [
        { File: { ...File, Name: "/etc/c" }, ConfigID: "c1", ConfigName: "c" },
        { Runtime: {}, ConfigID: "c2", ConfigName: "d" },
      ],
    };
    const body = { Name: "web", TaskTemplate: { ContainerSpec: { Image: "web", ...references } } };
    const spec = fromServiceBody(readService(body));
    const written = plain(toService(Service.fromPartial({ id: "s", spec }), () => undefined, false));
    const { Secrets, Configs } = written.Spec.TaskTemplate.ContainerSpec;
    assert.deepEqual({ Secrets, Configs }, references);
    const both = { ...references.Configs[0], Runtime: {} };
    assert.throws(
      () =>
        fromServiceBody(readService({ TaskTemplate: { ContainerSpec: { Image: "web", Configs: [both] } } })),
      { message: /both a file and a runtime target/ },
    );
  });

  it("report the status of a rotation without the data", () => {
    const service = Service.fromPartial({
      id: "s1",
      specVersion: 9,
      spec: {
        name: "web",
        mode: { $case: "replicated", value: { replicas: 3 } },
        task: { container: { secrets: [{ id: "x1", revision: 1 }] } },
      },
    });
    const rotated = {
      ...object,
      rotation: {
        from: 1,
        to: 2,
        state: "undone" as const,
        startedAt: 1000,
        completedAt: 3000,
        message: "web failed",
      },
    };
    const view = { services: () => [service], tasksOfService: () => [] } as unknown as ClusterView;
    const written = plain(toSecretRotation(rotated, "secret", view));
    assert.deepEqual(written, {
      ID: "x1",
      Name: "key",
      Revision: 2,
      From: 1,
      To: 2,
      State: "undone",
      Message: "web failed",
      StartedAt: "1970-01-01T00:00:01.000Z",
      CompletedAt: "1970-01-01T00:00:03.000Z",
      Services: [{ ID: "s1", Name: "web", Revision: 1, UpdatedTasks: 0, DesiredTasks: 3 }],
    });
  });
});
