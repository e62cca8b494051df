import {
  Placement,
  type SecretReference,
  type Service,
  type ServiceSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { digestOf, withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { specDifferences } from "@creel/shared/spec-differences";
import { credentialsFor } from "@creel/shared/stack";
import { withKeptReplicas } from "../../../state/feature-state/scaling-rule.ts";
import {
  CONFIGS,
  dataOf,
  SECRETS,
  SECRETS_AND_CONFIGS,
  type SecretOrConfigKind,
} from "../../../state/secrets-and-configs.ts";
import type { StoreView } from "../../../state/store/mod.ts";

/** The label with a service's image as its stack's file names it. */
const STACK_IMAGE = "com.docker.stack.image";
const IMAGE_FIELD = "TaskTemplate.ContainerSpec.Image";
const SENT_FIELD = "TaskTemplate.ContainerSpec.SentFiles";

/** The values that secrets and configs are about to get, by kind and name. */
export type NewValues = Map<string, Buffer>;

/** The spec that a deployment gives a service, and what that changes. */
export interface Target {
  spec: ServiceSpec;
  /** Empty if the service has this spec already. */
  differences: string[];
}

/**
 * Resolves a stack's service spec: fills in object ids, carries over retained fields from the current spec, and lists the
 * differences.
 */
export function targetOf(
  view: StoreView,
  wanted: ServiceSpec,
  current: Service | undefined,
  newValues?: NewValues,
  forceUpdate = (current?.spec ?? wanted).task.forceUpdate,
): Target {
  const forced = { ...wanted, task: { ...wanted.task, forceUpdate } };
  const linked = withKeptReplicas(withIds(view, forced), current?.spec);
  if (!current?.spec) return { spec: linked, differences: [] };
  const spec = withKeptParts(linked, current.spec);
  const fields = [
    ...specDifferences(spec, current.spec),
    ...(changesMayEnd(view, spec, current) ? ["MayEnd"] : []),
  ];
  const values = outdatedValues(view, current.spec, newValues);
  const isSameTask = values.length === 0 && !fields.some((field) => field.startsWith("TaskTemplate"));
  return {
    // Reuse the stored task spec, so that an equivalent notation does not replace tasks.
    spec: isSameTask ? { ...spec, task: current.spec.task } : spec,
    differences: [...fields.flatMap((field) => describe(field, spec, current.spec)), ...values],
  };
}

/**
 * Adding `mayEnd` to a running server, deployed by another client or release, is not a change. It is applied with the next
 * update.
 */
function changesMayEnd(view: StoreView, { mayEnd = false }: ServiceSpec, current: Service): boolean {
  if (mayEnd === (current.spec?.mayEnd ?? false)) return false;
  return (
    !mayEnd || view.recordsOfService(current.id).some(({ state }) => state === TaskState.TASK_STATE_COMPLETE)
  );
}

function withIds(view: StoreView, spec: ServiceSpec): ServiceSpec {
  const task = spec.task;
  const linked = (kind: SecretOrConfigKind) =>
    kind.refs(task).map((ref): SecretReference => {
      const object = kind.byName(view, ref.name);
      return { ...ref, id: object?.id ?? "", revision: object?.revision ?? 0 };
    });
  const networks = task.networks.map((use) => ({
    ...use,
    target: view.networkByName(use.target)?.id ?? use.target,
  }));
  const container = { ...task.container, secrets: linked(SECRETS), configs: linked(CONFIGS) };
  return { ...spec, task: { ...task, networks, container } };
}

/** Carries over the digest of an unresolved tag, the platforms that Docker's client added, and the registry credentials. */
function withKeptParts(spec: ServiceSpec, current: ServiceSpec): ServiceSpec {
  const [task, now] = [spec.task, current.task];
  const { image, registryAuth } = task.container;
  const isSameImage =
    now.container.image === image ||
    (!digestOf(image) &&
      withDefaultTag(withoutDigest(now.container.image)) === image &&
      current.labels[STACK_IMAGE] === spec.labels[STACK_IMAGE]);
  const keepsPlatforms = isSameImage && now.placement && !task.placement?.platforms.length;
  const { platforms, imagePlatforms } = now.placement ?? {};
  return {
    ...spec,
    task: {
      ...task,
      placement: keepsPlatforms
        ? Placement.fromPartial({ ...task.placement, platforms, imagePlatforms })
        : task.placement,
      container: {
        ...task.container,
        image: isSameImage ? now.container.image : image,
        registryAuth: registryAuth ?? credentialsFor(image, current),
      },
    },
  };
}

/** The secrets and configs whose value in the spec is outdated. */
export function outdatedValues(view: StoreView, spec: ServiceSpec, newValues?: NewValues): string[] {
  const names = SECRETS_AND_CONFIGS.flatMap((kind) =>
    kind.refs(spec.task).flatMap(({ id, name, revision }) => {
      const object = kind.get(view, id);
      const wanted = newValues?.get(`${kind.name} ${name}`) ?? dataOf(object);
      return !wanted || dataOf(object, revision)?.equals(wanted) ? [] : `${kind.name} ${name}`;
    }),
  );
  return [...new Set(names)];
}

/** Formats a changed field, naming the new image or the changed files. */
function describe(field: string, spec: ServiceSpec, current: ServiceSpec): string[] {
  const [after, before] = [spec.task.container, current.task.container];
  if (field === IMAGE_FIELD) return [`image ${after.image.replace(/(@sha256:\w{12})\w+$/, "$1")}`];
  if (field !== SENT_FIELD) return [field];
  const [is = [], was = []] = [after.sent?.files, before.sent?.files];
  const missingIn = (others: unknown[]) => (each: unknown) =>
    !others.some((other) => JSON.stringify(other) === JSON.stringify(each));
  const changed = [...is.filter(missingIn(was)), ...was.filter(missingIn(is))];
  return changed.length === 0 ? [field] : [...new Set(changed.map(({ source }) => `files ${source}`))];
}
