import { availableParallelism } from "node:os";
import { Semaphore } from "@creel/shared";
import type { Builder } from "../types.ts";
import type { BuilderDependencies } from "./dependencies.ts";
import { beginBuild } from "./engine-build.ts";
import { RunningSteps } from "./running-steps.ts";

/**
 * Maximum number of concurrent steps across all builds. Exceeds the CPU count, as many steps wait for the
 * network.
 */
const MAX_STEPS = Math.max(4, 2 * availableParallelism());

/** Creates the builder that both build APIs use. */
export function createBuilder(ports: BuilderDependencies): Builder {
  const shared = { runningSteps: new RunningSteps(), stepLimit: new Semaphore(MAX_STEPS) };
  return { begin: (listener, signal) => beginBuild(ports, shared, listener, signal) };
}
