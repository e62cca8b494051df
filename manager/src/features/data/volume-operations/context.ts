import { CreelError, isCreelError, messageOf, retryOutOfSequence, sleep } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type {
  BackupConfig,
  BackupRecord,
  Operation,
  Phase,
  Repository,
  Step,
  StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { LOG_STREAMS, OPERATIONS } from "@creel/shared/kinds/backups";
import { withoutValues } from "@creel/shared/kinds/stack-env";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { asFinishedOperation, isActive } from "../../../state/locations/mod.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { requireConfig } from "../../volume-inventory/backup-settings.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { giveUpAt } from "../backups/down-nodes.ts";
import { type CheckOptions, checkLineage } from "../backups/lineage/check.ts";
import { valuesToRedact } from "./redaction.ts";

/** Enough attempts to outlast a restart of creeld or the engine. */
const ATTEMPTS = 8;
const RETRY_MS = 3_000;
const PROGRESS_MS = 3_000;
const NEED_REPOSITORY = [
  "backUpVolumes",
  "backUpState",
  "prune",
  "unpack",
  "repair",
  "removeKeys",
  "listSnapshots",
];
/** Error codes that are not retried. */
const PERMANENT_ERROR_CODES = [
  "operation_failed",
  "backup_damaged",
  "repository_missing",
  "repository_password_wrong",
] as const;

/** The result of a backup, verification or prune. */
export interface OperationOutcome {
  message: string;
  /** Changes to backup records, by id. */
  records?: Map<string, Partial<BackupRecord>>;
  /** Set on failure, including partial failure. */
  error?: unknown;
  /** A change of the backup settings, to commit with the result. */
  config?(current: BackupConfig): Partial<BackupConfig>;
}

/** An error that is not retried. */
export function permanentError(message: string): CreelError {
  return new CreelError("operation_failed", { message });
}

/** The leader's context for executing one phase of an operation. Aborted when the operation leaves that phase for any reason. */
export class OperationContext {
  readonly context: ControllerContext;
  readonly phase: Phase;
  readonly signal: AbortSignal;
  readonly #id: string;
  readonly #abort = new AbortController();
  #reportedAt = 0;

  constructor(context: ControllerContext, { id, phase }: Operation, signal: AbortSignal) {
    this.context = context;
    this.phase = phase;
    this.signal = AbortSignal.any([signal, this.#abort.signal]);
    this.#id = id;
  }

  get view(): StoreView {
    return this.context.view();
  }

  /** The current record. Throws once the operation has left the phase. */
  get operation(): Operation {
    const operation = this.view.of(OPERATIONS).get(this.#id);
    if (operation?.phase !== this.phase)
      this.#abort.abort(new CreelError("stopped", { what: "the operation" }));
    this.signal.throwIfAborted();
    return operation!;
  }

  /** Stores a change of the operation, and other writes with it. */
  async update(
    change: (operation: Operation) => Operation,
    more: () => ObjectWrite[] = () => [],
  ): Promise<void> {
    await retryOutOfSequence(() => {
      const { operation } = this;
      const put = OPERATIONS.put(change(operation), operation.meta?.version);
      return this.context.propose([write([put, ...more()])]);
    }, Number.POSITIVE_INFINITY);
  }

  /** Ends the operation, and stores other writes with it. */
  finish(succeeded: boolean, message: string, more: () => ObjectWrite[]): Promise<void> {
    return this.update((old) => asFinishedOperation(old, succeeded, message, this.context.clock.now()), more);
  }

  /** Runs a step on a node, without retries. `repository` overrides the cluster's repository. */
  async step(nodeId: string, kind: NonNullable<Step["kind"]>, repository?: Repository): Promise<StepResult> {
    const node = await this.#awaitNode(nodeId);
    const { id, meta, volumes } = this.operation;
    return await runVolumeStep(this.context.peers, node, kind, {
      // Operation ids can repeat after a cluster restore, so add the creation time.
      operationId: `${id}-${(meta?.createdAt ?? 0).toString(36)}`,
      version: meta?.version ?? 0,
      repository:
        repository ??
        (NEED_REPOSITORY.includes(kind.$case) ? requireConfig(this.view).repository : undefined),
      waitsForLocks: this.view.of(LOG_STREAMS).size > 0,
      signal: this.signal,
      onProgress: (text) => this.#report(text),
    }).catch((error: unknown) =>
      Promise.reject(withoutValues(error, valuesToRedact(this.view, { volumes }))),
    );
  }

  /** Like {@link checkLineage}, once the instances' node is up. */
  async checkLineage(instances: VolumeInstance[], options?: CheckOptions): Promise<Map<string, Lineage>> {
    if (instances[0]) await this.#awaitNode(instances[0].nodeId);
    return await checkLineage({ ...this.context, signal: this.signal }, instances, options);
  }

  /** Retries `work` after transient errors, such as a lost connection. */
  async retry<T>(work: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await work();
      } catch (error) {
        const isFinal = PERMANENT_ERROR_CODES.some((code) => isCreelError(error, code));
        if (isFinal || attempt === ATTEMPTS || this.signal.aborted) throw error;
        this.context.logger.info(
          { operation: this.#id, error: messageOf(error) },
          "a step has failed; trying again",
        );
        await sleep(this.context.clock, RETRY_MS, this.signal);
      }
    }
  }

  async #awaitNode(id: string): Promise<Node> {
    const { clock } = this.context;
    const down = `${nodeName(this.view, id)} is down`;
    const waiting = `${down}; waiting for it to come back`;
    for (; ; await sleep(clock, RETRY_MS, this.signal)) {
      const [node, { operation }] = [this.view.node(id), this];
      if (node && !isDown(node)) {
        if (operation.message === waiting) await this.update((old) => ({ ...old, message: "" }));
        return node;
      }
      if (!isActive(operation) || clock.now() >= giveUpAt(this.view, operation, id))
        throw permanentError(down);
      if (operation.message !== waiting) await this.update((old) => ({ ...old, message: waiting }));
    }
  }

  #report(message: string): void {
    const now = this.context.clock.now();
    if (now - this.#reportedAt < PROGRESS_MS) return;
    this.#reportedAt = now;
    // Progress is best effort: the next message replaces this one.
    this.update((operation) => ({ ...operation, message })).catch(() => {});
  }
}
