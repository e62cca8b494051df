import type { Instruction, LineRange, Stage } from "../parse/types.ts";
import type { Platform } from "../values/platform.ts";
import type { Image } from "./image.ts";

/** The configurations of external images, by {@link ExternalSource.key}; undefined: unknown. */
export type KnownImages = ReadonlyMap<string, Image | undefined>;

/** The parts of a build request that determine its steps. */
export interface PlanOptions {
  /** Name or number of a stage; empty: the last one. */
  target: string;
  /** Also plans the stages that the target does not need, for build checks. */
  allStages?: boolean;
  /** Follows dockerd's classic builder where its image differs from BuildKit's. */
  classic?: boolean;
  buildArgs: Record<string, string>;
  labels: Record<string, string>;
  /** `os/arch[/variant]`; empty: the node's. */
  platform: string;
  node: Platform;
  noCache: boolean | string[];
  /** Names of `--build-context`. */
  contexts: string[];
}

/** An external image or named context that a stage is based on or copies from. */
export interface ExternalSource {
  /** Equal for equal sources. */
  key: string;
  kind: "image" | "context";
  /** A fully qualified image name, `docker.io/library/alpine:latest`; or the name of `--build-context`. */
  name: string;
  /** As written in the Dockerfile. */
  original: string;
  platform: Platform;
  /** The first instruction that references it. */
  lines: LineRange;
}

/** The base of a stage. */
export type Base =
  | { kind: "scratch" }
  | { kind: "stage"; index: number }
  | { kind: "external"; source: ExternalSource };

/** What a step reads files from. */
export type FileOrigin =
  /** The build's context. */
  { kind: "context" } | Base;

/** A stage that the target needs, before its instructions are planned. */
export interface SelectedStage {
  index: number;
  /** For the names of steps: `build`, `stage-1`; empty where there is only one stage. */
  name: string;
  stage: Stage;
  base: Base;
  platform: Platform;
  /** `ONBUILD` instructions of the base, which run first. */
  triggers: Instruction[];
  /** A `--build-context` with the stage's name replaces it, so none of its instructions run. */
  replaced: boolean;
  noCache: boolean;
}

/** An instruction's effect on the file system. */
export type Step = RunStep | FilesStep;

interface StepBase {
  /** As BuildKit names it: `[build 2/5] RUN make`. */
  name: string;
  lines: LineRange;
  noCache: boolean;
}

/** A command in a container. */
export interface RunStep extends StepBase {
  kind: "run";
  /** Includes the shell, for the shell form. */
  arguments: string[];
  /** `NAME=value`: the image's variables and build arguments. */
  environment: string[];
  workingDirectory: string;
  user: string;
  /** Empty: the request's network. */
  network: "" | "none" | "host";
  /** `--security=insecure` */
  insecure?: true;
  mounts: StepMountPlan[];
  /** A here-document that is a script of its own, with a `#!` line; mounted in {@link SCRIPT_DIRECTORY}. */
  script: { name: string; content: string } | undefined;
}

/** `RUN --mount`, with all defaults filled in. */
export interface StepMountPlan {
  type: "bind" | "cache" | "tmpfs" | "secret" | "ssh";
  target: string;
  origin: FileOrigin;
  /** Absolute within the origin. */
  source: string;
  readOnly: boolean;
  id: string;
  sharing: string;
  uid: number;
  gid: number;
  mode: number;
  /** Bytes; 0: no limit. */
  size: number;
  required: boolean;
  /** The environment variable of a secret; empty: it is a file. */
  env: string;
}

/** `COPY`, `ADD` and `WORKDIR`. */
export interface FilesStep extends StepBase {
  kind: "files";
  actions: FilesAction[];
  /** `--link`: the layer does not depend on the previous layers. */
  link: boolean;
}

/** One of the changes to files that a step makes, in order. */
export type FilesAction =
  | (CopyTarget & {
      kind: "copy";
      origin: FileOrigin;
      /** Absolute within the origin, with wildcards. */
      paths: string[];
      exclude: string[];
      parents: boolean;
      /**
       * Whether sources are extracted: never, if they are archives, or always, in which case they must be
       * archives.
       */
      unpack: "never" | "archives" | "always";
    })
  | (CopyTarget & { kind: "url"; url: string; fileName: string; checksum: string; unpack: boolean })
  | (CopyTarget & {
      kind: "git";
      url: string;
      ref: string;
      subdirectory: string;
      checksum: string;
      keepGitDir: boolean;
      submodules: boolean;
      exclude: string[];
    })
  | (CopyTarget & { kind: "inline"; name: string; content: string })
  | { kind: "directory"; path: string; owner: string };

/** Where files are copied to. */
export interface CopyTarget {
  /** Absolute; a trailing slash marks a directory. */
  target: string;
  /** `name[:group]` or ids; empty: root. */
  owner: string;
  /** Octal or symbolic; empty: the source's. */
  mode: string;
}

/** An instruction with its planned step. */
export interface PlannedInstruction {
  text: string;
  lines: LineRange;
  /** Comes from the base image's `ONBUILD`. */
  trigger: boolean;
  /** Undefined where only the configuration changes. */
  step: Step | undefined;
  /**
   * The image after this instruction; undefined for metadata instructions beyond the limit of intermediate
   * images.
   */
  image: Image | undefined;
}

/** A stage with all of its steps. */
export interface PlannedStage {
  selected: SelectedStage;
  /** The name of the step that provides the base image: `[build 1/5] FROM …`; empty for other bases. */
  baseName: string;
  /** The image before the first instruction. */
  baseImage: Image;
  instructions: PlannedInstruction[];
  image: Image;
  /** Variables for the stages that are based on it: the image's environment and arguments. */
  variables: Map<string, string>;
  /** Declared arguments, in order. */
  args: Map<string, string | undefined>;
  /** Whether `variables` is complete; false if the base image is unknown. */
  knowsVariables: boolean;
}

/** Where the script of {@link RunStep} is mounted. */
export const SCRIPT_DIRECTORY = "/dev/pipes/";
