import { CreelError } from "@creel/shared/errors";
import { DockerfileError } from "../parse/error.ts";
import type { Dockerfile, LineRange } from "../parse/types.ts";
import { type Platform, parsePlatform } from "../values/platform.ts";
import { automaticArguments } from "./arguments.ts";
import { PlanChecks } from "./checks.ts";
import type { PlanOptions } from "./types.ts";
import { type Lookup, Words } from "./words.ts";

/** Limits the memory for the copies of the image that stages and steps hold. */
const MAX_COPIED_BYTES = 256 << 20;

/** What all stages of a Dockerfile share while they are planned. */
export class Scope {
  readonly dockerfile: Dockerfile;
  readonly options: PlanOptions;
  /** The platform that the image is for. */
  readonly platform: Platform;
  /** Automatic arguments, and those before the first `FROM`. */
  readonly globals: Map<string, string>;
  readonly words: Words;
  readonly checks: PlanChecks;
  /** The estimated memory of the copies that {@link countCopy} has counted. */
  copiedBytes = 0;

  /** Creates a scope, with the arguments before the first `FROM`. */
  static create(dockerfile: Dockerfile, options: PlanOptions): Scope {
    const scope = new Scope(dockerfile, options);
    const { globals } = scope;
    for (const { args, lines } of dockerfile.globalArgs) {
      for (const { key, value } of args) {
        const expanded =
          options.buildArgs[key] ??
          (value === undefined ? undefined : scope.expand(value, (name) => globals.get(name), lines));
        if (expanded !== undefined) globals.set(key, expanded);
      }
    }
    return scope;
  }

  private constructor(dockerfile: Dockerfile, options: PlanOptions) {
    this.dockerfile = dockerfile;
    this.options = options;
    this.checks = new PlanChecks(dockerfile.checks);
    this.words = new Words(dockerfile.directives.escape?.value ?? "\\");
    this.platform = options.platform === "" ? options.node : parsePlatform(options.platform, options.node);
    const target = options.target || dockerfile.stages.at(-1)?.name || "";
    this.globals = automaticArguments(options.node, this.platform, target, options.buildArgs);
  }

  /** Expands the variables of a word and removes its quotes; a syntax error names the lines. */
  expand(word: string, variables: Lookup, lines: LineRange): string {
    return this.attempt(lines, () => this.words.expand(word, variables));
  }

  /**
   * Adds the estimated memory of an image copy, from its number of history entries and of variables and
   * labels.
   */
  countCopy(history: number, variables: number): void {
    this.copiedBytes += 8 * history + 80 * variables;
    if (this.copiedBytes > MAX_COPIED_BYTES) throw new CreelError("too_complex", { what: "the Dockerfile" });
  }

  /** An error that shows `lines` of the Dockerfile. */
  error(message: string, lines: LineRange): DockerfileError {
    return new DockerfileError(message, this.dockerfile, [lines]);
  }

  /** Runs `action`, and attaches `lines` to its error. */
  attempt<T>(lines: LineRange, action: () => T): T {
    try {
      return action();
    } catch (error) {
      if (error instanceof DockerfileError || !(error instanceof Error)) throw error;
      throw this.error(error.message, lines);
    }
  }
}
