import type { Instruction, Stage } from "../parse/types.ts";

/** Finds stages by the names that `FROM`, `COPY --from`, `--mount=from=` and `--target` use. */
export class StageIndex {
  readonly #stages: Stage[];
  readonly #byName: Map<string, Stage[]>;

  constructor(stages: Stage[]) {
    this.#stages = stages;
    this.#byName = Map.groupBy(stages, ({ name }) => name);
  }

  /** The last stage with this name before index `end`. */
  byName(name: string, end = this.#stages.length): number | undefined {
    if (name === "") return undefined;
    return this.#byName.get(name.toLowerCase())?.findLast(({ index }) => index < end)?.index;
  }

  /** A stage by its number or name. */
  find(text: string): number | undefined {
    if (/^\d+$/.test(text)) return this.#stages[Number(text)]?.index;
    return this.byName(text);
  }

  names(): string[] {
    return this.#stages.map(({ name }) => name).filter((name) => name !== "");
  }
}

/** The sources that an instruction names: `COPY --from` and `RUN --mount=from=`. */
export function namedSources(instruction: Instruction): string[] {
  if (instruction.name === "COPY" || instruction.name === "ADD")
    return instruction.from === "" ? [] : [instruction.from];
  if (instruction.name !== "RUN") return [];
  return instruction.mounts.map(({ options }) => options.from ?? "").filter((from) => from !== "");
}
