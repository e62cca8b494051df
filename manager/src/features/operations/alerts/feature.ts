import type { Risk } from "@creel/shared/api/status";
import { ALERT_RECEIVERS, ALERT_SILENCES, ALERTS } from "@creel/shared/kinds/alerts";
import { clusterSubject } from "../../../diagnostics/status/nodes.ts";
import type { ManagerFeature } from "../../../feature.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { Alerts, listenersOf } from "./alerts.ts";
import { DirectAlerts } from "./direct.ts";
import type { CallWebhook } from "./webhook.ts";
import { ALERT_WRITES } from "./writes.ts";

/** Notifies receivers (webhooks and email) when problems begin and end. */
export const alerts = {
  writes: ALERT_WRITES,
  controllers: ({ monitor, callWebhook }) => ({ alerts: new Alerts(() => monitor.health(), callWebhook) }),
  risks: (view) => [...undeliveredAlerts(view), ...noHeartbeat(view)],
  serve(manager) {
    const direct = new DirectAlerts({ ...manager, raftHealth: () => manager.monitor.raftHealth() });
    const unsubscribe = manager.raft.onStatus((status) => direct.raftChanged(status));
    direct.raftChanged(manager.raft.status());
    manager.stopped.addEventListener("abort", () => {
      unsubscribe();
      direct.stop();
    });
    return direct;
  },
  storedTimes: [
    { kind: ALERTS, events: ["since", "endedAt"] },
    { kind: ALERT_SILENCES, deadlines: ["until"] },
  ],
  // A rehearsal sends no alert.
  restoreRecord: (object, { rehearsal }) =>
    rehearsal && object.kind === ALERT_RECEIVERS.name ? undefined : object,
} satisfies ManagerFeature<{ callWebhook: CallWebhook }>;

function undeliveredAlerts(view: StoreView): Risk[] {
  const failing = listenersOf(view).filter(({ error }) => error !== "");
  return failing.map(({ id, error }) => ({
    Kind: "alerts-refused",
    Subject: clusterSubject(view),
    Summary: `the last alert was not delivered to the receiver ${id}: ${error}`,
    Advice: `fix it, or replace it: creel alert rm ${id}, then creel alert add URL`,
  }));
}

function noHeartbeat(view: StoreView): Risk[] {
  const receivers = view.list(ALERT_RECEIVERS);
  if (receivers.length === 0 || receivers.some(({ format }) => format === "heartbeat")) return [];
  return [
    {
      Kind: "no-heartbeat",
      Subject: clusterSubject(view),
      Summary: "alerts have no heartbeat, so nobody is notified if the whole cluster goes down",
      Advice: "send one to an external uptime monitor: creel alert add --heartbeat URL",
    },
  ];
}
