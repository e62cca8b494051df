// Columns that several tables share.
import type { Usage } from "@creel/shared/api/usage";
import { hasConnections, hasRequests, requestTexts } from "@creel/shared/overview";
import { href } from "../address.ts";
import { cluster } from "../cluster.ts";
import { bytes, count, cpu, rate } from "../format.ts";
import { Meter, rankOf, State } from "./basics.tsx";
import type { Column } from "./table.tsx";

export const NONE = <span class="muted">–</span>;

export function nameColumn<T>(
  title: string,
  nameOf: (item: T) => string,
  hrefOf: (item: T) => string,
): Column<T> {
  const cell = (item: T) => (
    <a class="name" href={hrefOf(item)} title={nameOf(item)}>
      {nameOf(item)}
    </a>
  );
  return { title, cell, by: nameOf };
}

export function stateColumn<T>(stateOf: (item: T) => string, title = "State"): Column<T> {
  return { title, cell: (item) => <State is={stateOf(item)} />, by: (item) => rankOf(stateOf(item)) };
}

export function replicasColumn<T>(
  title: string,
  of: (item: T) => { Running: number; Desired: number },
): Column<T> {
  const cell = (item: T) => {
    const { Running, Desired } = of(item);
    return (
      <Meter share={Running / Desired} tone={Running >= Desired ? "good" : "warn"}>
        {count(Running)}/{count(Desired)}
      </Meter>
    );
  };
  return { title, cell, by: (item) => of(item).Desired };
}

export function usageColumns<T>(usageOf: (item: T) => Usage | undefined): Column<T>[] {
  const column = (
    title: string,
    of: (usage: Usage) => number,
    format: (value: number) => string,
    minor = "",
  ): Column<T> => ({
    title,
    class: `number ${minor}`,
    cell: (item) => (usageOf(item) ? format(of(usageOf(item)!)) : NONE),
    by: (item) => (usageOf(item) ? of(usageOf(item)!) : -1),
  });
  return [
    column("CPU", (usage) => usage.CPU, cpu, "narrow"),
    column("Memory", (usage) => usage.Memory, bytes, "narrow"),
    column("Network", (usage) => usage.NetworkIn + usage.NetworkOut, rate, "minor"),
  ];
}

/** None unless one of the items has a server. */
export function connectionColumns<T>(items: T[], usageOf: (item: T) => Usage | undefined): Column<T>[] {
  if (!items.map(usageOf).some(hasConnections)) return [];
  const cell = (item: T) => {
    const open = usageOf(item)?.Connections;
    return open === undefined ? NONE : count(open);
  };
  return [
    { title: "Connections", class: "number minor", cell, by: (item) => usageOf(item)?.Connections ?? -1 },
  ];
}

/** None unless one of the items has had a request. */
export function requestColumns<T>(items: T[], usageOf: (item: T) => Usage | undefined): Column<T>[] {
  if (!items.map(usageOf).some(hasRequests)) return [];
  const column = (
    title: string,
    text: keyof ReturnType<typeof requestTexts>,
    of: (usage: Usage, requests: number) => number,
  ): Column<T> => ({
    title,
    class: "number narrow",
    cell: (item) => requestTexts(usageOf(item))[text] ?? NONE,
    by: (item) => {
      const usage = usageOf(item);
      return usage?.Requests ? of(usage, usage.Requests) : -1;
    },
  });
  return [
    column("Requests/s", "rate", (_, requests) => requests),
    column("Errors", "errors", ({ Errors = 0 }, requests) => Errors / requests),
    column("Latency", "latency", ({ RequestSeconds = 0 }, requests) => RequestSeconds / requests),
  ];
}

export function NodeLink({ id, name }: { id: string; name?: string }) {
  const node = cluster.nodes.get(id);
  return node ? <a href={href("nodes", id)}>{node.Name}</a> : (name ?? NONE);
}

export function ServiceLink({ name }: { name: string }) {
  return <a href={href("services", name)}>{name}</a>;
}
