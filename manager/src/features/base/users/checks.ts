// Prevents name collisions between stacks: `eu_data` of `shop` and `data` of `shop_eu` have the same full name. If one stack
// adopted the other's object, the other's deployer could read and modify it.
import { CreelError } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { repositoryOf } from "@creel/shared/image-reference";
import { OWNERSHIPS } from "@creel/shared/kinds/owners";
import { directoryOf } from "@creel/shared/kinds/users";
import { matchesStack, Owners, ownershipId } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import type { StoreView } from "../../../state/store/mod.ts";

/** Rejects a newly declared volume that belongs to another stack. */
export function checkVolumeOwners(spec: ServiceSpec, view: StoreView): void {
  const stack = spec.labels[STACK_LABEL];
  if (stack === undefined || !directoryOf(view)) return;
  const known = view.serviceByName(spec.name)?.spec?.task?.container?.mounts ?? [];
  const added = (spec.task?.container?.mounts ?? []).filter(
    ({ source, volumeLabels }) =>
      volumeLabels[STACK_LABEL] === stack && !known.some((mount) => mount.source === source),
  );
  if (added.length === 0) return;
  const owners = new Owners(view, [stack]);
  for (const { source } of added) check(owners, stack, "volume", source, owners.stackOfVolume(source));
}

/** Rejects a deployment whose networks, secrets or configs belong to another stack. */
export function checkObjectOwners(stack: string, content: StackContent, view: StoreView): void {
  if (!directoryOf(view)) return;
  const owners = new Owners(view, [stack]);
  const existing = [
    ...content.networks.map(({ name }) => ["network", view.networkByName(name)?.spec] as const),
    ...content.secrets.map(({ spec }) => ["secret", view.secretByName(spec?.name ?? "")?.spec] as const),
    ...content.configs.map(({ spec }) => ["config", view.configByName(spec?.name ?? "")?.spec] as const),
  ];
  for (const [kind, spec] of existing) if (spec) check(owners, stack, kind, spec.name, owners.stackOf(spec));
}

/**
 * Rejects joining a network with a stack whose name differs only in case, which DNS ignores. Existing attachments are allowed.
 */
export function checkStackCase(spec: ServiceSpec, existing: ServiceSpec | undefined, view: StoreView): void {
  const stack = spec.labels[STACK_LABEL];
  const networksOf = (each: ServiceSpec | undefined) =>
    each?.task?.networks.map(({ target }) => target) ?? [];
  const known = existing?.labels[STACK_LABEL] === stack ? networksOf(existing) : [];
  const added = networksOf(spec).filter((id) => !known.includes(id));
  if (stack === undefined || added.length === 0) return;
  for (const { spec: other } of view.services()) {
    const otherStack = other?.labels[STACK_LABEL];
    const differsInCase = otherStack !== stack && otherStack?.toLowerCase() === stack.toLowerCase();
    if (!differsInCase || other.name === spec.name) continue;
    const shared = networksOf(other).find((id) => added.includes(id));
    if (shared)
      throw new CreelError("name_in_use", {
        message: `the stack ${otherStack} is on the network ${view.network(shared)?.spec?.name} too, and DNS cannot tell its names from those of ${stack}: give one of them another name`,
      });
  }
}

/** Warns if an image name has no stack prefix, but is controlled by another stack's deployer. */
export function imageWarnings(
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
  view: StoreView,
): string[] {
  const [repository, before] = [spec, existing].map((each) =>
    repositoryOf(each?.task?.container?.image ?? ""),
  );
  if (!repository || repository === before) return [];
  const record = view.of(OWNERSHIPS).get(ownershipId("image", repository));
  if (!record?.stack || record.presumed || repository.startsWith(`${record.stack.toLowerCase()}_`)) return [];
  const isOf = (stacks: string[], stack = "") => stacks.some((given) => matchesStack(given, stack));
  const otherDeployer = directoryOf(view)?.users.find(
    ({ stacks }) =>
      isOf(stacks, record.stack) && !isOf(stacks, spec.labels[STACK_LABEL] ?? spec.name.split("_")[0]),
  );
  if (!otherDeployer) return [];
  return [
    `the image ${repository} belongs to the stack ${record.stack}, so the deployer ${otherDeployer.name} decides what is in it; to take the name away: creel user revoke ${otherDeployer.name} --image ${repository}`,
  ];
}

function check(owners: Owners, stack: string, kind: string, name: string, owner: string | undefined): void {
  if (!owner || owner === stack || !name.startsWith(`${stack}_`) || !owners.names.hasDeployer(owner)) return;
  throw new CreelError("name_in_use", {
    message: `the ${kind} ${name} belongs to the stack ${owner}: give that of ${stack} another name, or declare it as external to share it`,
  });
}
