// Names the cluster values that replace a project's local files. Names are per stack in the cluster but per file locally, so
// they can collide.
import { existsSync, readFileSync } from "node:fs";
import { ENV_NAME } from "@creel/shared/env-placeholders";
import { readText, textOf } from "@creel/shared/text";
import { parseEnvFile, withoutEnvComments } from "../compose/env-file.ts";
import type { Service } from "../compose/model.ts";
import { Problems } from "../compose/problems.ts";
import { parseRawEnvFile } from "../compose/project.ts";
import type { Lookup } from "../compose/variables.ts";
import type { ProjectFiles } from "./project.ts";

/** A variable of an `env_file`. */
export interface FileVariable {
  path: string;
  value: string | null;
}

/** The variables of a service's env files; later files win. `onLookup` is called for each variable that a file references. */
export function fileVariables(
  { env_file = [] }: Service,
  lookup: Lookup,
  onLookup?: (name: string, path: string) => void,
): Map<string, FileVariable> {
  const found = new Map<string, FileVariable>();
  for (const { path, format } of env_file) {
    const known: Lookup = (name) => {
      onLookup?.(name, path);
      return lookup(name) ?? found.get(name)?.value ?? undefined;
    };
    const text = existsSync(path) ? textOf(readFileSync(path), path, withoutEnvComments(format)) : "";
    for (const [name, value] of format === "raw"
      ? parseRawEnvFile(text)
      : parseEnvFile(path, text, known, new Problems()))
      found.set(name, { path, value });
  }
  return found;
}

/** The variables that these files take from the shell or `.env`, and whether each is required. */
export function usedVariables(project: ProjectFiles, files: string[]): Map<string, boolean> {
  const { model, lookup } = project.load(files, { namesOnly: true });
  const used = new Map<string, boolean>();
  for (const service of Object.values(model.services)) {
    const inFiles = fileVariables(service, lookup, (name, path) => {
      if (!project.isLocal(path)) used.set(name, false);
    });
    for (const [name, { value }] of inFiles) if (value === null) used.set(name, false);
    for (const [name, value] of [service.environment, service.build?.args].flatMap((all) =>
      Object.entries(all ?? {}),
    ))
      if (value === null) used.set(name, false);
  }
  for (const { Name, Required } of project.load(files, { namesOnly: true, raw: true }).variables.values())
    used.set(Name, Required);
  for (const { environment } of [...Object.values(model.secrets), ...Object.values(model.configs)])
    if (environment) used.set(environment, true);
  return used;
}

/** Chooses the names of values, so that different values never share one. */
export class ValueNames {
  /** The local value of each name; undefined if it must stay unset. Never printed or written. */
  readonly values = new Map<string, string | undefined>();
  /** Notes for the user about renamed variables. */
  readonly notes: string[] = [];
  readonly lookup: Lookup;
  readonly #uses: { name: string; service: string; file: string | undefined }[] = [];

  constructor(project: ProjectFiles, files: string[]) {
    this.lookup = project.lookupFor(files);
    for (const [name, isRequired] of usedVariables(project, files)) {
      const value = this.lookup(name);
      if (value !== undefined || !isRequired) this.values.set(name, value);
    }
  }

  /** Records that a service gets a value from an env file. `file` is undefined if the value has another name there. */
  noteUse(name: string, service: string, file: string | undefined): void {
    this.#uses.push({ name, service, file });
  }

  /** The values that a service which reads this env file does not get under their own name. */
  namesOfOthers(service: string, file: string): string[] {
    const own = this.#uses.filter((use) => use.file === file || (use.file && use.service === service));
    const others = this.#uses.filter((use) => !own.some(({ name }) => name === use.name));
    return [...new Set(others.map(({ name }) => name))].sort();
  }

  /** `wanted` if that is free or has this value, and otherwise a name with the prefix. `source` describes the value. */
  nameFor(wanted: string, value: string, prefix: string, source: string): string {
    const other = variableName(`${prefix}_${wanted}`);
    let name = ENV_NAME.test(wanted) ? wanted : other;
    for (let n = 1; this.values.has(name) && this.values.get(name) !== value; n++)
      name = n === 1 ? other : `${other}_${n}`;
    this.values.set(name, value);
    if (name !== wanted && value !== "") this.notes.push(`In the cluster, ${source} is called ${name}.`);
    return name;
  }
}

/** Converts text to a valid variable name. */
export function variableName(text: string): string {
  return text
    .toUpperCase()
    .replace(/\W/g, "_")
    .replace(/^(?=\d)/, "_");
}

/** Undefined if the file is missing or binary. */
export function textIn(path: string): string | undefined {
  const found = existsSync(path) ? readText(readFileSync(path)) : undefined;
  return found && "text" in found ? found.text : undefined;
}
