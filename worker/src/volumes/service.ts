import { globSync, mkdirSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { CreelError, dropOldest, elapsed, invalid, messageOf, Semaphore, toGrpc } from "@creel/shared";
import { DockerResult } from "@creel/shared/gen/cluster/v1/docker.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type NodeVolumesServer,
  NodeVolumesService,
  Offered,
  type Step,
  StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import type { ClusterServer } from "@creel/shared/tls";
import { acceptPlace } from "./accept.ts";
import { listAnonymous } from "./anonymous.ts";
import { backUpVolumes } from "./backup.ts";
import { removeSnapshots } from "./btrfs.ts";
import { removePrograms } from "./continuous/programs.ts";
import { WalReceivers } from "./continuous/receivers.ts";
import { WalSources } from "./continuous/sources.ts";
import { copy } from "./copy.ts";
import type { StepContext, VolumeEnvironment } from "./environment.ts";
import { doKeptCopyStep } from "./kept-copies.ts";
import { doLineageStep } from "./lineage.ts";
import { MirrorKeeper } from "./mirror-keeper.ts";
import { VolumeOffers } from "./offers.ts";
import { resumePaused } from "./pause.ts";
import { listSnapshots, openRepository } from "./repository.ts";
import { tryService } from "./restore-test.ts";
import { prune, removeKeys, repair } from "./retention.ts";
import { cleanUpOperation, completeInstalls, install, release } from "./scratch.ts";
import { doStandbyStep } from "./standby/steps.ts";
import { backUpState } from "./state.ts";
import { unpack } from "./unpack.ts";
import { removeUnusedVolume } from "./volume.ts";
import { listWalRanges } from "./wal-ranges.ts";

const PROGRESS_MS = 1_000;
const MEASURE_TIMEOUT_MS = 30_000;
const MAX_REMEMBERED = 1_000;
const MAX_QUEUED = 100;
/** A deposed leader sends no step this much later. An older version then comes from a manager that was rewound. */
const DEPOSED_MS = 120_000;

/** Cleans up after a creeld that died during a step: paused tasks, half-installed volumes, snapshots and temporary files. */
export async function recoverVolumes(
  environment: Pick<VolumeEnvironment, "engine" | "dir" | "runDir" | "clock" | "logger">,
): Promise<void> {
  const steps = [
    () => resumePaused(environment),
    () => completeInstalls(environment),
    () => removeSnapshots(environment),
    // the snapshots of standby copies
    ...globSync("temp/*", { cwd: environment.dir }).map(
      (temp) => () => removeSnapshots({ ...environment, dir: join(environment.dir, temp) }),
    ),
    () => removePrograms(environment),
    () => removeTree(join(environment.dir, "temp")),
    () => removeTree(environment.runDir),
  ];
  for (const step of steps)
    await step().catch((error: unknown) =>
      environment.logger.warn(
        { error: messageOf(error) },
        "could not clean up after a backup, restore or move",
      ),
    );
}

/** Serves the volume steps that managers request, once `recovered` has resolved. Returns a function that aborts them. */
export function serveVolumes(
  server: ClusterServer,
  environment: VolumeEnvironment,
  recovered: Promise<void>,
): () => Promise<void> {
  const steps = new StepRunner(environment, recovered);
  const service: NodeVolumesServer = {
    do(call) {
      const abort = new AbortController();
      call.on("cancelled", () => abort.abort(new CreelError("stopped", { what: "the step" })));
      let reportedAt = 0;
      const progress = (text: string) => {
        if (elapsed(environment.clock) - reportedAt < PROGRESS_MS || abort.signal.aborted) return;
        reportedAt = elapsed(environment.clock);
        call.write({ progress: text, result: undefined });
      };
      steps.do(call.request, abort, progress).then(
        (result) => {
          call.write({ progress: "", result: StepResult.fromPartial(result ?? {}) });
          call.end();
        },
        (error: unknown) => call.emit("error", toGrpc(error)),
      );
    },
  };
  server.add(NodeVolumesService, service, { do: [NodeRole.NODE_ROLE_MANAGER] });
  server.onTransfer((socket, nodeId) =>
    steps.offers.serve(socket, nodeId, (ticket) => steps.sources.serve(socket, nodeId, ticket)),
  );
  return () => steps.stop();
}

type Result = Partial<StepResult> | undefined;

/**
 * Runs each operation's steps one at a time. A new step aborts the previous one; a deposed leader's older version is rejected.
 */
class StepRunner {
  readonly offers: VolumeOffers;
  readonly sources: WalSources;
  readonly #receivers: WalReceivers;
  readonly #environment: VolumeEnvironment;
  readonly #recovered: Promise<void>;
  readonly #latest = new Map<
    string,
    { version: number; at: number; abort: AbortController; ended: Promise<unknown> }
  >();
  readonly #running = new Map<AbortController, Promise<unknown>>();
  /** Serializes backups, which share the mirrors and the snapshot directory. */
  readonly #backups = new Semaphore(1, MAX_QUEUED);
  readonly #mirrors: MirrorKeeper;

  constructor(environment: VolumeEnvironment, recovered: Promise<void>) {
    this.#environment = environment;
    this.#recovered = recovered;
    this.offers = new VolumeOffers(environment);
    this.sources = new WalSources(environment);
    this.#receivers = new WalReceivers(environment);
    this.#mirrors = new MirrorKeeper(environment);
  }

  do(step: Step, abort: AbortController, progress: (text: string) => void): Promise<Result> {
    const { operationId, version } = step;
    const previous = this.#latest.get(operationId);
    const at = elapsed(this.#environment.clock);
    const isRecent = previous && at < previous.at + DEPOSED_MS;
    if (isRecent && previous.version > version) return Promise.reject(new CreelError("out_of_sequence"));
    previous?.abort.abort(new CreelError("stopped", { what: "the step" }));
    const result = (previous?.ended ?? this.#recovered).then(() => this.#run(step, abort.signal, progress));
    // the caller gets the error; the next step runs anyway
    const ended = result.catch(() => {}).finally(() => this.#running.delete(abort));
    this.#running.set(abort, ended);
    if (operationId !== "") this.#latest.set(operationId, { version, at, abort, ended });
    dropOldest(this.#latest, MAX_REMEMBERED);
    return result;
  }

  async stop(): Promise<void> {
    this.#mirrors.stop();
    this.offers.close();
    this.sources.close();
    for (const abort of this.#running.keys()) abort.abort(new CreelError("stopped", { what: "creeld" }));
    await Promise.all([...this.#running.values(), this.#receivers.stop()]);
  }

  async #run(step: Step, signal: AbortSignal, progress: (text: string) => void): Promise<Result> {
    signal.throwIfAborted();
    const { kind } = step;
    const mayBeReadOnly =
      kind?.$case === "lineage" ||
      (kind?.$case === "standby" && kind.value.last && kind.value.action !== "receive");
    const temp = join(mayBeReadOnly ? this.#environment.runDir : this.#environment.dir, "temp");
    mkdirSync(temp, { recursive: true, mode: 0o700 });
    const tempDir = mkdtempSync(`${temp}/`);
    try {
      return await this.#dispatch(step, {
        ...this.#environment,
        operationId: step.operationId,
        waitsForLocks: step.waitsForLocks,
        tempDir,
        signal,
        progress,
      });
    } finally {
      await removeTree(tempDir);
    }
  }

  async #dispatch(step: Step, context: StepContext): Promise<Result> {
    const { kind } = step;
    const repository = () => {
      if (!step.repository) throw invalid("the step names no repository");
      return step.repository;
    };
    const serialized = <T>(work: () => Promise<T>) => this.#backups.run(work, context.signal);
    switch (kind?.$case) {
      case "listVolumes": {
        const { volumes } = await context.engine.volumes.list(
          { sizes: true },
          { timeoutMs: MEASURE_TIMEOUT_MS },
        );
        return { numbers: Object.fromEntries(volumes.map(({ name, size }) => [name, size])) };
      }
      case "removeVolume":
        await removeUnusedVolume(context, kind.value);
        return void context.describeNode();
      case "acceptPlace":
        return void (await acceptPlace(context, kind.value));
      case "lineage":
        return { lineages: await doLineageStep(context, kind.value) };
      case "keptCopy":
        return { measured: await doKeptCopyStep(context, kind.value) };
      case "openRepository":
        return { message: await openRepository(context, repository(), kind.value) };
      case "listSnapshots": {
        const snapshots = await listSnapshots(context, repository());
        return {
          snapshots,
          pieces: snapshots.some(({ base }) => base) ? await listWalRanges(context, repository()) : [],
        };
      }
      case "offerLog":
        return { logOffered: await this.sources.offer(context, kind.value) };
      case "receiveLog": {
        const { chain, offerTo } = kind.value;
        const logReceived = await this.#receivers.handle(context, repository(), kind.value);
        const path = offerTo && this.#receivers.stage(chain.id);
        return {
          logReceived,
          offered: path ? Offered.fromPartial(this.offers.addFolder(path, offerTo)) : undefined,
        };
      }
      case "backUpVolumes":
        return await serialized(() => backUpVolumes(context, this.#mirrors, repository(), kind.value));
      case "listAnonymous":
        return { anonymous: await listAnonymous(context) };
      case "tryService":
        return await tryService(context, kind.value);
      case "repair":
        return { message: await serialized(() => repair(context, repository())) };
      case "removeKeys":
        return await serialized(() => removeKeys(context, repository(), kind.value.ids));
      case "backUpState":
        return await serialized(() => backUpState(context, repository(), kind.value));
      case "prune":
        return await serialized(() => prune(context, repository(), kind.value));
      case "unpack":
        return void (await unpack(context, repository(), kind.value));
      case "offer":
        return { offered: await this.offers.add(context, kind.value) };
      case "copy":
        if (kind.value.first) await this.#mirrors.trim(kind.value.offered?.bytes);
        return void (await copy(context, kind.value));
      case "install":
        return await install(context, kind.value);
      case "tidy":
        return void (await cleanUpOperation(context, kind.value));
      case "release":
        return void (await release(context, kind.value));
      case "standby":
        return await doStandbyStep(context, this.#mirrors, this.offers, kind.value);
      case "docker":
        return {
          docker: DockerResult.fromPartial((await context.doDockerStep?.(context, kind.value)) ?? {}),
        };
      case undefined:
        throw new CreelError("unsupported", { message: "this step was added in a newer release" });
    }
  }
}
