import assert from "node:assert/strict";
import { composeKeys } from "@creel/shared/compose-keys";
import { type DeepPartial, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { specDifferences } from "@creel/shared/spec-differences";

const specOf = (more: DeepPartial<ServiceSpec>) =>
  ServiceSpec.fromPartial({
    mode: { $case: "replicated", value: { replicas: 1 } },
    ...more,
    task: { ...more.task, container: { env: ["A=1", "B=secret"], ...more.task?.container } },
  });

describe("the keys of a change", () => {
  const rows: [DeepPartial<ServiceSpec>, string[]][] = [
    [{ task: { container: { env: ["B=other", "C=3", "A=1"] } } }, ["environment.B", "environment.C"]],
    [
      { task: { container: { args: ["x"], command: ["y"], readOnly: true } } },
      ["command", "entrypoint", "read_only"],
    ],
    [{ task: { container: { labels: { "creel.route": "a" }, tty: true } } }, ["labels.creel.route", "tty"]],
    [
      { task: { container: { runOptions: { networkOf: "db", cpuShares: 2 } } } },
      ["cpu_shares", "network_mode"],
    ],
    [{ labels: { team: "a", "com.docker.stack.image": "b" } }, ["deploy.labels.team"]],
    [{ mode: { $case: "replicated", value: { replicas: 3 } } }, ["deploy.replicas from 1 to 3"]],
    [{ update: { parallelism: 1, failureAction: "rollback" } }, ["deploy.update_config.failure_action"]],
    [{ task: { restart: { condition: "none" } } }, ["restart"]],
    [{ task: { placement: { constraints: ["a==b"] } } }, ["deploy.placement.constraints"]],
    [{ endpoint: { ports: [{ targetPort: 80 }] } }, ["ports"]],
  ];
  for (const [change, keys] of rows)
    it(`are ${keys.join(", ")}`, () => {
      const [after, before] = [specOf(change), specOf({})];
      assert.deepEqual(composeKeys(specDifferences(after, before), after, before), keys);
    });
});
