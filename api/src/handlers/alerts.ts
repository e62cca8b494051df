import { CreelError, invalid, isCreelError } from "@creel/shared";
import {
  type AlertFormat,
  type AlertReceiver,
  NewReceiverSchema,
  NewSilenceSchema,
} from "@creel/shared/api/alerts";
import type { AlertReceiver as StoredReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { ABSENT, write } from "@creel/shared/kind";
import {
  ALERT_MESSAGES,
  ALERT_RECEIVERS,
  ALERT_SILENCES,
  ALERTS,
  ALL_SUBJECTS,
  fromStoredProblem,
  lastMessageNumber,
  MAX_SILENCE_DAYS,
} from "@creel/shared/kinds/alerts";
import { isSmtpUrl } from "@creel/shared/smtp-url";
import { callerOf } from "../access/access.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { limitedProblem } from "../roles/limited-monitor.ts";
import { Scope } from "../roles/scope.ts";
import { bodyOf } from "../schema/body.ts";

const readReceiver = bodyOf(NewReceiverSchema);
const readSilence = bodyOf(NewSilenceSchema);

/** The receivers of alerts, and silences. The leader's controller does the rest. */
export function alertHandlers(rest: RestTable, { cluster, clock }: ApiContext): void {
  const currentView = () => cluster.view({ linearizable: true });

  rest.add("GET /creel/alerts", "read:alert", async (request) => {
    const view = await currentView();
    const scope = new Scope(callerOf(request), view);
    const byId = <T extends { id: string }>(all: T[]) => all.toSorted((a, b) => (a.id < b.id ? -1 : 1));
    return {
      Receivers: byId(view.of(ALERT_RECEIVERS).list()).map((receiver) => toReceiver(view, receiver)),
      Silences: byId(view.of(ALERT_SILENCES).list())
        .filter(({ until }) => until > clock.now())
        .map(({ id, until }) => ({
          Subject: id === ALL_SUBJECTS ? "" : id,
          Until: new Date(until).toISOString(),
        })),
      Firing: byId(view.of(ALERTS).list())
        .filter(({ endedAt }) => endedAt === 0)
        .map(({ problem }) => ({
          ...limitedProblem(fromStoredProblem(problem), scope),
          State: "firing" as const,
        })),
    };
  });

  rest.add("POST /creel/alerts/receivers", "admin:alert", async (request, reply) => {
    const { URL: given, Name, Format } = readReceiver(request.body);
    const url = URL.parse(given.trim());
    // the leader checks the receiver
    const format = (Format || formatOf(given.trim())) as AlertFormat;
    const view = await currentView();
    const receivers = view.of(ALERT_RECEIVERS);
    const base = format === "json" ? "webhook" : format;
    let id = Name || base;
    for (let n = 2; !Name && receivers.get(id); n++) id = `${base}-${n}`;
    const delivered = lastMessageNumber(view);
    const receiver = {
      id,
      meta: undefined,
      url: url?.href ?? "",
      format,
      delivered,
      error: "",
      isUntried: true,
    };
    await cluster.control(write([ALERT_RECEIVERS.put(receiver, ABSENT)])).catch((error: unknown) => {
      if (!isCreelError(error, "out_of_sequence")) throw error;
      throw new CreelError("name_in_use", { message: `receiver ${id} exists already` });
    });
    reply.code(201);
    return toReceiver(view, receiver);
  });

  rest.add("DELETE /creel/alerts/receivers/:name", "admin:alert", async ({ params }, reply) => {
    await cluster.control(write([ALERT_RECEIVERS.remove(findReceiver(await currentView(), params.name).id)]));
    return reply.code(204).send();
  });

  rest.add("POST /creel/alerts/test", "admin:alert", async ({ query }) => {
    const [view, name] = [await currentView(), text(query, "name")];
    const receivers = name === "" ? view.of(ALERT_RECEIVERS).list() : [findReceiver(view, name)];
    const results = await (await cluster.requireManager()).features.alerts.test(receivers);
    for (const [i, receiver] of receivers.entries()) {
      const error = results[i]?.Error ?? "";
      if (error === receiver.error && !receiver.isUntried) continue;
      // The result still goes to the client if a delivery has changed the receiver meanwhile, or the leader refuses.
      await cluster
        .control(
          write([ALERT_RECEIVERS.put({ ...receiver, error, isUntried: undefined }, receiver.meta?.version)]),
        )
        .catch(() => {});
    }
    return results;
  });

  rest.add("POST /creel/alerts/silences", "admin:alert", async (request) => {
    const { Subject, Seconds } = readSilence(request.body);
    if (!(Seconds >= 0 && Seconds <= MAX_SILENCE_DAYS * 86_400))
      throw invalid(`a silence lasts for at most ${MAX_SILENCE_DAYS} days`);
    const silences = (await currentView()).of(ALERT_SILENCES);
    const [id, until] = [Subject || ALL_SUBJECTS, Math.round(clock.now() + Seconds * 1000)];
    if (Seconds > 0) await cluster.control(write([ALERT_SILENCES.put({ id, meta: undefined, until })]));
    else if (silences.get(id)) await cluster.control(write([ALERT_SILENCES.remove(id)]));
    return { Subject: id === ALL_SUBJECTS ? "" : id, Until: new Date(until).toISOString() };
  });
}

function formatOf(url: string): AlertFormat {
  if (isSmtpUrl(url)) return "email";
  const hostname = URL.parse(url)?.hostname ?? "";
  if (hostname === "hooks.slack.com") return "slack";
  if (/(^|\.)discord(app)?\.com$/.test(hostname)) return "discord";
  return hostname.startsWith("ntfy.") ? "ntfy" : "json";
}

function findReceiver(view: ClusterView, name: string): StoredReceiver {
  const receiver = view.of(ALERT_RECEIVERS).get(name);
  if (!receiver) throw new CreelError("no_such_receiver", { name });
  return receiver;
}

function toReceiver(
  view: ClusterView,
  { id, url, format, delivered, error, isUntried }: StoredReceiver,
): AlertReceiver {
  const { protocol, host } = new URL(url);
  const queued = format === "heartbeat" ? [] : view.of(ALERT_MESSAGES).list();
  return {
    Name: id,
    Format: format,
    Origin: `${protocol}//${host}`,
    Waiting: queued.filter(({ number }) => number > delivered).length,
    ...(error !== "" && { Error: error }),
    ...(isUntried && { Untried: true }),
  };
}
