import { CreelError, invalid } from "@creel/shared";
import { anyOf, type Filters, labelsMatch } from "@creel/shared/filters";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { Image } from "@creel/shared/gen/engine/v1/engine.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { booleanFilter, nameMatches } from "../http/filters.ts";
import { exposedPortsOf } from "./container-config.ts";
import { namesOf } from "./container-json.ts";

/** Filters of GET /containers/json. */
export const CONTAINER_FILTERS = [
  "ancestor",
  "before",
  "exited",
  "expose",
  "health",
  "id",
  "is-task",
  "isolation",
  "label",
  "name",
  "network",
  "publish",
  "since",
  "status",
  "volume",
] as const;

const STATES = ["created", "restarting", "running", "removing", "paused", "exited", "dead"];
const HEALTHS = ["starting", "healthy", "unhealthy", "none"];

/** Whether the filters require listing containers that are not running. Throws for invalid values. */
export function wantsAll(filters: Filters): boolean {
  for (const state of filters.get("status") ?? []) {
    if (!STATES.includes(state)) {
      throw invalid(`invalid filter 'status=${state}': use one of ${STATES.join(", ")}`);
    }
  }
  for (const code of filters.get("exited") ?? []) {
    if (!/^-?\d{1,10}$/.test(code)) throw new CreelError("invalid_filter", { filter: `exited=${code}` });
  }
  for (const health of filters.get("health") ?? []) {
    if (!HEALTHS.includes(health)) throw new CreelError("invalid_filter", { filter: `health=${health}` });
  }
  return filters.has("status") || filters.has("exited");
}

/** Returns a predicate for the filters; `before` and `since` refer to containers in `all`, and `ancestor` to `images`. */
export function containerPredicate(
  filters: Filters,
  all: Container[],
  images: Image[],
): (container: Container) => boolean {
  const ancestors = images.filter((image) => filters.get("ancestor")?.some((name) => isNamed(image, name)));
  const descendants = images.filter((image) => ancestors.some((ancestor) => descendsFrom(image, ancestor)));
  const createdNanosOf = (key: string) => {
    const wanted = filters.get(key)?.[0];
    if (wanted === undefined) return undefined;
    const found = all.find(({ id, name }) => name === wanted.replace(/^\//, "") || id.startsWith(wanted));
    if (!found) throw new CreelError("no_such_container", { id: wanted });
    return BigInt(found.createdNanos);
  };
  const before = createdNanosOf("before");
  const since = createdNanosOf("since");
  const task = booleanFilter(filters, "is-task");
  return (container) => {
    const state = container.state!;
    const health = state.health || "none";
    const created = BigInt(container.createdNanos);
    return (
      anyOf(filters, "id", (id) => container.id.startsWith(id)) &&
      namesOf(container).some((name) => nameMatches(filters, "name", name)) &&
      labelsMatch(filters, "label", container.mergedLabels) &&
      anyOf(filters, "status", (status) => state.status === status) &&
      anyOf(filters, "exited", (code) => state.status === "exited" && state.exitCode === Number(code)) &&
      anyOf(filters, "health", (wanted) => health === wanted) &&
      anyOf(
        filters,
        "ancestor",
        (image) => hasImage(container, image) || descendants.some(({ id }) => id === container.imageId),
      ) &&
      anyOf(filters, "network", (network) =>
        [
          ...container.endpoints.flatMap((end) => [
            end.networkName === network,
            end.networkId.startsWith(network),
          ]),
          ...container.networks.map((attached) => attached.network === network),
        ].some(Boolean),
      ) &&
      anyOf(filters, "volume", (volume) =>
        container.mounts.some(
          ({ source, target }) => target === volume || source === volume || source.includes(`/${volume}/`),
        ),
      ) &&
      portsMatch(filters, container) &&
      (task === undefined || task === Object.hasOwn(container.mergedLabels, TASK_LABEL)) &&
      (before === undefined || created < before) &&
      (since === undefined || created > since)
    );
  };
}

/** Whether one port matches: `publish` applies to host ports, `expose` to published and exposed container ports. */
function portsMatch(filters: Filters, container: Container): boolean {
  const publish = filters.get("publish") ?? [];
  const expose = filters.get("expose") ?? [];
  if (publish.length + expose.length === 0) return true;
  const exposed = exposedPortsOf(container).map((port) => {
    const [number, protocol = ""] = port.split("/");
    return { containerPort: Number(number), protocol };
  });
  return (
    container.ports.some(({ hostPort, protocol }) =>
      publish.some((wanted) => inRange(wanted, hostPort, protocol)),
    ) ||
    [...container.ports, ...exposed].some(({ containerPort, protocol }) =>
      expose.some((wanted) => inRange(wanted, containerPort, protocol)),
    )
  );
}

function hasImage(container: Container, image: string): boolean {
  const id = container.imageId.replace(/^sha256:/, "");
  const name = container.image;
  if (name === image || name === `${image}:latest` || `${name}:latest` === image) return true;
  return (
    /^[0-9a-f]{4,64}$/.test(image.replace(/^sha256:/, "")) && id.startsWith(image.replace(/^sha256:/, ""))
  );
}

function isNamed({ id, repoTags, repoDigests }: Image, name: string): boolean {
  const hex = /^(?:sha256:)?([0-9a-f]{12,64})$/.exec(name)?.[1];
  const names = [...repoTags, ...repoDigests];
  return hex ? id.startsWith(`sha256:${hex}`) : names.includes(name) || names.includes(`${name}:latest`);
}

/** A derived image's layers and history begin with those of its ancestor, and are longer. */
function descendsFrom(image: Image, ancestor: Image): boolean {
  const steps = ({ history }: Image) => history.map((step) => `${step.createdNanos} ${step.createdBy}`);
  const begins = (all: string[], start: string[]) => start.every((each, i) => all[i] === each);
  if (image === ancestor || image.parent === ancestor.id) return true;
  return (
    ancestor.diffIds.length > 0 &&
    image.history.length > ancestor.history.length &&
    begins(image.diffIds, ancestor.diffIds) &&
    begins(steps(image), steps(ancestor))
  );
}

function inRange(wanted: string, port: number, protocol: string): boolean {
  const [, from, to = from, kind = "tcp"] = /^(\d+)(?:-(\d+))?(?:\/(\w+))?$/.exec(wanted) ?? [];
  if (from === undefined) throw new CreelError("invalid_filter", { filter: wanted });
  return kind === protocol && port >= Number(from) && port <= Number(to);
}
