// The summary that `creel up` and `creel plan up` print before changing anything, and the rules for when it needs confirmation.

import { hostname } from "node:os";
import { relative, resolve, sep } from "node:path";
import type { ServiceSpec } from "@creel/shared/api/services";
import type { StackSource } from "@creel/shared/api/stack-records";
import type { DeployBody } from "@creel/shared/api/stacks";
import { isWithin } from "@creel/shared/data-files";
import { DATABASE_PORTS } from "@creel/shared/databases";
import { repositoryName } from "@creel/shared/losses";
import { classifyMount } from "@creel/shared/mount-kinds";
import { factsIn } from "@creel/shared/service-facts";
import type { LoadedStack } from "../../compose/load.ts";
import type { DeployedMount } from "../../compose/paths/known.ts";
import type { DataNotice } from "../../compose/paths/upload.ts";
import type { Context } from "../../context.ts";
import { findEnvironments } from "../../environments/file.ts";
import { Exit } from "../../error.ts";
import { engineMount } from "../../policy.ts";
import { confirm } from "../../prompt.ts";
import { addressOf } from "../../rest/address.ts";
import type { Client } from "../../rest/client.ts";
import type { PreparedDeployment } from "./prepared.ts";
import { workstationOf } from "./workstation.ts";

/** Effects of a deployment that the user may not expect. */
export interface Summary {
  /** How the files or the project differ from the previous deployment. */
  Differences: string[];
  /** Newly published ports. */
  Ports: string[];
  Data: DataNotice[];
  /** Whether `up` asks for confirmation. */
  NeedsConsent: boolean;
}

/** The fields of a service spec that the summary reads. */
interface Spec {
  Name: string;
  Labels?: Record<string, string> | null;
  EndpointSpec?: ServiceSpec["EndpointSpec"];
  TaskTemplate: { ContainerSpec: { Mounts?: DeployedMount[] | null } };
}

/** The files and the project of a deployment. */
export function sourceOf(
  { files, folder }: Pick<LoadedStack, "files" | "folder">,
  context: Pick<Context, "environment" | "workstation">,
): StackSource {
  const { environment } = context;
  const workstation = workstationOf(context);
  const inProject = (path: string) =>
    relative(folder, resolve(workstation.folder, path)).split(sep).join("/");
  return {
    Files: files.map((path) => (path === "-" ? "standard input" : inProject(path))),
    Folder: `${hostname()}:${folder}`,
    Repository: workstation.repositoryOf(folder),
    ...(environment && { Project: environment.project }),
    ...(environment && !environment.preview && { Environment: environment.name }),
    Shared: [...(findEnvironments(environment ? workstation.folder : folder)?.values() ?? [])].flatMap(
      ({ shared }) => shared,
    ),
  };
}

/** `Stack shop on cluster prod (ssh://root@a), from compose.yaml, compose.override.yaml` */
export function headingOf(stack: string, cluster: string, { Files }: StackSource): string {
  return `Stack ${stack} on ${cluster}, from ${Files.join(", ")}`;
}

/** Returns a text such as `cluster prod (ssh://root@a)`. */
export async function describeCluster(client: Client): Promise<string> {
  const { Name: node, Swarm } = await client.call("GET /info");
  const { Name, Labels } = Swarm.Cluster?.Spec ?? {};
  const name = Name === "default" ? Labels?.["creel.cluster"] : Name;
  const cluster = name ? `cluster ${name}` : `the cluster of ${node}`;
  return `${cluster} (${addressOf(client.host)})`;
}

/**
 * Returns a warning if the stack was last deployed from another folder of this repository or, without git, from another directory.
 * Another repository is a loss, which the managers check.
 */
export function otherFolderWarning(
  stack: string,
  last: StackSource | undefined,
  own: StackSource,
): string | undefined {
  if (!last) return undefined;
  const key = last.Repository && own.Repository ? "Repository" : "Folder";
  const isOtherRepository =
    key === "Repository" && repositoryName(last[key] ?? "") !== repositoryName(own[key] ?? "");
  return last[key] === own[key] || isOtherRepository
    ? undefined
    : `stack ${stack} was last deployed from ${last[key]}, and this is ${own[key]}: if it is another project, give it its own stack with --project NAME`;
}

/**
 * Compares a deployment with the deployed stack. `removed` names the services it removes. Any `warnings` also require
 * confirmation.
 */
export function summaryOf(
  stack: string,
  prepared: PreparedDeployment,
  source: StackSource,
  removed: string[],
  warnings: string[] = [],
): Summary {
  const last = prepared.memory.Source;
  const desired = prepared.services.map(({ Spec: spec }) => spec as Spec);
  const current = prepared.objects.services
    .map(({ Spec: spec }) => spec as Spec)
    .filter(({ Labels }) => factsIn(Labels).runOf === undefined);
  const untouched = current.filter(({ Name }) => !desired.some((each) => each.Name === Name));
  const isUnrelated =
    !last && !prepared.body.Partial && current.length > 0 && untouched.length === current.length;
  const Differences = [
    otherFolderWarning(stack, last, source),
    isUnrelated &&
      `stack ${stack} currently runs different services (${current.map(({ Name }) => Name).join(", ")}): if this is another project, give it its own stack with --project NAME`,
    last &&
      last.Files.join() !== source.Files.join() &&
      `the last deployment was from ${last.Files.join(", ")}, and this one is from ${source.Files.join(", ")}`,
    ...warnings,
  ].filter((line) => typeof line === "string");
  const Ports = openedPorts(current, desired);
  const Data = [
    ...prepared.resolvedPaths.flatMap(({ notices }) => notices),
    ...unmountedData(
      current.filter(({ Name }) => removed.includes(Name)),
      [...desired, ...untouched.filter(({ Name }) => !removed.includes(Name))],
      prepared,
    ),
  ];
  // The managers ask about a database's port.
  const opensPort = current.length > 0 && openedPorts(current, desired, DATABASE_PORTS).length > 0;
  const isHardToUndo = opensPort || Data.some(({ Kind }) => Kind !== "not sent" && Kind !== "left behind");
  return { Differences, Ports, Data, NeedsConsent: Differences.length > 0 || isHardToUndo };
}

