import { isDeepStrictEqual } from "node:util";
import { isCreelError } from "@creel/shared";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  type NetworkSpec,
  type SecretSpec,
  type Service,
  ServiceSpec,
  TaskSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { digestOf, withoutDigest, withoutTag } from "@creel/shared/image-reference";
import { policyOf, RULE_LABELS } from "@creel/shared/policy";
import { rollbackSpecOf } from "@creel/shared/rollback";
import { credentialsFor, STACK_LABEL } from "@creel/shared/stack";
import type { ImageContext } from "../images/image-digest.ts";
import { storedCredentials, withCredentials } from "../images/stored-credentials.ts";
import { only, unlisted, unlistedLabels } from "./allow-list.ts";
import { checkImageUse, ownsImage } from "./images.ts";
import type { Scope } from "./scope.ts";
import { unlistedInService, unlistedInTask } from "./service-spec.ts";

const REGISTRY_TIMEOUT_MS = 20_000;
/** The two kinds of files that services get. */
export type FileKind = "secret" | "config";

/**
 * Rejects an update of another stack's service, or of one with privileges that the deployer could not give
 * it.
 */
export async function checkUpdate(scope: Scope, images: ImageContext, update: UpdateService): Promise<void> {
  const service = scope.view.service(update.id);
  scope.checkOwns("update the service", service?.spec);
  const existing = service.spec;
  const spec = update.rollback ? rollbackSpecOf(service, update.skipScaling) : update.spec;
  // the leader says that there is nothing to roll back to
  if (!spec) return;
  scope.checkOwns("give another stack the service", spec);
  if (!update.rollback) keepRegistryAuth(spec, existing);
  const granted = unlistedInTask(scope, existing.task);
  if (granted.length === 0) return await checkService(scope, images, spec, existing, update.rollback);
  if (!isOnlyScaled(spec, existing))
    throw scope.refuse(
      `change the service ${spec.name}, except to scale it: an admin has given it ${granted.join(", ")}`,
    );
}

/**
 * Rejects a spec with anything that is not on the allow list, or with an image whose digest does not belong
 * to its name.
 */
export async function checkService(
  scope: Scope,
  images: ImageContext,
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
  isRollback = false,
): Promise<void> {
  refuseUnlisted(scope, `service ${spec.name}`, unlistedInService(scope, spec, existing));
  if (!isRollback && spec.task?.container?.image !== existing?.task?.container?.image)
    await checkImage(scope, images, spec);
  scope.checked.push(spec);
}

async function checkImage(scope: Scope, images: ImageContext, spec: ServiceSpec): Promise<void> {
  const { image = "", registryAuth: auth } = spec.task?.container ?? {};
  checkImageUse(scope, image);
  const digest = digestOf(image);
  if (digest === undefined || ownsImage(scope, image)) return;
  // Nodes remember which digests tasks have run under a tag. Allowing any digest would let the user point
  // that tag to their own build for other users.
  const { found } = await images.cluster.findImages(withoutDigest(image));
  if (found.some((each) => each.image.digest === digest)) return;
  const request = {
    ref: `${withoutTag(image)}@${digest}`,
    registry: images.registry(),
    withConfig: false,
    architectures: [],
  };
  const logins = auth
    ? [auth]
    : storedCredentials(changeableServices(scope), spec.labels[STACK_LABEL], image);
  await withCredentials(logins, (auth) =>
    images.engine.images.resolve({ ...request, auth }, { timeoutMs: REGISTRY_TIMEOUT_MS }),
  ).catch((error: unknown) => {
    if (!isCreelError(error)) throw error;
    throw scope.refuse(
      `run ${image}: no node has this digest under that name, and its registry says: ${error.message}`,
    );
  });
}

/** The user's services, except those to which an admin has given additional privileges. */
export function changeableServices(scope: Scope): Service[] {
  return scope.view
    .services()
    .filter(({ spec }) => scope.owns(spec) && unlistedInTask(scope, spec.task).length === 0);
}

