// A preview shares nothing with other stacks, whoever deploys it: an admin's files may name production's volumes and secrets.

import { type CreelError, conflict, invalid } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { previewOf } from "@creel/shared/kinds/previews";
import { hasDriver, matchesStack, ownersOf } from "@creel/shared/owners";
import { sharedWith } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { factsIn } from "@creel/shared/service-facts";
import { joinedServices, STACK_LABEL } from "@creel/shared/stack";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import { SECRETS_AND_CONFIGS } from "../../../state/secrets-and-configs.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** Rejects settings that are forbidden in previews, and moving a service into or out of a preview. Returns warnings. */
export function checkIsolation(
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
  view: StoreView,
): string[] {
  const [preview, before] = [spec, existing].map((each) => previewOf(view, each?.labels[STACK_LABEL]));
  if (existing && preview !== before)
    throw invalid(
      `service ${spec.name} cannot ${before ? "leave" : "join"} the preview ${(before ?? preview)?.id}`,
    );
  if (!preview) return [];
  if (preview.state === "removing") throw beingRemoved(preview);
  const found = [...new Set([...forbiddenIn(spec, preview.id, view), ...unsharedIn(spec, preview, view)])];
  if (found.length > 0)
    throw invalid(`service ${spec.name} belongs to a preview, and cannot have ${found.join("; ")}`);
  const isExpected =
    existing || factsIn(spec.labels).runOf !== undefined || currentDeployment(view, preview.id);
  return isExpected
    ? []
    : [`stack ${preview.id} is a preview: service ${spec.name} expires with it, and so does its data`];
}

/** The error for changing a preview during its removal. */
export function beingRemoved({ id }: Preview): CreelError {
  return conflict(`the preview ${id} is being removed: see creel preview ls`);
}

function forbiddenIn(spec: ServiceSpec, stack: string, view: StoreView): string[] {
  const { endpoint, task } = spec;
  // another stack's name may begin with the preview's
  const isOwn = (name: string, owners: (string | undefined)[]) =>
    name.startsWith(`${stack}_`) && owners.every((owner) => (owner ?? stack) === stack);
  const inMount = (mount: Mount): string | false => {
    const { source, type, readOnly } = mount;
    if (!isNamedVolume(mount))
      return type === "bind" && !readOnly && `write access to the host path ${source}`;
    const isPlain = !hasDriver(mount.volumeDriver, mount.volumeOptions);
    if (isPlain && isOwn(source, ownersOf(view, { kind: "volume", name: source }))) return false;
    return `the volume ${source}: a preview's volumes must be plain local volumes that begin with ${stack}_`;
  };
  return [
    Boolean(endpoint?.ports.length) && "published ports",
    task.hostNetwork && "host networking",
    hasSchedule(spec) && "a schedule",
    spec.mode?.$case.startsWith("global") && "a task on every node",
    task.reservations !== undefined && "reserved devices or resources",
    ...task.container.mounts.map(inMount),
    ...joinedServices(task.container).map(
      (name) => !isOwn(name, [stackOf(view.serviceByName(name))]) && `the namespaces of ${name}`,
    ),
  ].filter((text) => typeof text === "string");
}

/** The networks, secrets and configs that are not the preview's, and that no admin has shared with it. */
function unsharedIn({ task }: ServiceSpec, { id: stack, prefix }: Preview, view: StoreView): string[] {
  const used = [
    ...task.networks.map(({ target }) => ["network", view.network(target)] as const),
    ...SECRETS_AND_CONFIGS.flatMap((kind) =>
      kind.refs(task).map(({ id }) => [kind.name, kind.get(view, id)] as const),
    ),
  ];
  return used.flatMap(([kind, object]) => {
    if (!object) return [];
    const { name } = object.spec;
    const isOwn =
      stackOf(object) === stack || (stackOf(object) === undefined && name.startsWith(`${stack}_`));
    const isShared = sharedWith(object.spec).some((given) => matchesStack(given, stack));
    return isOwn || isShared ? [] : `the ${kind} ${name}, unless that has the label creel.stacks=${prefix}-*`;
  });
}