/** Describes each port that is published in `desired` but not in `current`, apart from the container ports in `except`. */
export function openedPorts(current: Spec[], desired: Spec[], except: readonly number[] = []): string[] {
  const textsOf = ({ Name, EndpointSpec }: Spec) =>
    (EndpointSpec?.Ports ?? [])
      .filter(({ TargetPort }) => !except.includes(TargetPort ?? 0))
      .map(({ PublishedPort, TargetPort, Protocol, PublishMode, HostIP }) => {
        const port = PublishedPort
          ? `port ${PublishedPort}/${Protocol || "tcp"}`
          : `a free ${Protocol || "tcp"} port`;
        const nodes = PublishMode === "host" ? "the tasks' nodes" : "every node";
        return `publishing ${port} on ${nodes}${HostIP ? ` at ${HostIP}` : ""} (to ${Name}:${TargetPort})`;
      });
  const open = new Set(current.flatMap(textsOf));
  return desired.flatMap(textsOf).filter((text) => !open.has(text));
}

/** Finds the data that removed services and `--reset-path` leave behind. For a service that stays, that is a loss. */
function unmountedData(
  removed: Spec[],
  after: Spec[],
  { memory, resolvedPaths }: PreparedDeployment,
): DataNotice[] {
  const mountsOf = ({ TaskTemplate }: Spec) => TaskTemplate.ContainerSpec.Mounts ?? [];
  const placeOf = (mount: DeployedMount) => classifyMount(engineMount(mount)).place;
  const isMounted = (mount: DeployedMount) =>
    after
      .flatMap(mountsOf)
      .some(
        (each) =>
          each.Source === mount.Source ||
          (placeOf(each).length > 1 && isWithin(placeOf(each), placeOf(mount))),
      );
  const recorded = memory.Paths.filter(({ Kind }) => Kind !== "configuration");
  const texts = removed.flatMap((spec) =>
    mountsOf(spec).flatMap((mount) => {
      const { Type, Source, ReadOnly } = mount;
      const path = recorded.find(({ Volume, NodePath }) => Source === (Volume ?? NodePath))?.Path;
      const holdsData = Boolean(path) || (Type === "volume" && !ReadOnly);
      if (!Source || !holdsData || isMounted(mount)) return [];
      const subject = `${Type === "volume" ? "volume " : ""}${Source.replace("{{.Task.Slot}}", "*")}${path && path !== Source ? ` (${path})` : ""}`;
      return `${subject} is no longer mounted by ${spec.Name}; its data is kept`;
    }),
  );
  const forgotten = resolvedPaths
    .filter(({ isReset, record }) => isReset && record.NodePath)
    .map(
      ({ shown }) =>
        `${shown} may now be mounted from a different node: the existing data stays on the previous node`,
    );
  return [...new Set([...texts, ...forgotten])].map((Text) => ({ Kind: "left behind", Text }));
}

/** The fields that a deployment adds to its stack's record. */
export function recordOf(
  { resolvedPaths }: PreparedDeployment,
  Source: StackSource,
  ResetEnvironment?: boolean,
): DeployBody["Record"] {
  return {
    Source,
    ResetEnvironment,
    Paths: resolvedPaths.filter(({ isRecorded }) => isRecorded).map(({ record }) => record),
    Reset: resolvedPaths.filter(({ isReset }) => isReset).map(({ record }) => record.Path),
  };
}

/** The lines below the heading. */
export function summaryLines({ Differences, Ports, Data }: Summary): string[] {
  return [...Differences.map((line) => `WARNING: ${line}`), ...Ports, ...Data.map(({ Text }) => Text)].map(
    (line) => `  ${line}`,
  );
}

/**
 * Prints the summary and asks for confirmation if needed. `heading` is set if it was suppressed earlier; the summary is then
 * also suppressed, unless it needs confirmation or concerns data.
 */
export async function confirmSummary(
  { warn }: Context,
  heading: string | undefined,
  summary: Summary,
  { yes }: { yes?: boolean },
): Promise<void> {
  if (heading !== undefined && !summary.NeedsConsent && summary.Data.length === 0) return;
  for (const line of [...(heading === undefined ? [] : [heading]), ...summaryLines(summary)]) warn(line);
  if (summary.NeedsConsent && !yes) await confirmOnTerminal("Nothing has changed yet.");
}

/** Asks for confirmation and exits with code 1 if the user declines. Does nothing without a terminal. */
export async function confirmOnTerminal(question: string): Promise<void> {
  if (process.stdin.isTTY && process.stderr.isTTY && !(await confirm(question, "--yes"))) throw new Exit(1);
}
