import { Session } from "node:inspector/promises";
import { getHeapSnapshot } from "node:v8";
import { CreelError, invalid, sleep } from "@creel/shared";
import type { ApiContext } from "../context.ts";
import { integer } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, openStream, sendStream } from "../http/stream.ts";

const DEFAULT_SECONDS = 30;
const MAX_SECONDS = 300;

/** Checks of the machine, metrics, CPU profiles and heap snapshots. */
export function debugHandlers(rest: RestTable, { clock, metrics, examineMachine }: ApiContext): void {
  let busy = false;
  const exclusive = async (work: () => Promise<void>) => {
    if (busy)
      throw new CreelError("conflict", {
        message: "another profile or heap snapshot is in progress: try again when it is complete",
      });
    busy = true;
    try {
      await work();
    } finally {
      busy = false;
    }
  };

  rest.add("GET /creel/doctor", "admin:system", async () => ({
    Findings: (await examineMachine?.()) ?? [],
  }));

  rest.add("GET /metrics", "read:system", async (_request, reply) => {
    const { contentType, text } = await metrics.render();
    return reply.type(contentType).send(text);
  });

  rest.add("GET /debug/profile", "admin:system", (request, reply) => {
    const seconds = integer(request.query, "seconds", DEFAULT_SECONDS);
    if (!(seconds >= 1 && seconds <= MAX_SECONDS)) {
      throw invalid(`seconds must be 1 to ${MAX_SECONDS}`);
    }
    return exclusive(async () => {
      const signal = disconnectSignal(reply.raw);
      const session = new Session();
      session.connect();
      try {
        await session.post("Profiler.enable");
        await session.post("Profiler.start");
        await sleep(clock, seconds * 1000, signal);
        const { profile } = await session.post("Profiler.stop");
        openStream(reply, "application/json").end(JSON.stringify(profile));
      } finally {
        session.disconnect();
      }
    });
  });

  rest.add("GET /debug/heap", "admin:system", (_request, reply) =>
    exclusive(() => sendStream(reply, "application/json", getHeapSnapshot())),
  );
}
