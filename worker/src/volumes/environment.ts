import { type Clock, CreelError, type Logger, type Random } from "@creel/shared";
import type { DockerResult, DockerStep } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import type { IdentitySource } from "@creel/shared/tls";
import type { EngineClient } from "../engine/client.ts";
import type { Places } from "../places/places.ts";

/** Dependencies of a node's volume backups, restores and moves. */
export interface VolumeEnvironment {
  engine: EngineClient;
  places: Places;
  /** The path of creel-engine, which is also the relay of moves. */
  engineBinary: string;
  /** The sockets of this node's dockerd, if any, and of creeld. The first may be a symlink to the second. */
  sockets?: { docker: string; own: string | undefined };
  doDockerStep?(context: StepContext, step: DockerStep): Promise<Partial<DockerResult> | undefined>;
  identity: IdentitySource;
  /** Working directory for dumps and restic's cache, on the volumes' file system. */
  dir: string;
  /** In-memory directory for keys. */
  runDir: string;
  ensureImage(ref: string, auth: RegistryAuth | undefined, signal: AbortSignal): Promise<void>;
  /** Sends the node's description, with its volumes, to the managers. */
  describeNode(): void;
  /** On a manager: the file of `creel cluster backup`. */
  clusterState(): Promise<Uint8Array>;
  /** On a manager: throws unless the cluster could be restored from such a file. */
  checkState(file: Buffer): void;
  /** On a manager: whether nodes have the image, and nothing shows that a registry has it too. Undefined if only a silent manager may have it. */
  mayBeOnlyInCluster(ref: string): Promise<boolean | undefined>;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** The context of one step of a volume operation. */
export interface StepContext extends VolumeEnvironment {
  operationId: string;
  /** An empty folder on disk, which is removed after the step. */
  tempDir: string;
  /** Aborts when the step is cancelled; the reason is the error to throw. */
  signal: AbortSignal;
  progress(text: string): void;
  /** As `Step.waitsForLocks`. */
  waitsForLocks?: boolean | undefined;
  /** Whether an unreadable snapshot is an error. A restore can do without it, but a prune would remove what it refers to. */
  needsAllSnapshots?: boolean;
}

/** Builds an error that is not worth retrying. */
export function permanentError(message: string): CreelError {
  return new CreelError("operation_failed", { message });
}

/** Runs `work` with a signal that also aborts when `check`, which is called every `ms`, throws. */
export async function withPeriodicCheck<T>(
  context: StepContext,
  ms: number,
  check: () => unknown,
  work: (context: StepContext) => Promise<T>,
): Promise<T> {
  const abort = new AbortController();
  let ended = false;
  const poll = async () => {
    try {
      await check();
      if (!ended) timer = context.clock.after(ms, poll);
    } catch (error) {
      abort.abort(error);
    }
  };
  let timer = context.clock.after(ms, poll);
  try {
    return await work({ ...context, signal: AbortSignal.any([context.signal, abort.signal]) });
  } finally {
    ended = true;
    timer.cancel();
  }
}

/** Runs `work` with a signal that also aborts after `ms`, with a permanent error. */
export function withTimeLimit<T>(
  context: StepContext,
  ms: number,
  message: string,
  work: (context: StepContext) => Promise<T>,
): Promise<T> {
  return withPeriodicCheck(context, ms, () => Promise.reject(permanentError(message)), work);
}
