import { invalid } from "@creel/shared";
import { PREVIEW_SETTINGS } from "@creel/shared/kinds/previews";
import { STACK_NAME } from "@creel/shared/stack";
import { type WriteCheck, writable } from "../../../control/writes.ts";
import { checkPrefix } from "./requests.ts";

const MAX_ENTRIES = 1_000;
/** Below these, no container starts. */
const MIN_MEMORY = 6 << 20;
const MIN_NANO_CPUS = 1e7;
const MIN_LIFETIME_MS = 1_000;

/** Validates an admin's writes of the preview settings. Preview records are written only by the requests in requests.ts. */
export const PREVIEW_WRITES: WriteCheck[] = [
  writable(PREVIEW_SETTINGS, ({ reserved, copies, ...limits }) => {
    const { memory = MIN_MEMORY, nanoCpus = MIN_NANO_CPUS, maxLifetime = MIN_LIFETIME_MS } = limits;
    if (memory < MIN_MEMORY) throw invalid("the memory limit of a preview's task must be at least 6m");
    if (nanoCpus < MIN_NANO_CPUS) throw invalid("the CPU limit of a preview's task must be at least 0.01");
    if (maxLifetime < MIN_LIFETIME_MS) throw invalid("the maximum lifetime of a preview must be at least 1s");
    if (reserved.length + copies.length > MAX_ENTRIES)
      throw invalid(`at most ${MAX_ENTRIES} prefixes can be reserved, or be allowed a copy`);
    for (const prefix of [...reserved, ...copies.map((each) => each.prefix)]) checkPrefix(prefix);
    for (const { stack } of copies)
      if (!STACK_NAME.test(stack)) throw invalid(`invalid stack name "${stack}"`);
  }),
];
