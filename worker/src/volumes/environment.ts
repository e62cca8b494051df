import { type Clock, CreelError, type Logger, type Random } from "@creel/shared";
import type { DockerResult, DockerStep } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import type { IdentitySource } from "@creel/shared/tls";
import type { EngineClient } from "../engine/client.ts";
import type { Places } from "../places/places.ts";

/** What a node needs for backups, restores and moves of volumes. */
export interface VolumeEnvironment {
  engine: EngineClient;
  places: Places;
  /** The path of creel-engine, which is also the relay of moves. */
  engineBinary: string;
  /** Where a dockerd of this node would listen, and where creeld does. The first may be a link to the second. */
  sockets?: { docker: string; own: string | undefined };
  doDockerStep?(context: StepContext, step: DockerStep): Promise<Partial<DockerResult> | undefined>;
  identity: IdentitySource;
  /** For dumps and restic's cache; on the file system of the volumes. */
  dir: string;
  /** For keys; in memory. */
  runDir: string;
  ensureImage(ref: string, auth: RegistryAuth | undefined, signal: AbortSignal): Promise<void>;
  /** Sends the node's description, with its volumes, to the managers. */
  describeNode(): void;
  /** On a manager: the file of `creel cluster backup`. */
  clusterState(): Promise<Uint8Array>;
  /** On a manager: throws unless the cluster could be restored from such a file. */
  checkState(file: Buffer): void;
  /** On a manager: whether nodes have the image, and nothing shows that a registry has it too. */
  mayBeOnlyInCluster(ref: string): Promise<boolean>;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** What one step works with. */
export interface StepContext extends VolumeEnvironment {
  operationId: string;
  /** An empty folder on disk, which is removed after the step. */
  tempDir: string;
  /** Aborts, with the error to throw, when the step has to end. */
  signal: AbortSignal;
  progress(text: string): void;
  /** As `Step.waitsForLocks`. */
  waitsForLocks?: boolean | undefined;
}

/** A failure that another attempt would not mend. */
export function failure(message: string): CreelError {
  return new CreelError("operation_failed", { message });
}

/** Runs `work` with a signal that also aborts when `check`, which is called every `ms`, throws. */
export async function watched<T>(
  context: StepContext,
  ms: number,
  check: () => unknown,
  work: (context: StepContext) => Promise<T>,
): Promise<T> {
  const abort = new AbortController();
  let ended = false;
  const look = async () => {
    try {
      await check();
      if (!ended) timer = context.clock.after(ms, look);
    } catch (error) {
      abort.abort(error);
    }
  };
  let timer = context.clock.after(ms, look);
  try {
    return await work({ ...context, signal: AbortSignal.any([context.signal, abort.signal]) });
  } finally {
    ended = true;
    timer.cancel();
  }
}
