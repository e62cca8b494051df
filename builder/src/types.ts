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
  /** An archive, or a Dockerfile alone, that the client uploads on its session. */
  | { kind: "upload"; id: string }
  /** A git repository, or a Dockerfile or an archive by HTTP. */
  | { kind: "url"; url: string }
  | { kind: "image"; reference: string }
  /** The result of another build that still runs. */
  | { kind: "result"; result: BuildResult }
  | { kind: "empty" };

/** Something that a build reads, as BuildKit names it for source policies. */
export interface BuildSource {
  /** `docker-image://…`, `git://…`, `local://…`, or a URL. */
  identifier: string;
  attributes?: Record<string, string>;
  platform?: Platform;
}

/** What a client asks for; both APIs translate to it. */
export interface BuildRequest {
  context: ContextSource;
  /** The directory of the context that counts; empty: all. */
  subdirectory: string;
  /** Where the Dockerfile is, if not in the context. */
  dockerfile: ContextSource | undefined;
  /** Its path there; empty: `Dockerfile`. */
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
  /** True: no step is taken from the cache; names: those of these stages are not. */
  noCache: boolean | string[];
  /** Asks registries for newer base images. */
  pull: boolean;
  /** Classic `--cache-from`: without any of these images here, nothing is taken from the cache. */
  cacheFrom: string[] | undefined;
  /** `--cache-from`: images, here or in a registry, whose inline cache is used. */
  cacheImages?: string[];
  /** For clients of dockerd's classic builder (solve/classic.ts), with the names of all build arguments that they sent. */
  classic?: { argNames: string[] } | undefined;
  /** Whether the image gets an inline cache; also with the build argument BUILDKIT_INLINE_CACHE. */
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
  /** The OCI image configuration, complete, in the order in which it is written. */
  config: Record<string, unknown>;
}

/** What the error of a failed build has beside its message, where it applies. */
export interface BuildFailure extends Error {
  /** The exit status of the `RUN` command that failed. */
  exitCode?: number;
  /** That command with its shell, as in the message: `/bin/sh -c make`. */
  command?: string;
  /** The Dockerfile, and its lines that the error is about. */
  dockerfile?: { name: string; text: string };
  lines?: LineRange[];
}

/** A step's state. Each event replaces the one before it for the same step. */
export interface StepStatus {
  /** `sha256:…`, the same for the same step in the same build. */
  digest: string;
  /** As BuildKit names it: `[build 2/5] RUN make`. */
  name: string;
  /** Digests of the steps that come before it. */
  inputs: string[];
  /** Milliseconds since the epoch. */
  started?: number;
  completed?: number;
  cached?: boolean;
  error?: string;
  /** It runs nothing, such as `ENV` and `FROM build`: only the classic API shows it, BuildKit's has no such steps. */
  metadata?: boolean;
  /** Present for the Dockerfile's own instructions, which the classic API counts. */
  instruction?: {
    /** From 1, over all stages that are built, in the order of the Dockerfile. */
    number: number;
    total: number;
    text: string;
    /** What the image's id would be after this step; once it has completed. */
    image?: string;
  };
}

/** What happens in a build, as it happens. */
export type BuildEvent =
  | { type: "step"; step: StepStatus }
  /** The container of a step's command, which starts. */
  | { type: "container"; step: string; id: string }
  /** What a step wrote; stream 1 is standard output, 2 standard error. */
  | { type: "output"; step: string; stream: number; data: Uint8Array; time: number }
  /** Bytes of something named within a step: a layer, the context. */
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

/** Where an image's or stage's files go, other than to the image store. */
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
   * Reads the Dockerfile and plans the build, but runs nothing: for `docker build --check` and `--call`. Without a target, it
   * plans all stages. `warnings` has those of the text and those of the plan.
   */
  inspect(request: BuildRequest): Promise<Dockerfile>;
  /** Adds the image to the node's images. Returns its id. Reports no events: each API has its own words for it. */
  exportImage(result: BuildResult, names: string[]): Promise<string>;
  /** Sends the files to the client. `progress` gets the number of bytes that are sent. */
  exportFiles(result: BuildResult, to: FilesExport, progress?: (bytes: number) => void): Promise<void>;
  /** Ends all that still runs and deletes received files. Finished steps stay in the cache. */
  end(): void;
  /** After `end`, waits at most so long until its files are deleted. Never fails. */
  waitUntilDeleted(timeoutMs: number): Promise<void>;
}

/** Builds images. The APIs only translate to it. */
export interface Builder {
  /** `signal` ends the build, as {@link Build.end} does. */
  begin(listener: (event: BuildEvent) => void, signal: AbortSignal): Promise<Build>;
}
