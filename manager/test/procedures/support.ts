import assert from "node:assert/strict";
import type { Clock } from "@creel/shared";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import type { StepIo } from "../../src/features/base/procedures/procedure.ts";
import { procedureController } from "../../src/features/base/procedures/workflow.ts";
import { REMOVAL } from "../../src/features/deployment/removals/steps.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import type { Cluster } from "../stacks/cluster.ts";

/** The stored procedure. */
export function procedureOf({ view }: Cluster, id: string): Procedure {
  return view.of(PROCEDURES).get(id) ?? assert.fail(`no procedure ${id}`);
}

/** Simulates a node's volume report. `volumes` maps each name to its stack label, or "". */
export function report(cluster: Cluster, nodeId: string, volumes: Record<string, string>): void {
  cluster.setVolumes(nodeId, Object.keys(volumes));
  const { status, description = assert.fail() } = cluster.view.node(nodeId) ?? {};
  const stacks = Object.fromEntries(Object.entries(volumes).filter(([, stack]) => stack !== ""));
  cluster.setNode(nodeId, status, {
    ...description,
    volumeFacts: {
      stacks,
      withDriver: [],
      drivers: {},
      directories: {},
      anonymous: [],
      setAside: {},
      used: {},
    },
  });
}

/** Runs the removal controller once, as a new leader would, against fake nodes that delete the requested volumes. */
export async function removeFromNodes(cluster: Cluster, type = REMOVAL): Promise<void> {
  const open = (_service: unknown, _addr: string, { nodeId }: { nodeId: string }) => ({
    [Symbol.dispose]() {},
    calls: {
      async *do({ kind }: { kind: { value: string } }) {
        const volumes = cluster.view.node(nodeId)?.description?.volumes ?? [];
        cluster.setVolumes(
          nodeId,
          volumes.filter((name) => name !== kind.value),
        );
        yield { result: {} };
      },
    },
  });
  const term = new AbortController();
  await procedureController(type, { peers: { open } } as unknown as StepIo).run({
    view: () => cluster.view,
    propose: async (actions) => void cluster.apply(...actions),
    wake() {},
    signal: term.signal,
    clock: { now: () => cluster.now, after: () => ({ cancel() {} }) } as unknown as Clock,
  } as ControllerContext);
  await new Promise(setImmediate);
  term.abort();
  cluster.run(1_000);
}
