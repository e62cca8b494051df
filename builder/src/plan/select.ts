import { familiarName, formatReference, parseReference } from "@creel/shared/image-reference";
import { parseOnbuild } from "../parse/onbuild.ts";
import { didYouMean } from "../parse/text/suggest.ts";
import type { Instruction, LineRange, Stage } from "../parse/types.ts";
import { parseBoolean } from "../values/boolean.ts";
import { formatPlatform, type Platform, parsePlatform } from "../values/platform.ts";
import type { Scope } from "./scope.ts";
import { namedSources, StageIndex } from "./stage-index.ts";
import type { Base, ExternalSource, KnownImages, SelectedStage } from "./types.ts";

/** The stages that the target needs, in the order of the Dockerfile. */
export interface Selection {
  target: number;
  stages: SelectedStage[];
  /** The external images and contexts that these stages need, by key. */
  externals: Map<string, ExternalSource>;
  /** Resolves the `--from` of an instruction in `stage`. */
  source(name: string, stage: SelectedStage, lines: LineRange): Base;
}

/**
 * Selects the stages to build. The base images' `ONBUILD` instructions may require further stages and images,
 * so call it again with the requested images until `externals` has no new ones.
 */
export function selectStages(scope: Scope, images: KnownImages): Selection {
  return new Selector(scope, images).select();
}

type StageBase = Pick<SelectedStage, "base" | "platform" | "replaced">;

/** A generator that visits a stage, and yields the stages that must be visited first. */
type Visit = Generator<number | undefined, void, void>;

/** Visits stages depth first. Iterative, because a chain may be thousands of stages long. */
function depthFirst(roots: Iterable<number>, visit: (index: number) => Visit): void {
  for (const root of roots) {
    for (const open = [visit(root)]; open.length > 0; ) {
      const { done, value } = open.at(-1)!.next();
      if (done) open.pop();
      else if (value !== undefined) open.push(visit(value));
    }
  }
}

class Selector {
  readonly #scope: Scope;
  readonly #images: KnownImages;
  readonly #stages: Stage[];
  readonly #index: StageIndex;
  readonly #selected = new Map<number, SelectedStage>();
  readonly #externals = new Map<string, ExternalSource>();

  constructor(scope: Scope, images: KnownImages) {
    this.#scope = scope;
    this.#images = images;
    this.#stages = scope.dockerfile.stages;
    this.#index = new StageIndex(this.#stages);
  }

  select(): Selection {
    const target = this.#target();
    this.#rejectCycles();
    depthFirst(this.#scope.options.allStages ? this.#stages.keys() : [target], (index) => this.#add(index));
    const stages = [...this.#selected.values()].sort((a, b) => a.index - b.index);
    const source: Selection["source"] = (name, { index, platform }, lines) =>
      this.#source(name, index, platform, lines);
    return { target, stages, externals: this.#externals, source };
  }

  #target(): number {
    const { target } = this.#scope.options;
    if (target === "") return this.#stages.length - 1;
    const index = this.#index.byName(target) ?? this.#index.find(target);
    if (index !== undefined) return index;
    const hint = didYouMean(target, this.#index.names());
    const { lines } = this.#stages.at(-1)!.from;
    throw this.#scope.error(`target stage "${target}" could not be found${hint}`, lines);
  }

  /** Selects a stage and its dependencies. */
  *#add(index: number): Visit {
    if (this.#selected.has(index)) return;
    const stage = this.#stages[index]!;
    const { base, platform, replaced } = this.#base(stage);
    const { noCache } = this.#scope.options;
    const selected: SelectedStage = {
      index,
      name: this.#isAlone() ? "" : stage.name || `stage-${index}`,
      stage,
      base,
      platform,
      triggers: [],
      replaced,
      noCache: Array.isArray(noCache) ? noCache.some((name) => name.toLowerCase() === stage.name) : noCache,
    };
    this.#selected.set(index, selected);
    if (base.kind === "stage") yield base.index;
    if (replaced) return;
    selected.triggers = this.#triggers(stage, base);
    for (const instruction of [...selected.triggers, ...stage.instructions]) {
      for (const name of namedSources(instruction)) {
        const source = this.#source(name, index, platform, instruction.lines);
        yield source.kind === "stage" ? source.index : undefined;
      }
    }
  }

  #base(stage: Stage): StageBase {
    const { from } = stage;
    const name = this.#expand(from.image, stage);
    if (name === "") throw this.#scope.error(`base name (${from.image}) should not be blank`, from.lines);
    const platform = this.#platform(stage);
    const replacement = this.#replacement(stage);
    if (replacement) return { base: replacement, platform, replaced: true };
    const earlier = this.#index.byName(name, stage.index);
    const base = earlier === undefined ? this.#external(name, platform, from.lines) : this.#stage(earlier);
    return { base, platform, replaced: false };
  }

  /** Expands a word of a stage's `FROM`. */
  #expand(word: string, { from }: Stage): string {
    return this.#scope.expand(word, (name) => this.#scope.globals.get(name), from.lines);
  }

  #platform(stage: Stage): Platform {
    const scope = this.#scope;
    const { platform, lines } = stage.from;
    if (platform === "") return scope.platform;
    const text = this.#expand(platform, stage);
    if (text === "") throw scope.error(`empty platform value from expression ${platform}`, lines);
    return scope.attempt(lines, () => parsePlatform(text, scope.options.node));
  }

