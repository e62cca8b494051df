import { isDeepStrictEqual } from "node:util";
import { CreelError, isCreelError } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RemoveStack } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { Deploy, StackContent, StackFile, StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, rollbackTarget, stackValue } from "@creel/shared/kinds/deployment";
import { removableVolumes, withStoredDeclarations } from "@creel/shared/owners";
import type { ImageContext } from "../images/image-digest.ts";
import { limitRecord } from "./created-paths.ts";
import { checkFileChange, checkNetwork, checkNewFile, checkService, type FileKind } from "./objects.ts";
import type { Scope } from "./scope.ts";
import { unlistedInTask } from "./service-spec.ts";
import { managesVolume } from "./volumes.ts";

/**
 * Rejects a deployment that contains anything the deployer could not request directly, since the leader
 * executes it without further checks. A rollback is pinned to the number of the deployment that was checked.
 */
export async function checkDeployment(scope: Scope, images: ImageContext, request: Deploy): Promise<void> {
  checkStack(scope, request.stack);
  const content = request.content ?? rollbackContent(scope, request);
  const { view } = scope;
  for (const spec of content.networks) {
    const existing = view.networks().find((network) => network.spec?.name === spec.name);
    if (!existing) checkNetwork(scope, spec);
    else if (!scope.mayUse(existing.spec)) scope.checkOwns("use the network", existing.spec);
  }
  for (const file of content.secrets) checkFile(scope, request.stack, "secret", file);
  for (const file of content.configs) checkFile(scope, request.stack, "config", file);
  limitRecord(view, request);
  request.locked = {};
  for (const service of content.services) {
    await checkStackService(scope, images, service, request.content === undefined).catch((error: unknown) => {
      if (!isCreelError(error, "not_allowed")) throw error;
      const { name } = service.spec;
      const text = `${service.origin && `${service.origin}: `}${error.message}`;
      // an unchanged service needs no permission, but only the leader can tell whether it changes
      if (!scope.owns(view.serviceByName(name)?.spec)) throw CreelError.withText("not_allowed", text, error);
      request.locked[name] = text;
    });
  }
}

/** Throws unless the stack belongs to the deployer. */
export function checkStack(scope: Scope, stack: string): void {
  if (!scope.hasStack(stack))
    throw scope.refuse(
      `change the stack ${stack}: they have ${scope.stacksText()}${scope.granted.hint("stack", stack)}`,
    );
}

/**
 * Rejects the removal of another user's stack, and limits a removal to the volumes that the deployer could
 * remove individually.
 */
export function limitRemoval(scope: Scope, request: RemoveStack): void {
  const { stack, volumes } = request;
  checkStack(scope, stack);
  if (!volumes) return;
  const selection = withStoredDeclarations(scope.view, stack, { ...volumes, limited: false });
  const existing = removableVolumes(scope.view, stack, selection).volumes.map(({ name }) => name);
  const allowed = [...new Set([...existing, ...selection.declared])].filter((name) =>
    managesVolume(scope, name),
  );
  request.volumes = { ...volumes, limited: true, allowed };
}

function rollbackContent(scope: Scope, request: Deploy): StackContent {
  const { view } = scope;
  const earlier = rollbackTarget(view, request.stack, request.rollbackTo);
  request.rollbackTo = earlier.number;
  const content = contentOf(view, earlier.content);
  // It reads today's values of the stacks that the deployment took its values from.
  if (request.rollbackValues !== "restore")
    for (const { variables } of [...content.services, ...content.secrets, ...content.configs])
      for (const { stack } of variables) checkStack(scope, stack);
  return content;
}

function checkFile(scope: Scope, stack: string, kind: FileKind, { spec, value }: StackFile): void {
  const existing = scope.view[`${kind}s`]().find((object) => object.spec?.name === spec.name);
  if (!existing) {
    checkNewFile(scope, kind, spec);
    return;
  }
  // checked first, so that the response does not reveal whether the user has guessed another stack's value
  scope.checkOwns(`change the ${kind}`, existing.spec);
  const { data } = existing.revisions.find(({ number }) => number === existing.revision)!;
  const isSame =
    stackValue(stack, data).id === value &&
    isDeepStrictEqual({ ...spec.labels }, { ...existing.spec.labels });
  if (!isSame) checkFileChange(scope, kind, existing.id, spec);
}

async function checkStackService(
  scope: Scope,
  images: ImageContext,
  service: StackService,
  isRollback: boolean,
): Promise<void> {
  const spec = withoutIds(service.spec);
  const existing = scope.view.serviceByName(spec.name)?.spec;
  if (existing) scope.checkOwns("update the service", existing);
  else scope.checkNew("service", spec);
  const granted = existing ? unlistedInTask(scope, existing.task) : [];
  if (granted.length > 0)
    throw scope.refuse(`change the service ${spec.name}: an admin has given it ${granted.join(", ")}`);
  await checkService(scope, images, spec, existing, isRollback);
}

/** A deployment finds secrets and configs by their names, whatever ids the request has. */
function withoutIds(spec: ServiceSpec): ServiceSpec {
  const container = spec.task.container;
  const blank = <T>(all: T[]) => all.map((each) => ({ ...each, id: "" }));
  const [secrets, configs] = [blank(container.secrets), blank(container.configs)];
  return {
    ...spec,
    task: { ...spec.task, container: { ...container, secrets: secrets, configs: configs } },
  };
}
