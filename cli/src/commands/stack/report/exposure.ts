// Lists what a deployed stack opens to the outside, besides its sites.
import { hostPortName } from "@creel/shared/host-ports";
import type { Outcome } from "./outcome.ts";
import type { PublishedPort } from "./sites.ts";

/** Names every published port, and consecutive ones as a range. */
export function exposureLines(
  ports: PublishedPort[],
  { onHostNetwork = [], unpublished = [] }: Outcome,
): string[] {
  const lists = {
    "Not published, because publish in creel.yaml does not list them": unpublished,
    "Published ports": rangesOf(ports).map(rangeText),
    "Open on every port that they listen on, because of network_mode: host": onHostNetwork,
  };
  return Object.entries(lists).flatMap(([heading, all]) =>
    all.length > 0 ? `${heading}: ${all.join(", ")}` : [],
  );
}

type Range = PublishedPort & { Last: number };

function rangesOf(ports: PublishedPort[]): Range[] {
  const groups = Map.groupBy(ports, ({ Port: _, ...rest }) => JSON.stringify(rest));
  return [...groups.values()].flatMap((group) => {
    const ranges: Range[] = [];
    for (const port of group.toSorted((a, b) => a.Port - b.Port)) {
      const range = ranges.at(-1);
      if (range?.Last === port.Port - 1) range.Last = port.Port;
      else ranges.push({ ...port, Last: port.Port });
    }
    return ranges;
  });
}

function rangeText({ Port, Last, Protocol, HostIP, Families, Service }: Range): string {
  const first = hostPortName({ publishedPort: Port, protocol: Protocol, hostIp: HostIP });
  const name = Last > Port ? first.replace(`${Port}/`, `${Port}-${Last}/`) : first;
  return `${name}${Families && !HostIP ? ` on ${Families.join(" and ")}` : ""} (${Service})`;
}
