import type { Healthcheck } from "./healthcheck.ts";

/** An inclusive range of Dockerfile lines, counted from 1. */
export interface LineRange {
  start: number;
  end: number;
}

/** A Dockerfile as it was written: variables are not expanded, quotes are kept. */
export interface Dockerfile {
  /** The name that errors show. */
  name: string;
  text: string;
  /** `# syntax=`, `# escape=` and `# check=`, if given. */
  directives: Partial<Record<"syntax" | "escape" | "check", { value: string; line: number }>>;
  /** `ARG` before the first `FROM`. */
  globalArgs: ArgInstruction[];
  stages: Stage[];
  warnings: DockerfileWarning[];
  /** From `# check=`, or from the build argument that overrides it. */
  checks: CheckOptions;
}

/** Which build checks warn (`# check=skip=JSONArgsRecommended;error=true`). */
export interface CheckOptions {
  /** Names of disabled rules. */
  skip: "all" | string[];
  /** Names of enabled experimental rules. */
  experimental: "all" | string[];
  /** Warnings fail the build. */
  error: boolean;
}

/** A violation of one of Docker's build checks (https://docs.docker.com/reference/build-checks/). */
export interface DockerfileWarning {
  rule: string;
  description: string;
  url: string;
  message: string;
  lines: LineRange[];
  /** The warning only applies if the stage with this index is built; undefined: it always applies. */
  stage?: number;
}

/** One `FROM` with the instructions after it. */
export interface Stage {
  index: number;
  /** `AS name` in lower case; empty without one. */
  name: string;
  /** From the comment above it, `# NAME description`. */
  description?: string;
  from: FromInstruction;
  instructions: Instruction[];
}

interface Base<Name extends string> {
  name: Name;
  /** The whole instruction as written, continued lines joined, for progress and history: `RUN make && make install`. */
  original: string;
  lines: LineRange;
  /** From a `# check=` directly above it, which applies only to this instruction. */
  checks?: CheckOptions;
}

/** `<<EOF`: its content, without the leading tabs that `<<-` removes. */
export interface Heredoc {
  /** The delimiter, which names the file in `COPY <<app.conf /etc/`. */
  name: string;
  content: string;
  /** False where the delimiter was quoted. */
  expand: boolean;
}

/** A command in shell form (`shell` has the line) or in exec form. */
export interface Command {
  /** Shell form: a single string; exec form: the arguments. */
  arguments: string[];
  shell: boolean;
  heredocs: Heredoc[];
  /** The line is a here-document and nothing else (`RUN <<EOF`): its content is the script. */
  script: boolean;
}

export interface FromInstruction extends Base<"FROM"> {
  image: string;
  platform: string;
}
export interface ArgInstruction extends Base<"ARG"> {
  /** `value` is undefined for `ARG NAME`. */
  args: { key: string; value: string | undefined; description?: string }[];
}
export interface EnvInstruction extends Base<"ENV"> {
  pairs: { key: string; value: string }[];
}
export interface LabelInstruction extends Base<"LABEL"> {
  pairs: { key: string; value: string }[];
}
export interface RunInstruction extends Base<"RUN"> {
  command: Command;
  mounts: RunMount[];
  network: string;
  security: string;
  devices: string[];
}
/**
 * `RUN --mount`: its type and its options by name, unexpanded. Values without variables are already
 * validated.
 */
export interface RunMount {
  type: string;
  options: Partial<
    Record<
      | "target"
      | "source"
      | "from"
      | "id"
      | "sharing"
      | "mode"
      | "uid"
      | "gid"
      | "size"
      | "env"
      | "required"
      | "readonly",
      string
    >
  >;
}
export interface CopyInstruction extends Base<"COPY" | "ADD"> {
  sources: string[];
  heredocs: Heredoc[];
  target: string;
  /** `--from`; COPY only. */
  from: string;
  chown: string;
  chmod: string;
  link: boolean;
  parents: boolean;
  exclude: string[];
  /** ADD only. */
  checksum: string;
  keepGitDir: boolean | undefined;
  unpack: boolean | undefined;
}
export interface CommandInstruction extends Base<"CMD" | "ENTRYPOINT"> {
  command: Command;
}
export interface ShellInstruction extends Base<"SHELL"> {
  shell: string[];
}
/** Instructions with a single string argument. */
export interface TextInstruction extends Base<"WORKDIR" | "USER" | "STOPSIGNAL" | "MAINTAINER"> {
  value: string;
}
/** Instructions with a list of words. */
export interface ListInstruction extends Base<"EXPOSE" | "VOLUME"> {
  values: string[];
}
export interface HealthcheckInstruction extends Base<"HEALTHCHECK"> {
  healthcheck: Healthcheck;
}
export interface OnbuildInstruction extends Base<"ONBUILD"> {
  /** The instruction to run in the child's build, as text. */
  expression: string;
}

export type Instruction =
  | ArgInstruction
  | EnvInstruction
  | LabelInstruction
  | RunInstruction
  | CopyInstruction
  | CommandInstruction
  | ShellInstruction
  | TextInstruction
  | ListInstruction
  | HealthcheckInstruction
  | OnbuildInstruction;
