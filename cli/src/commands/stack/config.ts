import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import { withDependencies } from "../../compose/dependencies.ts";
import type { VariableUse } from "../../compose/variables.ts";
import type { Context } from "../../context.ts";
import { formatList, type ListView } from "../../output/listing.ts";
import { loadWithEnv } from "./env-values.ts";
import { collectFiles, type FileOptions, loadFiles, projectOptions } from "./files.ts";

type ConfigOptions = FileOptions & {
  composeFile?: string[];
  skipInterpolation?: boolean;
  interpolate: boolean;
  variables?: boolean;
  format?: "yaml" | "json";
};

const VARIABLES: ListView<VariableUse> = {
  fields: {
    Name: ({ Name }) => Name,
    Required: ({ Required }) => Required,
    DefaultValue: ({ DefaultValue }) => DefaultValue,
    PresenceValue: ({ PresenceValue }) => PresenceValue,
  },
  headings: { PresenceValue: "ALTERNATE VALUE" },
  columns: ["Name", "Required", "DefaultValue", "PresenceValue"],
};

/** `creel stack config` */
export function config(command: Command, bind: Bind): void {
  projectOptions(command.argument("[service...]", "only these services, and those that they depend on"))
    .option("-c, --compose-file <path>", "the same as --file", collectFiles)
    .option("--skip-interpolation", "do not replace variables")
    .addOption(new Option("--no-interpolate").hideHelp())
    .option("--variables", "list the variables that the files use, with their defaults")
    .addOption(new Option("--format <format>", "how to write it (default: yaml)").choices(["yaml", "json"]))
    .action(bind(run));
  examples(
    command,
    "creel stack config",
    "creel stack config -c compose.yaml -c production.yaml",
    "creel stack config --variables",
  );
}

async function run(context: Context, named: string[], o: ConfigOptions): Promise<void> {
  const raw = Boolean(o.variables || o.skipInterpolation || !o.interpolate);
  const file = o.composeFile ? [...o.composeFile, ...(o.file ?? [])] : o.file;
  const { model, variables } =
    context.environment && !raw
      ? await loadWithEnv(context, o, { services: named }, { mayBeOffline: true })
      : loadFiles(context, { ...o, file }, { raw, services: named });
  const { render, serialize } = await import("../../compose/render.ts");
  if (o.variables) {
    const sorted = [...variables].sort(([a], [b]) => (a < b ? -1 : 1));
    if (o.format) return void process.stdout.write(serialize(Object.fromEntries(sorted), o.format));
    const uses = sorted.map(([, use]) => use);
    for (const line of await formatList(uses, VARIABLES, { trunc: false })) context.print(line);
    return;
  }
  const keys = named.length > 0 ? withDependencies(named, model.services) : undefined;
  const services = Object.fromEntries(
    Object.entries(model.services).filter(([key]) => keys?.has(key) ?? true),
  );
  process.stdout.write(render({ ...model, services }, raw, o.format));
}
