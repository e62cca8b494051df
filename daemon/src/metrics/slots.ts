import { LATENCY_BOUNDS, type ResponseMetrics } from "@creel/shared/api/http-routes";
import { TASK_LABEL } from "@creel/shared/task-template";
import { addResponses, countsOf, responsesSince } from "../proxy/responses.ts";
import type { ContainerCounters } from "../usage/counters.ts";
import type { Sample, Scrape } from "./scrape.ts";
import { slotLabels } from "./usage.ts";

interface Slot {
  labels: Record<string, string>;
  total: ResponseMetrics;
}

/**
 * The requests of this node's replicas, with one series for each slot. During an update, two tasks share a slot. Their increases
 * are added up, since a sum of their counters would drop when one of them stops.
 */
export class SlotMetrics {
  #slots = new Map<string, Slot>();
  #scraped = new Map<string, ResponseMetrics>();

  /** `served` has the proxy's counters by task id. */
  add(
    scrape: Scrape,
    tasks: Pick<ContainerCounters, "labels">[],
    served: Map<string, ResponseMetrics>,
    node: string,
  ): void {
    // the engine or the proxy may not have responded
    if (tasks.length === 0 || served.size === 0) return;
    const slots = new Map<string, Slot>();
    const scraped = new Map<string, ResponseMetrics>();
    for (const task of tasks) {
      const id = task.labels[TASK_LABEL] ?? "";
      const labels = { ...slotLabels(task, node), node };
      const now = served.get(id);
      const known = (slots.get(labels.task) ?? this.#slots.get(labels.task))?.total;
      const total = now ? addResponses(responsesSince(now, this.#scraped.get(id)), known) : known;
      if (total) slots.set(labels.task, { labels, total });
      if (now) scraped.set(id, now);
    }
    [this.#slots, this.#scraped] = [slots, scraped];
    const all = [...slots.values()];
    scrape.counter(
      "creel_task_requests_total",
      "Requests that the proxies have sent to a replica",
      all.map(({ labels, total }) => [labels, countsOf(total).requests]),
    );
    scrape.counter(
      "creel_task_request_errors_total",
      "Requests that a replica has failed or not responded to",
      all.map(({ labels, total }) => [labels, countsOf(total).errors]),
    );
    scrape.histogram(
      "creel_task_request_duration_seconds",
      "Time until a replica's response headers",
      LATENCY_BOUNDS,
      all.map(({ labels, total }) => ({ labels, counts: total.Latencies, sum: total.LatencySeconds })),
    );
  }
}

/** Adds the open connections of this node's replicas, with one series for each slot. `connections` has them by container id. */
export function addConnectionMetrics(
  scrape: Scrape,
  tasks: Pick<ContainerCounters, "id" | "labels">[],
  connections: Map<string, number>,
  node: string,
): void {
  const servers = tasks.filter(({ id }) => connections.has(id));
  const slots = [...Map.groupBy(servers, (task) => slotLabels(task, node).task).values()];
  const sampleOf = (slot: (typeof slots)[number]): Sample => [
    { ...slotLabels(slot[0], node), node },
    slot.reduce((sum, { id }) => sum + (connections.get(id) ?? 0), 0),
  ];
  scrape.gauge(
    "creel_task_open_connections",
    "TCP connections that clients have open to a replica",
    slots.map(sampleOf),
  );
}
