import { toStats } from "@creel/api";
import { subjects } from "@creel/bus";
import { type Clock, type Logger, messageOf, sleep } from "@creel/shared";
import type { ContainerStats } from "@creel/shared/gen/engine/v1/container.ts";
import type { EngineClient } from "@creel/worker";
import type { Names } from "./names.ts";
import type { Publisher } from "./publisher.ts";

export interface StatsDependencies {
  containers: Pick<EngineClient["containers"], "list" | "stats">;
  publisher: Publisher;
  names: Names;
  clock: Clock;
  logger: Logger;
}

/** Publishes the resource usage of all running containers every `intervalMs`, until `signal` aborts. */
export async function publishStats(
  { containers, publisher, names, clock, logger }: StatsDependencies,
  intervalMs: number,
  signal: AbortSignal,
): Promise<void> {
  let before = new Map<string, ContainerStats>();
  while (!signal.aborted) {
    // old stats are useless, so they are not queued for a server
    if (publisher.connection) {
      try {
        const running = await containers.list({ all: false, labels: {} });
        const results = await Promise.allSettled(
          running.containers.map(({ id }) => containers.stats({ id })),
        );
        // a container may have been removed since
        const all = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
        const lines = all.map((now) => `${JSON.stringify(toStats(now, before.get(now.id)))}\n`);
        before = new Map(all.map((now) => [now.id, now]));
        const { cluster, node } = names();
        if (lines.length > 0)
          publisher.add({
            subject: subjects.stats(cluster, node),
            id: `${node}-stats-${clock.now()}`,
            body: lines.join(""),
          });
      } catch (error) {
        logger.debug({ error: messageOf(error) }, "cannot read the containers' stats to publish them");
      }
    }
    await sleep(clock, intervalMs, signal);
  }
}
