import type { Readable } from "node:stream";
import type { Resources } from "@creel/shared/gen/engine/v1/container.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import type { Dockerfile, DockerfileWarning, LineRange } from "./parse/types.ts";
import type { Platform } from "./values/platform.ts";

/** Where files come from. */
export type ContextSource =
  /** A directory that the client serves on its session, or on `session`, which several of its builds share. */
  | { kind: "session"; name: string; session?: string }
  /** The body of a request: an archive, compressed or not. */
  | { kind: "archive"; body: Readable }
  /** An archive or a single Dockerfile that the client uploads on its session. */
  | { kind: "upload"; id: string }
  /** A git repository, or the HTTP URL of a Dockerfile or archive. */
  | { kind: "url"; url: string }
  | { kind: "image"; reference: string }
  /** The result of another build that is still running. */
  | { kind: "result"; result: BuildResult }
  | { kind: "empty" };

/** An input of a build, identified as in BuildKit's source policies. */
export interface BuildSource {
  /** `docker-image://…`, `git://…`, `local://…`, or a URL. */
  identifier: string;
  attributes?: Record<string, string>;
  platform?: Platform;
}

/** A build request. Both build APIs translate their requests to it. */
export interface BuildRequest {
  context: ContextSource;
  /** The subdirectory that is used as the context; empty: the root. */
  subdirectory: string;
  /** Where the Dockerfile is, if not in the context. */
  dockerfile: ContextSource | undefined;
  /** The Dockerfile's path in its source; empty: `Dockerfile`. */
  filename: string;
  /** `--build-context`. */
  namedContexts: Map<string, ContextSource>;
  /** The client's BuildKit session; empty without one. */
  session: string;
  /** Name or number of a stage; empty: the last one. */
  target: string;
  buildArgs: Record<string, string>;
  labels: Record<string, string>;
  /** `os/arch[/variant]`; empty: the node's. */
  platform: string;
  /** True disables the cache for all steps; a list disables it for the stages with these names. */
  noCache: boolean | string[];
  /** Checks registries for newer base images. */
  pull: boolean;
  /** Classic `--cache-from`: the cache is only used if one of these images is on the node. */
  cacheFrom: string[] | undefined;
  /** `--cache-from`: local or remote images whose inline cache is used. */
  cacheImages?: string[];
  /** For clients of dockerd's classic builder (solve/classic.ts), with the names of all build arguments that they sent. */
  classic?: { argNames: string[] } | undefined;
  /** Whether the image gets an inline cache. The build argument BUILDKIT_INLINE_CACHE also enables it. */
  inlineCache?: boolean;
  /** Rejects if the client's policy does not allow a source; called before each is used. */
  checkSource?(source: BuildSource): Promise<void>;
  run: RunOptions;
  /** The client's credentials for a registry; Docker Hub is `registry-1.docker.io`. */
  credentials(host: string): Promise<RegistryAuth | undefined>;
}

/** Options for all `RUN` steps. */
export interface RunOptions {
  /** default, host, none; from the classic API also any network's name. */
  network: string;
  /** Whether the build has the entitlement for `RUN --security=insecure`. */
  allowInsecure?: boolean;
  /** `name:ip`. */
  extraHosts: string[];
  hostname: string;
  shmSize: number;
  cgroupParent: string;
  resources: Partial<Resources>;
}

/** A build's outcome before it is exported. */
export interface BuildResult {
  /** The id of the engine's image that has the layers; empty without layers. */
  layers: string;
  /** The complete OCI image configuration, with its fields in serialization order. */
  config: Record<string, unknown>;
}

/** The optional details of a failed build's error. */
export interface BuildFailure extends Error {
  /** The exit status of the `RUN` command that failed. */
  exitCode?: number;
  /** That command with its shell, as in the message: `/bin/sh -c make`. */
  command?: string;
  /** The Dockerfile, and the lines to which the error refers. */
  dockerfile?: { name: string; text: string };
  lines?: LineRange[];
}

/** A step's state. Each event replaces the one before it for the same step. */
export interface StepStatus {
  /** `sha256:…`; identifies the step within its build. */
  digest: string;
  /** As BuildKit names it: `[build 2/5] RUN make`. */
  name: string;
  /** Digests of the steps that it depends on. */
  inputs: string[];
  /** Milliseconds since the epoch. */
  started?: number;
  completed?: number;
  cached?: boolean;
  error?: string;
  /**
   * The step runs nothing, such as `ENV` and `FROM build`. Only the classic API shows it; BuildKit has no
   * such steps.
   */
  metadata?: boolean;
  /** Present for the Dockerfile's own instructions, which the classic API counts. */
  instruction?: {
    /** Counted from 1 across all built stages, in Dockerfile order. */
    number: number;
    total: number;
    text: string;
    /** The id that the image would have after this step; set once the step has completed. */
    image?: string;
  };
}

/** A progress event of a build. */
export type BuildEvent =
  | { type: "step"; step: StepStatus }
  /** The container for a step's command is starting. */
  | { type: "container"; step: string; id: string }
  /** A step's output; stream 1 is standard output, 2 standard error. */
  | { type: "output"; step: string; stream: number; data: Uint8Array; time: number }
  /** The progress of a transfer within a step, such as a layer or the context. */
  | {
      type: "transfer";
      step: string;
      id: string;
      current: number;
      total: number;
      started: number;
      completed?: number;
    }
  | { type: "warning"; step: string; warning: DockerfileWarning; dockerfile: { name: string; text: string } };

/** The destination for exporting a result as files instead of as an image. */
export interface FilesExport {
  format: "local" | "tar";
  session: string;
  /** The client's id of this output. */
  exporter: string;
}

/** One client's build, from its first request to its last export. */
export interface Build {
  solve(request: BuildRequest): Promise<BuildResult>;
  /**
   * Reads the Dockerfile and plans the build, but runs nothing: for `docker build --check` and `--call`.
   * Without a target, it plans all stages. `warnings` includes those of the parser and the planner.
   */
  inspect(request: BuildRequest): Promise<Dockerfile>;
  /**
   * Adds the image to the node's images, and returns its id. Emits no events, since each API has its own
   * messages for this.
   */
  exportImage(result: BuildResult, names: string[]): Promise<string>;
  /** Sends the files to the client. `progress` gets the number of bytes that are sent. */
  exportFiles(result: BuildResult, to: FilesExport, progress?: (bytes: number) => void): Promise<void>;
  /** Cancels running steps and deletes received files. Finished steps stay in the cache. */
  end(): void;
  /** After `end`, waits up to `timeoutMs` for the build's files to be deleted. Never fails. */
  waitUntilDeleted(timeoutMs: number): Promise<void>;
}

/** Builds images. Both build APIs are thin adapters for it. */
export interface Builder {
  /** `signal` ends the build, as {@link Build.end} does. */
  begin(listener: (event: BuildEvent) => void, signal: AbortSignal): Promise<Build>;
}
