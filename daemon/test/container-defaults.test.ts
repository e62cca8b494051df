import assert from "node:assert/strict";
import { ContainerSpec, type CreateContainerRequest } from "@creel/shared/gen/engine/v1/container.ts";
import { BatchRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineClient } from "@creel/worker";
import { pino } from "pino";
import { useDefaults } from "../src/config/container-defaults.ts";

describe("a node's defaults for containers", () => {
  it("apply to a single container and to those of a batch alike", () => {
    const sent: unknown[] = [];
    const record = (request: unknown) => void sent.push(request);
    const engine = { containers: { create: record, batch: record } } as unknown as EngineClient;
    const dns = { servers: ["192.0.2.53"], options: [], search: [] };
    const defaults = { ulimits: [], shmSize: 4096, noNewPrivileges: true, pidsLimit: 0, dns };
    useDefaults(engine, () => defaults, "", pino({ enabled: false }));

    const create = { name: "web", spec: ContainerSpec.fromPartial({ security: {} }), reuse: "" };
    const { steps } = BatchRequest.fromPartial({
      steps: [
        { kind: { $case: "launch", value: { create, start: true } } },
        { kind: { $case: "launch", value: { id: "a", start: true } } },
        { kind: { $case: "stop", value: { id: "b" } } },
      ],
    });
    engine.containers.create(create);
    engine.containers.batch({ steps });

    const [single, batch] = sent as [CreateContainerRequest, BatchRequest];
    const { shmSize, security, dns: resolver } = single.spec!;
    assert.deepEqual([shmSize, security?.noNewPrivileges, resolver], [4096, true, dns]);
    assert.deepEqual(batch.steps[0]?.kind?.value, { ...steps[0]?.kind?.value, create: single });
    assert.deepEqual(batch.steps.slice(1), steps.slice(1));
  });
});
