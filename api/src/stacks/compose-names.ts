import { CreelError, isCreelError, unless } from "@creel/shared";
import { COMPOSE_NAME_LABEL } from "@creel/shared/compose-names";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { Owners } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import type { ApiContext } from "../context.ts";

/**
 * Resolves a Compose container name to the id of the running container that replaces it. Returns `name` if
 * there is none, or if a container really has that name. Requests that stop or remove a container do not use
 * this, so that an old `docker rm -f db` cannot hit a task.
 */
export async function resolveComposeName(context: ApiContext, name: string): Promise<string> {
  const { cluster, engine } = context;
  if (/^([0-9a-f]{12,64})?$/.test(name) || cluster.local().state === "inactive") return name;
  const { containers } = await engine.containers.list({ all: false, labels: { [COMPOSE_NAME_LABEL]: name } });
  if (containers.length === 0) return name;
  const direct = await engine.containers
    .inspect({ id: name })
    .catch(unless("no_such_container", "ambiguous_id"));
  if (direct?.name === name) return name;
  const found = await ofOwner(context, name, containers);
  if (new Set(found.map(({ mergedLabels }) => mergedLabels[SERVICE_LABEL])).size > 1) {
    const names = found.map((container) => container.name).join(", ");
    throw CreelError.withText(
      "conflict",
      `several services have the container name ${name}: use one of ${names}`,
    );
  }
  // during an update, the older container serves the traffic
  return found.toSorted((a, b) => Number(a.createdNanos) - Number(b.createdNanos))[0]?.id ?? name;
}

/** Calls the engine for a container or a Compose container name, with a single request if a container has that name. */
export async function withComposeName<T>(
  context: ApiContext,
  name: string,
  call: (id: string) => Promise<T>,
): Promise<T> {
  // The engine would also take a name such as `db` for the beginning of an id.
  if (/^[0-9a-f]*$/.test(name)) return await call(await resolveComposeName(context, name));
  try {
    return await call(name);
  } catch (error) {
    if (!isCreelError(error, "no_such_container")) throw error;
    const id = await resolveComposeName(context, name);
    if (id === name) throw error;
    return await call(id);
  }
}

/** Environments of one project have the same `container_name`. Only managers know which one owns it. */
async function ofOwner({ cluster }: ApiContext, name: string, containers: Container[]): Promise<Container[]> {
  if (!cluster.local().isManager) return containers;
  const view = await cluster.view();
  if (view.services().some(({ spec }) => spec.name === name)) return [];
  const owner = new Owners(view).get("container-name", name);
  return containers.filter(({ mergedLabels }) => !owner || mergedLabels[STACK_LABEL] === owner.stack);
}
