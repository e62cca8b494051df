import { createHash } from "node:crypto";
import type { Build, BuildResult, BuildSource } from "@creel/builder";
import { messageOf } from "@creel/shared";
import type { FileSource } from "@creel/shared/gen/engine/v1/build.ts";
import type { CacheOptionsEntry, Vertex, VertexStatus } from "@creel/shared/gen/moby/buildkit/v1/control.ts";
import type { ApiContext } from "../context.ts";
import type { DefinitionTarget } from "./definition.ts";
import { ClientFiles } from "./files.ts";
import { checkPolicy } from "./policy.ts";
import { Progress } from "./progress.ts";
import { statusOf, toStatusResponse, withDigests } from "./status.ts";

/** What a client refers to by an id: a build's result, or files from a URL. */
export interface Reference {
  id: string;
  job: Job;
  /** Present for the result of a Dockerfile. */
  result?: BuildResult;
  /** The source of its files otherwise, so that another build can use it as its context. */
  target?: DefinitionTarget;
  /** Its files; undefined where it has none. */
  files: FileSource | undefined;
}

/** Reports the sub-steps of a step, such as `exporting layers`. */
export interface StepReporter {
  part(id: string, progress?: { current: number; total: number; completed?: boolean }): void;
}

/** A client's build, from Control.Solve to the last export. Its `signal` aborts with that call. */
export class Job {
  readonly ref: string;
  readonly session: string;
  readonly progress = new Progress();
  readonly files: ClientFiles;
  readonly signal: AbortSignal;
  /** Whether the client and the node have granted `security.insecure`. */
  allowInsecure = false;
  /** The session that has to allow each source; empty: there is no policy. */
  policySession = "";
  /** `--cache-from`. */
  cacheImports: CacheOptionsEntry[] = [];
  /** `--cache-to type=inline`. */
  inlineCache = false;
  /** What the client returns by LLBBridge.Return; undefined for an empty result. */
  readonly returned: Promise<Reference | undefined>;
  readonly return: (reference: Reference | undefined) => void;
  readonly fail: (error: unknown) => void;
  readonly #context: ApiContext;
  readonly #abort = new AbortController();
  readonly #digests = new Map<string, string>();
  #build: Promise<Build> | undefined;

  constructor(context: ApiContext, ref: string, session: string, signal: AbortSignal) {
    this.#context = context;
    this.ref = ref;
    this.session = session;
    this.signal = AbortSignal.any([signal, this.#abort.signal]);
    this.files = new ClientFiles(context.engine.builds, context.registry, this.signal);
    const { promise, resolve, reject } = Promise.withResolvers<Reference | undefined>();
    // its error is thrown where it is awaited
    promise.catch(() => {});
    this.returned = promise;
    this.return = resolve;
    this.fail = reject;
    const onAbort = () => reject(this.signal.reason);
    this.signal.addEventListener("abort", onAbort, { once: true });
    if (signal.aborted) onAbort();
  }

  /** Starts the builder's build lazily, since clients also open builds just to query capabilities. */
  build(): Promise<Build> {
    this.#build ??= this.#context.builder.begin((event) => {
      const status = toStatusResponse(event, this.#context.clock.now());
      if (status) this.progress.add(withDigests(status, (digest) => this.#digestOf(digest)));
    }, this.signal);
    return this.#build;
  }

  /** Rejects if the client's source policy does not allow a source. */
  async checkSource(source: BuildSource): Promise<void> {
    if (this.policySession === "") return;
    await checkPolicy(this.#context.engine.builds, this.policySession, source, this.signal);
  }

  /** Sends the client a message, as a step that does nothing. */
  async note(text: string): Promise<void> {
    await this.step(`[internal] ${text}`, async () => {});
  }

  /** Runs `work` as a step of its own in the build's progress. */
  async step<T>(name: string, work: (step: StepReporter) => Promise<T>): Promise<T> {
    const now = () => new Date(this.#context.clock.now());
    const digest = this.#digestOf(name);
    const started = now();
    const vertex: Vertex = {
      digest,
      name,
      inputs: [],
      cached: false,
      started,
      completed: undefined,
      error: "",
    };
    const report = (change: Partial<Vertex>) =>
      this.progress.add(statusOf({ vertexes: [{ ...vertex, ...change }] }));
    const parts = new Map<string, VertexStatus>();
    const step: StepReporter = {
      part: (id, { current, total, completed = true } = { current: 0, total: 0 }) => {
        const timestamp = now();
        const begun = parts.get(id)?.started ?? timestamp;
        const status: VertexStatus = {
          id,
          vertex: digest,
          name: "",
          current,
          total,
          timestamp,
          started: begun,
          completed: completed ? timestamp : undefined,
        };
        parts.set(id, status);
        this.progress.add(statusOf({ statuses: [status] }));
      },
    };
    report({});
    try {
      const result = await work(step);
      report({ completed: now() });
      return result;
    } catch (error) {
      report({ completed: now(), error: messageOf(error) });
      throw error;
    }
  }

  /**
   * The digest of a step for the client. Bake and compose show several builds at once, and would merge steps
   * that have the same digest.
   */
  #digestOf(step: string): string {
    return this.#digests.getOrInsertComputed(
      step,
      () => `sha256:${createHash("sha256").update(`${this.ref} ${step}`).digest("hex")}`,
    );
  }

  /** Cancels everything that is still running, and ends the progress stream. */
  end(): void {
    this.progress.end();
    this.#build?.then(
      (build) => build.end(),
      // a build that has not begun has nothing to end
      () => {},
    );
    this.#abort.abort();
  }
}