  #replacement(stage: Stage): Base | undefined {
    return stage.name === "" ? undefined : this.#context(stage.name, this.#platform(stage), stage.from.lines);
  }

  /**
   * Resolves a stage as a source. If a named context replaces it, only the paths that are read must exist
   * there.
   */
  #stage(index: number): Base {
    return this.#replacement(this.#stages[index]!) ?? { kind: "stage", index };
  }

  #source(name: string, before: number, platform: Platform, lines: LineRange): Base {
    if (name.includes("$")) {
      throw this.#scope.error(
        "variable expansion is not supported for --from, define a new stage with FROM using ARG from global scope as a workaround",
        lines,
      );
    }
    const index = this.#index.find(name);
    if (index !== undefined) {
      if (index < before) return this.#stage(index);
      throw this.#scope.error(
        `cannot copy from stage "${name}", it needs to be defined before current stage "${this.#nameOf(before)}"`,
        lines,
      );
    }
    if (/^\d+$/.test(name)) throw this.#scope.error(`invalid stage index ${name}`, lines);
    return this.#external(name, platform, lines);
  }

  #external(name: string, platform: Platform, lines: LineRange): Base {
    if (name === "scratch") return { kind: "scratch" };
    const reference = parseReference(name);
    const context = this.#context(name, platform, lines);
    if (context) return context;
    if (!reference) {
      const reason = /[A-Z]/.test(name) ? "repository name must be lowercase" : "invalid reference format";
      throw this.#scope.error(`failed to parse stage name "${name}": ${reason}`, lines);
    }
    return this.#require("image", formatReference(reference), name, platform, lines);
  }

  /**
   * The context of `--build-context` that replaces an image or a stage; it may be specific to one platform.
   */
  #context(name: string, platform: Platform, lines: LineRange): Base | undefined {
    if (["scratch", "context"].includes(name.toLowerCase())) return undefined;
    const familiar = familiarName(name);
    const wanted = [`${familiar}::${formatPlatform(platform)}`, familiar];
    const canonical = (context: string) => {
      const [image = "", suffix] = context.split("::");
      return [familiarName(image), suffix].filter((part) => part !== undefined).join("::");
    };
    const { contexts } = this.#scope.options;
    const found = wanted.flatMap((each) => contexts.find((context) => canonical(context) === each) ?? [])[0];
    return found === undefined ? undefined : this.#require("context", found, name, platform, lines);
  }

  #require(
    kind: ExternalSource["kind"],
    name: string,
    original: string,
    platform: Platform,
    lines: LineRange,
  ): Base {
    const key = `${kind} ${name} ${formatPlatform(platform)}`;
    const known = this.#externals.get(key);
    const source = known ?? { key, kind, name, original, platform, lines };
    this.#externals.set(key, source);
    return { kind: "external", source };
  }

  #triggers({ from }: Stage, base: Base): Instruction[] {
    if (this.#scope.attempt(from.lines, () => this.#disablesTriggers())) return [];
    let expressions: string[] = [];
    if (base.kind === "external") expressions = this.#images.get(base.source.key)?.config.OnBuild ?? [];
    if (base.kind === "stage") {
      for (const instruction of this.#stages[base.index]!.instructions)
        if (instruction.name === "ONBUILD") expressions.push(instruction.expression);
    }
    return expressions.map((expression) =>
      this.#scope.attempt(from.lines, () => parseOnbuild(expression, from.lines)),
    );
  }

  #disablesTriggers(): boolean {
    const name = "BUILDKIT_DISABLE_ONBUILD";
    const value = this.#scope.options.buildArgs[name] ?? this.#scope.globals.get(name) ?? "";
    const disabled = value === "" ? false : parseBoolean(value);
    if (disabled === undefined) throw new Error(`invalid ${name} value "${value}"`);
    return disabled;
  }

  /** Whether step names can omit the stage name. */
  #isAlone(): boolean {
    return (
      this.#stages.length === 1 &&
      !this.#stages[0]!.instructions.some(
        (each) => namedSources(each).length > 0 || (each.name === "RUN" && each.mounts.length > 0),
      )
    );
  }

  #nameOf(index: number): string {
    return this.#stages[index]!.name || `stage-${index}`;
  }

  #rejectCycles(): void {
    const states = new Map<number, "open" | "finished">();
    depthFirst(this.#stages.keys(), (index) => this.#follow(index, states));
  }

  *#follow(index: number, states: Map<number, "open" | "finished">): Visit {
    if (states.get(index) === "finished") return;
    const stage = this.#stages[index]!;
    if (states.has(index))
      throw this.#scope.error(
        `circular dependency detected on stage: ${this.#nameOf(index)}`,
        stage.from.lines,
      );
    states.set(index, "open");
    yield this.#index.byName(this.#expand(stage.from.image, stage), index);
    for (const name of stage.instructions.flatMap(namedSources)) yield this.#index.find(name);
    states.set(index, "finished");
  }
}