/** The user does not see a service's credentials, so they cannot send them again. */
function keepRegistryAuth({ task }: ServiceSpec, existing: ServiceSpec): void {
  if (task?.container) task.container.registryAuth ??= credentialsFor(task.container.image, existing);
}

function isOnlyScaled(spec: ServiceSpec, existing: ServiceSpec): boolean {
  // the metric determines what Creel reads from the tasks, and `creel why` shows the result
  const [metric, former] = [spec, existing].map((each) => policyOf(each).wantedScaling?.metric);
  if (metric && (metric.port !== former?.port || metric.path !== former.path || metric.name !== former.name))
    return false;
  // `--no-rule` also removes a rule from the containers' labels, but no label may be added or changed
  const labelsOf = ({ task }: ServiceSpec) => task?.container?.labels ?? {};
  if (Object.entries(labelsOf(spec)).some(([name, value]) => value !== labelsOf(existing)[name]))
    return false;
  const withoutRule = (labels: Record<string, string>) =>
    Object.fromEntries(Object.entries(labels).filter(([name]) => !RULE_LABELS.includes(name)));
  // clients do not name the revisions of secrets and configs
  const comparable = ({ task, labels, endpoint }: ServiceSpec) => {
    const copy = TaskSpec.fromPartial(task);
    for (const file of [...copy.container.secrets, ...copy.container.configs])
      Object.assign(file, { revision: 0, fromDriver: undefined });
    const { labels: all, endpoint: ports } = ServiceSpec.fromPartial({ labels, endpoint });
    copy.container.labels = withoutRule(copy.container.labels);
    return [copy, withoutRule(all), ports?.ports ?? []];
  };
  return isDeepStrictEqual(comparable(spec), comparable(existing));
}

/** Rejects a network with a name or option that the deployer may not use. */
export function checkNetwork(scope: Scope, spec: NetworkSpec): void {
  scope.checkNew("network", spec);
  const found = unlisted(spec, {
    name: true,
    driver: true,
    internal: true,
    attachable: true,
    ipv6: true,
    noIpv4: true,
    labels: (labels) => unlistedLabels(scope, labels),
    options: (options) =>
      only("the option", /^(encrypted|com\.docker\.network\.driver\.mtu)$/)(Object.keys(options)),
  });
  refuseUnlisted(scope, `network ${spec.name}`, found);
}

/** Rejects a new secret or config with a name or option that the deployer may not use. */
export function checkNewFile(scope: Scope, kind: FileKind, spec: SecretSpec): void {
  scope.checkNew(kind, spec);
  const found = unlisted(spec, {
    name: true,
    templating: true,
    labels: (labels) => unlistedLabels(scope, labels),
  });
  refuseUnlisted(scope, `${kind} ${spec.name}`, found);
}

/** A new value reaches all services that use it, so each of them has to be one that the user may change. */
export function checkFileChange(scope: Scope, kind: FileKind, id: string, spec?: SecretSpec): void {
  const { view } = scope;
  const existing = view[`${kind}s`]().find((object) => object.id === id)?.spec;
  scope.checkOwns(`change the ${kind}`, existing);
  for (const { spec: user } of view.services()) {
    if (!user?.task?.container?.[`${kind}s`].some((reference) => reference.id === id)) continue;
    if (!scope.owns(user) || unlistedInTask(scope, user.task).length > 0)
      throw scope.refuse(
        `change the ${kind} ${existing.name}: the service ${user.name} uses it, which they may not change`,
      );
  }
  // a plugin uses the labels to select the value
  if ((existing as SecretSpec).driver)
    throw scope.refuse(`change the ${kind} ${existing.name}: it has a driver`);
  if (!spec) return;
  scope.checkOwns(`give another stack the ${kind}`, spec);
  const added = Object.entries(spec.labels).filter(([name, value]) => existing.labels[name] !== value);
  refuseUnlisted(scope, `${kind} ${spec.name}`, unlistedLabels(scope, Object.fromEntries(added)));
}

function refuseUnlisted(scope: Scope, object: string, found: string[]): void {
  if (found.length > 0) throw scope.refuse(`give the ${object}: ${found.join(", ")}`);
}
