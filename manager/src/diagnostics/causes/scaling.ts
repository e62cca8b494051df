// Describes changes of the replica count, for `creel why` and events.
import { plural } from "@creel/shared/amounts";
import type { Load, ScaleChange, Service } from "@creel/shared/gen/cluster/v1/objects.ts";

/** The change that a scaling rule has recorded between two states of a service. */
export function scaleChangeBetween(before: Service, after: Service): ScaleChange | undefined {
  const change = after.scaling?.changes.at(-1);
  return change?.fromVersion === before.meta?.version ? change : undefined;
}

/** Rounds to about three significant digits, keeping the whole integer part. */
export function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toFixed(value >= 10 ? 1 : 2));
}

/** "43 requests in flight, at 10 for each replica" */
export function loadText({ kind, total, target }: Load): string {
  const what = { requests: "requests in flight", cpu: "cores in use", metric: "reported by the service" }[
    kind
  ];
  return `${rounded(total)} ${what}, at ${rounded(target)} for each replica`;
}

/** Describes why the replica count changed, including the measured load. */
export function scaleCauseText({ cause, from, to, loads }: ScaleChange): string {
  const numbers = loads.map(loadText).join("; ");
  switch (cause) {
    case "load":
      return to > from ? numbers : `for a while at most ${numbers}`;
    case "saturation":
      return `its replicas used all the CPU available to them: ${numbers}`;
    case "user":
      return "a user set the replica count";
    case "range":
      return "the replica count was outside the autoscaling range";
    case "sleep":
      return "it sleeps, and wakes with one replica";
    case "no-room":
      return `no node had capacity for ${plural(from - to, "replica")}, which would have blocked an update`;
  }
}
