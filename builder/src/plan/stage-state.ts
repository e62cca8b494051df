import { syntaxError } from "../parse/error.ts";
import type { Instruction } from "../parse/types.ts";
import { recordUse } from "../parse/variables.ts";
import type { Image, ImageConfig } from "./image.ts";
import type { Scope } from "./scope.ts";
import type { Selection } from "./select.ts";
import type { PlannedStage, SelectedStage, Step } from "./types.ts";

/** The comment of history entries, by which tools recognize BuildKit's images. */
const COMMENT = "buildkit.dockerfile.v0";
/** The engine's size limit for an image configuration. */
const MAX_HISTORY = 16 << 20;

/** The state of a stage while its instructions are planned in order. */
export class StageState {
  readonly scope: Scope;
  readonly selection: Selection;
  readonly selected: SelectedStage;
  /** Mutated in place: a copy per instruction would take quadratic time and memory. */
  image: Image;
  /** The variables in scope: the image's environment and the arguments declared so far. */
  readonly variables: Map<string, string>;
  /** Declared arguments, in order; undefined: without a value. */
  readonly args: Map<string, string | undefined>;
  /** Whether the base image's variables are known. */
  readonly knowsVariables: boolean;
  /** ENTRYPOINT resets an inherited CMD, but not one that this stage has set. */
  hasOwnCmd = false;
  readonly #steps: number;
  #step = 0;
  /** The position of each variable in the image's environment. */
  readonly #envIndex = new Map<string, number>();
  #recorded = 0;

  constructor(
    scope: Scope,
    selection: Selection,
    selected: SelectedStage,
    image: Image,
    inherited: Pick<PlannedStage, "variables" | "args" | "knowsVariables"> | undefined,
    isKnown: boolean,
  ) {
    this.scope = scope;
    this.selection = selection;
    this.selected = selected;
    this.image = copyOf(image);
    this.variables = new Map(inherited?.variables);
    this.args = new Map(inherited?.args);
    this.knowsVariables = inherited?.knowsVariables ?? isKnown;
    // the image's variables take precedence over the parent stage's arguments
    for (const [index, entry] of image.config.Env.entries()) {
      const [name, value] = splitVariable(entry);
      this.variables.set(name, value);
      if (!this.#envIndex.has(name)) this.#envIndex.set(name, index);
    }
    this.#countCopy();
    const { stage, triggers, base } = selected;
    const makesLayer = ({ name }: Instruction) => ["ADD", "COPY", "RUN", "WORKDIR"].includes(name);
    const begins = base.kind === "external" && base.source.kind === "image";
    this.#steps = [...triggers, ...stage.instructions].filter(makesLayer).length + (begins ? 1 : 0);
  }

  /** The name of the stage's next step: `[build 2/5] RUN make`. */
  nextName(text: string, trigger: boolean): string {
    this.#step += 1;
    const stage = this.selected.name === "" ? "" : `${this.selected.name} `;
    const number = String(this.#step).padStart(String(this.#steps).length);
    return `[${stage}${number}/${this.#steps}] ${trigger ? "ONBUILD " : ""}${text}`;
  }

  /** Expands the variables of a word of `instruction` and removes its quotes. */
  expand(word: string, instruction: Pick<Instruction, "lines" | "checks">): string {
    const use = recordUse(this.lookup);
    const expanded = this.scope.expand(word, use.variables, instruction.lines);
    const missing = [...use.undefined].filter((name) => !this.args.has(name));
    if (this.knowsVariables)
      this.scope.checks.undefinedVariables(missing, this.variables.keys(), instruction);
    return expanded;
  }

  readonly lookup = (name: string): string | undefined => this.variables.get(name);

  /** The image so far. Later instructions do not change it. */
  snapshot(): Image {
    this.#countCopy();
    return copyOf(this.image);
  }

  #countCopy(): void {
    const { history, config } = this.image;
    this.scope.countCopy(history.length, this.variables.size + Object.keys(config.Labels).length);
  }

  configure(change: Partial<ImageConfig>): void {
    Object.assign(this.image.config, change);
  }

  /** Whether the image's environment has a variable. */
  hasEnv(name: string): boolean {
    return this.#envIndex.has(name);
  }

  /** Sets a variable of the image's environment. */
  setEnv(name: string, value: string): void {
    const { Env } = this.image.config;
    const index = this.#envIndex.get(name) ?? Env.length;
    this.#envIndex.set(name, index);
    Env[index] = `${name}=${value}`;
    this.variables.set(name, value);
  }

  /** Adds an entry to the image's history. `step` creates its layer. */
  record(createdBy: string, step?: Step): void {
    this.#recorded += createdBy.length;
    if (this.#recorded > MAX_HISTORY)
      throw syntaxError(
        `with their variables replaced, the instructions of a stage have more than ${MAX_HISTORY} characters`,
      );
    this.image.history.push({
      created: undefined,
      createdBy,
      author: "",
      comment: COMMENT,
      emptyLayer: step === undefined,
      step,
    });
  }
}

function copyOf(image: Image): Image {
  const { config, history } = image;
  const copied = { Env: [...config.Env], Labels: { ...config.Labels } };
  return { ...image, config: { ...config, ...copied }, history: [...history] };
}

/** `NAME=value` as a pair; the value is empty without `=`. */
export function splitVariable(entry: string): [name: string, value: string] {
  const at = entry.indexOf("=");
  return at < 0 ? [entry, ""] : [entry.slice(0, at), entry.slice(at + 1)];
}
