import { invalid } from "@creel/shared";
import { MAX_API_VERSION } from "@creel/shared/api/system";
import { EVENT_FILTERS, eventMatches } from "@creel/shared/filters";
import type { FastifyReply } from "fastify";
import { TASK } from "../backend/events.ts";
import type { ApiContext } from "../context.ts";
import { eventFormatOf } from "../http/event-format.ts";
import { parseFilters } from "../http/filters.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, openStream, write } from "../http/stream.ts";
import { parseTimestamp } from "../http/time.ts";
import { dockerVersion, hasVersion, MIN_VERSION } from "../http/version.ts";
import { goArchitecture } from "../map/architecture.ts";
import { toEvent } from "../map/event.ts";
import { toInfo } from "../map/info.ts";

export function systemHandlers(rest: RestTable, context: ApiContext): void {
  const { cluster, engine, facts } = context;

  const ping = (reply: FastifyReply) => {
    const { state, isManager } = cluster.local();
    return reply
      .header("builder-version", "2")
      .header("cache-control", "no-cache, no-store, must-revalidate")
      .header("pragma", "no-cache")
      .header("swarm", state === "active" ? `active/${isManager ? "manager" : "worker"}` : state)
      .type("text/plain; charset=utf-8");
  };
  rest.add("GET /_ping", "read:system", (_request, reply) => ping(reply).send("OK"));
  rest.add("HEAD /_ping", "read:system", (_request, reply) =>
    ping(reply).header("content-length", "0").send(""),
  );

  rest.add("GET /version", "read:system", async () => {
    const info = await engine.engine.info({});
    const architecture = goArchitecture(info.architecture);
    const common = {
      ApiVersion: MAX_API_VERSION,
      MinAPIVersion: MIN_VERSION,
      GitCommit: facts.commit,
      GoVersion: "",
    };
    return {
      Platform: { Name: "Creel" },
      Components: [
        {
          Name: "Engine",
          Version: facts.version,
          Details: {
            ...common,
            Arch: architecture,
            Os: info.osType,
            KernelVersion: info.kernelVersion,
            BuildTime: "",
            Experimental: "false",
          },
        },
        { Name: "creel-engine", Version: info.engineVersion, Details: { GitCommit: facts.commit } },
      ],
      Version: dockerVersion(facts.version),
      ...common,
      Os: info.osType,
      Arch: architecture,
      KernelVersion: info.kernelVersion,
      BuildTime: "",
    };
  });

  rest.add("GET /info", "read:system", () => toInfo(context));

  rest.add("GET /events", "read:system", async (request, reply) => {
    const { query } = request;
    const filters = parseFilters(text(query, "filters"), EVENT_FILTERS);
    const since = parseTimestamp("since", text(query, "since"));
    const until = parseTimestamp("until", text(query, "until"));
    if (until !== "0" && since !== "0" && BigInt(until) < BigInt(since)) {
      throw invalid("`since` time cannot be after `until` time");
    }
    const signal = disconnectSignal(reply.raw);
    const { contentType, encode } = eventFormatOf(request);
    const hasLegacyFields = !hasVersion(request, "1.52");
    const response = openStream(reply, contentType);
    const tasks = filters.has(TASK) || (filters.get("type")?.includes(TASK) ?? false);
    // if `since` or `until` is given, retained events are replayed first
    const from = since === "0" && text(query, "since") + text(query, "until") !== "" ? "1" : since;
    for await (const event of context.events.read(from, until, tasks, signal)) {
      if (eventMatches(filters, event) && !(await write(response, encode(toEvent(event, hasLegacyFields)))))
        break;
    }
    response.end();
  });
}
