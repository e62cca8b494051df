import type { BuildRequest, Dockerfile, DockerfileWarning } from "@creel/builder";
import { toRange } from "../status.ts";
import type { SubrequestResult } from "./answer.ts";
import { table } from "./table.ts";

type Stage = Dockerfile["stages"][number];
type Instruction = Stage["instructions"][number];
type RunMount = (Instruction & { name: "RUN" })["mounts"][number];

interface Parameter {
  name: string;
  location: { ranges: ReturnType<typeof toRange>[] };
}
interface Argument extends Parameter {
  description?: string;
  value?: string;
}
interface Mounted extends Parameter {
  required?: boolean;
}

/** `docker build --call=outline`: the arguments, secrets and ssh agents that a target uses. */
export function outline(dockerfile: Dockerfile, { target, buildArgs }: BuildRequest): SubrequestResult {
  const stage = findStage(dockerfile.stages, target) ?? dockerfile.stages.at(-1);
  const stages = stage ? withDependencies(dockerfile.stages, stage) : [];
  const args = argumentsOf(dockerfile, stages, buildArgs);
  const secrets = mountsOf(stages, "secret");
  const ssh = mountsOf(stages, "ssh");
  const { name = "", description = "" } = stage ?? {};
  const yes = ({ required }: Mounted) => (required ? "true" : "");
  const title = [...(name || description ? [`TARGET: ${name || "(default)"}`] : [])];
  if (description !== "") title.push(`DESCRIPTION: ${description}`);
  const tables = [
    args.length > 0 &&
      table(
        ["BUILD ARG", "VALUE", "DESCRIPTION"],
        args.map((each) => [each.name, each.value ?? "", each.description ?? ""]),
        3,
      ),
    secrets.length > 0 &&
      table(
        ["SECRET", "REQUIRED"],
        secrets.map((each) => [each.name, yes(each)]),
        3,
      ),
    ssh.length > 0 &&
      table(
        ["SSH", "REQUIRED"],
        ssh.map((each) => [each.name, yes(each)]),
        3,
      ),
  ];
  return {
    json: {
      ...(name !== "" && { name }),
      ...(description !== "" && { description }),
      args,
      secrets,
      ssh,
      sources: [Buffer.from(dockerfile.text).toString("base64")],
    },
    text: [title.length > 0 && `${title.join("\n")}\n`, ...tables]
      .filter((part) => part !== false)
      .join("\n"),
  };
}

function findStage(stages: Stage[], name: string): Stage | undefined {
  if (name === "") return undefined;
  return stages.find((stage) => stage.name === name.toLowerCase()) ?? stages[Number(name)];
}

/** The stage and its dependencies, in Dockerfile order. */
function withDependencies(stages: Stage[], target: Stage): Stage[] {
  const found = new Set<Stage>();
  const visit = (stage: Stage) => {
    if (found.has(stage)) return;
    found.add(stage);
    const before = stages.slice(0, stage.index);
    const names = [stage.from.image, ...stage.instructions.flatMap(sourcesOf)];
    for (const other of names.map((name) => findStage(before, name))) if (other) visit(other);
  };
  visit(target);
  return stages.filter((stage) => found.has(stage));
}

function sourcesOf(instruction: Instruction): string[] {
  if (instruction.name === "COPY") return [instruction.from];
  if (instruction.name !== "RUN") return [];
  return instruction.mounts.map(({ options }) => options.from ?? "");
}

/** Lists each argument at its first declaration. A global value applies if the stage sets none. */
function argumentsOf(
  { globalArgs }: Dockerfile,
  stages: Stage[],
  buildArgs: Record<string, string>,
): Argument[] {
  const words = stages.map(({ from }) => `${from.image} ${from.platform}`).join(" ");
  const used = new Set(words.matchAll(/\$\{?(\w+)/g).map(([, name]) => name));
  const defaults = new Map(globalArgs.flatMap(({ args }) => args).map(({ key, value }) => [key, value]));
  const declared = [
    ...globalArgs.flatMap(({ args, lines }) =>
      args.filter(({ key }) => used.has(key)).map((arg) => ({ ...arg, lines })),
    ),
    ...stages
      .flatMap(({ instructions }) => instructions)
      .flatMap((instruction) =>
        instruction.name === "ARG"
          ? instruction.args.map((arg) => ({ ...arg, lines: instruction.lines }))
          : [],
      ),
  ];
  const found = new Map<string, Argument>();
  for (const { key, value, description, lines } of declared) {
    if (found.has(key)) continue;
    const known = buildArgs[key] ?? value ?? defaults.get(key);
    found.set(key, {
      name: key,
      ...(description && { description }),
      ...(known !== undefined && { value: known }),
      location: locationOf(lines),
    });
  }
  return [...found.values()];
}

function mountsOf(stages: Stage[], type: RunMount["type"]): Mounted[] {
  const found = new Map<string, Mounted>();
  for (const instruction of stages.flatMap(({ instructions }) => instructions)) {
    if (instruction.name !== "RUN") continue;
    for (const { options } of instruction.mounts.filter((mount) => mount.type === type)) {
      const name = options.id ?? (type === "ssh" ? "default" : (options.target?.split("/").at(-1) ?? ""));
      const required = options.required === "" || options.required === "true";
      if (!found.has(name)) {
        found.set(name, { name, ...(required && { required }), location: locationOf(instruction.lines) });
      }
    }
  }
  return [...found.values()];
}

function locationOf(lines: DockerfileWarning["lines"][number]): Parameter["location"] {
  return { ranges: [toRange(lines)] };
}
