import { isCreelError, messageOf, sleep } from "@creel/shared";
import type { ContainerStats } from "@creel/shared/gen/engine/v1/container.ts";
import type { ApiContext } from "../context.ts";
import { flag, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, openStream, writeLine } from "../http/stream.ts";
import { hasVersion } from "../http/version.ts";
import { toStats } from "../map/stats.ts";
import { resolveComposeName } from "../stacks/compose-names.ts";

const INTERVAL_MS = 1_000;

/** Resource usage: once, or every second until the client disconnects or the container is removed. */
export function containerStatsHandlers(rest: RestTable, context: ApiContext): void {
  const { containers } = context.engine;

  rest.add(
    "GET /containers/:id/stats",
    { access: "read:container", forwarded: true },
    async (request, reply) => {
      const { query } = request;
      const signal = disconnectSignal(reply.raw);
      const pause = () => sleep(context.clock, INTERVAL_MS, signal);
      const first = await containers.stats({ id: await resolveComposeName(context, request.params.id) });
      const { id } = first;
      const show = (now: ContainerStats, before?: ContainerStats) => ({
        ...toStats(now, before),
        ...(hasVersion(request, "1.52") && { os_type: "linux" }),
      });
      if (text(query, "stream") !== "" && !flag(query, "stream")) {
        if (flag(query, "one-shot") || !first.running) return show(first);
        await pause();
        return show(await containers.stats({ id }), first);
      }
      const raw = openStream(reply, "application/json");
      let before: ContainerStats | undefined;
      let now = first;
      try {
        while (!signal.aborted && (await writeLine(raw, show(now, before)))) {
          await pause();
          [before, now] = [now, await containers.stats({ id })];
        }
      } catch (error) {
        if (!isCreelError(error, "no_such_container"))
          context.logger.warn({ error: messageOf(error), container: id }, "cannot read a container's stats");
      }
      raw.end();
    },
  );
}
