// Since API 1.52, a service's `Resources` have `SwapBytes` and `MemorySwappiness`. They are another view of the container's
// `RunOptions`, in which `MemorySwap` includes the memory limit.
import { invalid } from "@creel/shared";
import { maybe, Type } from "@creel/shared/api/schema";
import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { RunOptions } from "@creel/shared/api/task-options";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { bodyOf } from "../schema/body.ts";
import { toTemplate } from "./service.ts";

/** For `SwapBytes`: no limit. For `MemorySwappiness`: the node's. */
const UNSET = -1;

const SwapSchema = Type.Object({
  SwapBytes: maybe(Type.Integer({ minimum: UNSET })),
  MemorySwappiness: maybe(Type.Integer({ minimum: UNSET, maximum: 100 })),
});
const readSwap = bodyOf(Type.Object({ TaskTemplate: maybe(Type.Object({ Resources: maybe(SwapSchema) })) }));

/** The parts of a task's template that limit its swap. */
interface Template {
  ContainerSpec?: { RunOptions?: RunOptions | null | undefined } | null | undefined;
  Resources?: { Limits?: { MemoryBytes?: number | null | undefined } | null | undefined } | null | undefined;
}

const memoryOf = (template: Template | undefined): number => template?.Resources?.Limits?.MemoryBytes ?? 0;

function swapOf(
  template: Template | undefined,
): Record<"SwapBytes" | "MemorySwappiness", number | undefined> {
  const { MemorySwap = 0, MemorySwappiness } = template?.ContainerSpec?.RunOptions ?? {};
  const memory = memoryOf(template);
  const limited = memory > 0 && MemorySwap >= memory ? MemorySwap - memory : undefined;
  return { SwapBytes: MemorySwap === UNSET ? UNSET : limited, MemorySwappiness };
}

/** Adds the two fields to the template of a response. */
export function showSwap(template: Template): void {
  const swap = swapOf(template);
  if (swap.SwapBytes !== undefined || swap.MemorySwappiness !== undefined)
    template.Resources = { ...template.Resources, ...swap };
}

/** The body, with the two fields of the request's `json` in its `RunOptions`. Those that the client has not changed are left. */
export function withSwap(body: ServiceBody, json: unknown, existing?: ServiceSpec): ServiceBody {
  const template = body.TaskTemplate;
  if (!template?.ContainerSpec) return body;
  const sent = readSwap(json).TaskTemplate?.Resources;
  const before = existing && toTemplate(existing.task, false);
  const shown = swapOf(before);
  const memory = memoryOf(template);
  const changes: RunOptions = {};
  const swap = sent?.SwapBytes ?? undefined;
  if (swap !== shown.SwapBytes || (swap !== undefined && memory !== memoryOf(before))) {
    const isLimit = swap !== undefined && swap !== UNSET;
    if (isLimit && memory <= 0) throw invalid("SwapBytes needs a memory limit: set Limits.MemoryBytes too");
    changes.MemorySwap = isLimit ? memory + swap : swap;
  }
  const swappiness = sent?.MemorySwappiness === UNSET ? undefined : (sent?.MemorySwappiness ?? undefined);
  if (swappiness !== shown.MemorySwappiness) changes.MemorySwappiness = swappiness;
  if (Object.keys(changes).length === 0) return body;
  const container = template.ContainerSpec;
  const options = ("RunOptions" in container ? container : before?.ContainerSpec)?.RunOptions;
  const ContainerSpec = { ...container, RunOptions: { ...options, ...changes } };
  return { ...body, TaskTemplate: { ...template, ContainerSpec } };
}
