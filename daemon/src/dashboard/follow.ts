import type { ApiContext } from "@creel/api";
import { changesOf, type Manager } from "@creel/manager";
import { messageOf, type Timer } from "@creel/shared";
import { DASHBOARDS, dashboardOf } from "@creel/shared/kinds/dashboard";

const RETRY_MS = 5_000;

/**
 * Serves the shared dashboard on this manager while it is published, until the returned function is called.
 */
export function followDashboard(
  context: ApiContext,
  manager: Manager,
  proxy: { setDashboardPort(port: number | undefined): void; setDashboardStandby(isStandby: boolean): void },
): () => void {
  let served: { port: number; close(): void } | undefined;
  let pending = Promise.resolve();
  let retry: Timer | undefined;
  let isStopped = false;
  const isWanted = () => !isStopped && dashboardOf(manager.view()) !== undefined;

  function close(): void {
    if (!served) return;
    proxy.setDashboardPort(undefined);
    served.close();
    served = undefined;
  }

  async function reconcile(): Promise<void> {
    if (!isWanted()) return close();
    // loaded only if it is used, which saves memory
    served ??= await (await import("./serve.ts")).serveDashboard(context, manager, (hasLeader) =>
      proxy.setDashboardStandby(!hasLeader),
    );
    if (isWanted()) proxy.setDashboardPort(served.port);
  }

  function update(): void {
    retry?.cancel();
    pending = pending.then(reconcile).catch((error: unknown) => {
      context.logger.error({ error: messageOf(error) }, "cannot serve the dashboard; retrying");
      retry = context.clock.after(RETRY_MS, update);
    });
  }

  const unsubscribe = manager.onChange((changes) => {
    if (changes.full || changesOf(DASHBOARDS, changes).length > 0) update();
  });
  update();
  return () => {
    isStopped = true;
    unsubscribe();
    close();
    // for a server that is starting
    update();
  };
}
