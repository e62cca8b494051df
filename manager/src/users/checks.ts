// Keeps a stack from taking as its own what a deployer of another stack has made under the same name: `eu_data` of `shop` and
// `data` of `shop_eu`. That deployer could read and change it.
import { CreelError } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { directoryOf } from "@creel/shared/kinds/users";
import { Owners } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import type { StoreView } from "../store/mod.ts";

/** Refuses a volume that the service newly declares as its stack's. */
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

/** Refuses the networks, secrets and configs of a deployment. */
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

function check(owners: Owners, stack: string, kind: string, name: string, owner: string | undefined): void {
  if (!owner || owner === stack || !name.startsWith(`${stack}_`) || !owners.names.hasDeployer(owner)) return;
  throw new CreelError("name_in_use", {
    message: `the ${kind} ${name} belongs to the stack ${owner}: give that of ${stack} another name, or declare it as external to share it`,
  });
}
