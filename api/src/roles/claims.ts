// Records a stack's ownership of the objects that its deployer creates, before they are created.
import { isDeepStrictEqual } from "node:util";
import { isCreelError } from "@creel/shared";
import type { ControlRequest, ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ServiceSpec, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { OWNERSHIPS, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { type OwnedKind, onlyReads, ownershipId } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import type { PlannedCluster } from "../backend/backend.ts";
import type { Scope } from "./scope.ts";
import { ownsVolume, stackOfSource } from "./volumes.ts";

/** Maximum number of the leader's pending ownership records that are written along with one claim. */
const MAX_PENDING = 500;

/**
 * The write that permanently assigns the object to the stack; none if it already is. It fails if the record
 * has changed since the scope's view.
 */
function claim({ view }: Scope, kind: OwnedKind, key: string, stack: string): ObjectWrite[] {
  const id = ownershipId(kind, key);
  const record = view.of(OWNERSHIPS).get(id);
  if (record?.stack === stack && !record.presumed) return [];
  return [OWNERSHIPS.put({ id, meta: undefined, stack, presumed: false }, record?.meta?.version ?? ABSENT)];
}

/** The task's volumes to which the user has read-only access. */
function onlyReadIn(scope: Scope, task: TaskSpec | undefined): string[] {
  const { granted } = scope;
  return (task?.container?.mounts ?? [])
    .filter(isNamedVolume)
    .map(({ source }) => source)
    .filter((name) => granted.volume(name, true) && !granted.volume(name, false) && !ownsVolume(scope, name));
}

/** The writes for the services that a deployer is about to create or change: their volumes, and what nodes check for their tasks. */
export function serviceClaims(scope: Scope, specs: ServiceSpec[]): ObjectWrite[] {
  const { view, granted, owners } = scope;
  const ungranted = (task: TaskSpec | undefined): string[] => {
    const container = task?.container;
    if (!container) return [];
    return container.mounts
      .filter((mount) => isNamedVolume(mount) && !granted.volume(mount.source, onlyReads(container, mount)))
      .map(({ source }) => source);
  };
  const writes = specs.flatMap(({ name, task }) => {
    const own = ungranted(task).map((source) => [source, stackOfSource(scope, source) ?? ""] as const);
    const service = view.serviceByName(name);
    const record = view.of(SERVICE_LIMITS).get(name);
    // tasks of the current spec may still be started, and the service may roll back to it
    const kept = ungranted(service?.spec?.task).flatMap((source) => {
      const stack = record?.volumes[source];
      return typeof stack === "string" ? [[source, stack] as const] : [];
    });
    const volumes = Object.fromEntries([...kept, ...own]);
    const onlyRead = [
      ...new Set([task, service?.spec?.task].flatMap((each) => onlyReadIn(scope, each))),
    ].sort();
    const isRecorded =
      service && record && isDeepStrictEqual([{ ...record.volumes }, record.onlyRead], [volumes, onlyRead]);
    return [
      ...(isRecorded ? [] : [SERVICE_LIMITS.put({ id: name, meta: undefined, volumes, onlyRead })]),
      ...own.flatMap(([source, stack]) =>
        source.includes("{{") ? [] : claim(scope, "volume", source, stack),
      ),
    ];
  });
  if (writes.length === 0) return [];
  // A service with limits is no evidence of who owns its image, and the leader may not have
  // recorded the owner yet.
  const pending = owners
    .unrecorded()
    .filter(({ kind }) => kind === "image")
    .slice(0, MAX_PENDING);
  const all = [...pending.map((owner) => OWNERSHIPS.put({ ...owner, meta: undefined }, ABSENT)), ...writes];
  return [...new Map(all.map((each) => [`${each.kind} ${each.id}`, each])).values()];
}

/** The write for a secret, config or network that a deployer has created without a stack's label; `id` is the new object's. */
export function objectClaims(scope: Scope, { kind }: ControlRequest, id: string): ObjectWrite[] {
  if (kind?.$case !== "createSecret" && kind?.$case !== "createConfig" && kind?.$case !== "createNetwork")
    return [];
  const { spec } = kind.value;
  const stack = spec && !(STACK_LABEL in spec.labels) && scope.owners.names.of(spec.name);
  const of = ({ createSecret: "secret", createConfig: "config", createNetwork: "network" } as const)[
    kind.$case
  ];
  // overwrites any owner that the leader has presumed meanwhile
  return stack ? [OWNERSHIPS.put({ id: ownershipId(of, id), meta: undefined, stack, presumed: false })] : [];
}

/** Claims a repository for the stack. Returns false if another stack claimed it first. */
export async function claimImage(
  scope: Scope,
  cluster: PlannedCluster,
  repository: string,
  stack: string,
): Promise<boolean> {
  const writes = claim(scope, "image", repository, stack);
  try {
    if (writes.length > 0) await cluster.control(write(writes));
    return true;
  } catch (error) {
    if (!isCreelError(error, "out_of_sequence")) throw error;
    const view = await cluster.view({ linearizable: true });
    return scope.hasStack(view.of(OWNERSHIPS).get(ownershipId("image", repository))?.stack);
  }
}
