import { isCreelError, type Logger, messageOf } from "@creel/shared";
import { REHEARSAL_BRIDGE } from "@creel/shared/owners";
import { type EngineClient, TASK_LABEL } from "@creel/worker";

/** Time allowed for a container to exit after its grace period. */
const KILL_TIMEOUT_MS = 120_000;

/** Stops the containers of tasks, each after its grace period, and returns their ids. */
export async function stopTaskContainers(engine: EngineClient): Promise<string[]> {
  const { containers } = await engine.containers.list({ all: true, labels: { [TASK_LABEL]: "" } });
  return await Promise.all(
    containers.map(async ({ id, spec }) => {
      const timeoutMs = (spec?.stopTimeoutSeconds ?? 0) * 1000 + KILL_TIMEOUT_MS;
      // it may have stopped or gone already
      await engine.containers
        .stop({ id, timeoutSeconds: 0, defaultTimeout: true, signal: "" }, { timeoutMs })
        .catch(() => {});
      return id;
    }),
  );
}

/**
 * Removes the cluster's resources from this node: first task containers, each after its grace period, then their networks.
 * Standalone containers are disconnected from those networks.
 */
export async function removeClusterResources(engine: EngineClient, logger: Logger): Promise<void> {
  const remove = (
    kind: string,
    id: string,
    removal: Promise<unknown>,
    notFound: "no_such_container" | "no_such_network",
  ) =>
    removal.catch((error: unknown) => {
      if (!isCreelError(error, notFound))
        logger.warn({ [kind]: id, error: messageOf(error) }, `could not remove a ${kind} of the cluster`);
    });
  await Promise.all(
    (await stopTaskContainers(engine)).map(async (id) => {
      const removal = engine.containers.remove({ id, force: true, volumes: true });
      await remove("container", id, removal, "no_such_container");
    }),
  );
  const { networks } = await engine.networks.list({});
  const { containers: others } = await engine.containers.list({ all: true, labels: {} });
  const ofCluster = networks.filter(({ driver, name }) => driver === "overlay" || name === REHEARSAL_BRIDGE);
  for (const { id, name } of ofCluster) {
    for (const other of others.filter((container) =>
      container.networks.some(({ network }) => [id, name].includes(network)),
    )) {
      const disconnected = engine.networks.disconnect({ network: id, containerId: other.id, force: true });
      await remove("container", other.id, disconnected, "no_such_container");
    }
    await remove("network", id, engine.networks.remove({ id }), "no_such_network");
  }
}
