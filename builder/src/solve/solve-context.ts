import type { BuildRequest } from "../types.ts";
import type { BuilderDependencies } from "./dependencies.ts";
import type { Progress } from "./progress.ts";

/** What the parts of one build share. */
export interface SolveContext extends BuilderDependencies {
  /** The engine's id of the build. */
  build: string;
  request: BuildRequest;
  progress: Progress;
  /** Aborts when the client disconnects or a step has failed. */
  signal: AbortSignal;
}
