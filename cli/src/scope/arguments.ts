// Lists the command arguments and options that name objects, so that they can be resolved within an environment.
import type { ScopedObject } from "@creel/shared/api/stack-records";
import type { Argument, Command } from "commander";
import { fullName } from "../command.ts";

/** The kinds of objects that stacks own. */
export type ObjectKind = ScopedObject["Kind"];

/** The kind of object that a name refers to. `any` also covers cluster-wide objects such as nodes. */
export type NameKind = ObjectKind | "container" | "route" | "stack" | "operation" | "kept copy" | "any";

/** How the name is written: alone, as `NAME=3`, as `NAME:PATH`, or in the value of `--mount`, `--secret` or `--network`. */
export type Syntax = "plain" | "assignment" | "path" | "mount" | "reference" | "attachment";

/** An argument or option that contains an object's name. */
export interface Slot {
  kind: NameKind;
  syntax?: Syntax;
  /** The command creates the object. */
  isNew?: true;
  /** The command only reads or attaches to the object, even if it changes something else. */
  isUsed?: true;
}

/** Keyed by argument name or, where that is ambiguous, by command path and argument name. */
const ARGUMENTS: Record<string, Slot> = {
  service: { kind: "service" },
  "service|task": { kind: "service" },
  "service=replicas": { kind: "service", syntax: "assignment" },
  job: { kind: "service" },
  task: { kind: "service" },
  endpoint: { kind: "any" },
  container: { kind: "container" },
  volume: { kind: "volume" },
  network: { kind: "network" },
  secret: { kind: "secret" },
  config: { kind: "config" },
  route: { kind: "route" },
  host: { kind: "route" },
  "new-secret": { kind: "secret", isNew: true },
  "new-config": { kind: "config", isNew: true },
  "volume create name": { kind: "volume", isNew: true },
  "network create name": { kind: "network", isNew: true },
  "network connect network": { kind: "network", isUsed: true },
  "network disconnect network": { kind: "network", isUsed: true },
  "volume cp from": { kind: "volume", syntax: "path", isUsed: true },
  "volume cp to": { kind: "volume", syntax: "path" },
  "cp from": { kind: "container", syntax: "path" },
  "cp to": { kind: "container", syntax: "path" },
  "stack rm stack": { kind: "stack" },
  "preview rm stack": { kind: "stack" },
  "operation cancel number": { kind: "operation" },
  "operation wait number": { kind: "operation" },
  "why any name": { kind: "any" },
  "alert silence name": { kind: "any" },
  "inspect name": { kind: "any" },
};

const used = (kind: NameKind, syntax: Syntax = "plain"): Slot => ({ kind, syntax, isUsed: true });
const CONTAINER_OPTIONS = {
  volume: used("volume", "path"),
  mount: used("volume", "mount"),
  network: used("network", "attachment"),
  volumesFrom: used("container", "assignment"),
};

/** By command, and by the option's attribute. */
const OPTIONS: Record<string, Record<string, Slot>> = {
  run: CONTAINER_OPTIONS,
  create: CONTAINER_OPTIONS,
  "backup restore": { to: { kind: "volume", isNew: true } },
  "volume kept": { remove: { kind: "kept copy" } },
  "service create": {
    name: { kind: "service", isNew: true },
    mount: used("volume", "mount"),
    network: used("network", "attachment"),
    secret: used("secret", "reference"),
    config: used("config", "reference"),
  },
  "service update": {
    mountAdd: used("volume", "mount"),
    networkAdd: used("network", "attachment"),
    networkRm: used("network"),
    secretAdd: used("secret", "reference"),
    secretRm: used("secret"),
    configAdd: used("config", "reference"),
    configRm: used("config"),
  },
};

/** Commands whose lists are filtered to the environment's objects. */
const LISTING = new Set([
  ...["service", "job", "volume", "network", "secret", "config", "route", "stack", "backup", "operation"].map(
    (group) => `${group} ls`,
  ),
  "ps",
  "ls",
  "compose ls",
  "node ps",
  "volume kept",
  "service stats",
  "route logs",
  "backup status",
  "backup restore",
]);

/** The commands that remove whatever matches their filters. */
export const PRUNING = new Set(["prune", "volume prune", "network prune"]);

/** The command without `creel`, `plan` and `container`: `service ls`, `exec`. */
export function pathOf(command: Command): string {
  return fullName(command).replace(/^creel (plan |container )?/, "");
}

/** The slot of an argument; undefined if it names no stack object. */
export function slotOf(command: Command, argument: Argument): Slot | undefined {
  return ARGUMENTS[`${pathOf(command)} ${argument.name()}`] ?? ARGUMENTS[argument.name()];
}

/** The slots of a command's options. */
export function optionSlots(command: Command): [attribute: string, Slot][] {
  return Object.entries(OPTIONS[pathOf(command)] ?? {});
}

export const isListing = (command: Command): boolean => LISTING.has(pathOf(command));

/** Whether the command changes none of the objects that it names. */
export function onlyReads(command: Command): boolean {
  return /^why |^backup (run|verify)$|(^| )(ls|ps|inspect|logs|stats|status|history|wait)$/.test(
    pathOf(command),
  );
}

/** Whether the command names or lists objects that an environment can own. */
export function isScoped(command: Command): boolean {
  return (
    command.registeredArguments.some((argument) => slotOf(command, argument)) ||
    optionSlots(command).length > 0 ||
    isListing(command) ||
    PRUNING.has(pathOf(command))
  );
}

/** Whether the command has `--project`, and so resolves its stack and names itself. */
export function resolvesOwnStack(command: Command): boolean {
  return command.options.some(({ long }) => long === "--project");
}
