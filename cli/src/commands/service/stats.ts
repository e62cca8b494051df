import type { ContainerUsage, Usage } from "@creel/shared/api/usage";
import { addUsage, hasConnections, hasRequests, requestTexts } from "@creel/shared/overview";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { printClusterStats } from "../../live/cluster-stats.ts";
import { binarySize, humanSize } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView } from "../../output/listing.ts";
import { compareNatural } from "../../output/natural-order.ts";

const ZERO_USAGE: Usage = { CPU: 0, Memory: 0, NetworkIn: 0, NetworkOut: 0, DiskRead: 0, DiskWrite: 0 };

interface Options extends ListOptions {
  tasks?: boolean;
  stream?: boolean;
}

/** A service, or one of its tasks. */
interface Row {
  name: string;
  containers: ContainerUsage[];
}

/** `creel service stats` */
export function stats(command: Command, bind: Bind): void {
  command
    .argument("[service...]", "services to show (default: all)")
    .option("--tasks", "show each task instead of service totals")
    .option("--format <format>", "output format: table, table TEMPLATE, json, or a Go template")
    .option("--stream", "refresh continuously")
    .option("--no-stream", "print one sample and exit (the default)")
    .action(bind(showServiceStats));
  examples(
    command,
    "creel service stats",
    "creel service stats --tasks web",
    "creel service stats --format '{{.Name}} {{.CPU}} {{.Memory}}'",
  );
}

/** Prints the usage of these services, or of all. */
export async function showServiceStats(context: Context, names: string[], o: Options): Promise<void> {
  const { client } = context;
  const named = await Promise.all(names.map((id) => client.call("GET /services/:id", { params: { id } })));
  const ids = named.map(({ ID }) => ID);
  await printClusterStats(context, ids, o.stream ?? false, async ({ Containers }) => {
    const services = names.length > 0 ? named : await client.call("GET /services");
    const rows = services.flatMap(({ Spec: { Name } }): Row[] => {
      const containers = Containers.filter(({ Service }) => Service === Name);
      if (o.tasks) return containers.map((each) => ({ name: each.Name, containers: [each] }));
      return [{ name: Name, containers }];
    });
    return await formatList(
      rows.sort((a, b) => compareNatural(a.name, b.name)),
      view(o, rows),
      o,
    );
  });
}

function view(o: Options, rows: Row[]): ListView<Row> {
  const sum = ({ containers }: Row) => containers.reduce(addUsage, ZERO_USAGE);
  const rates = (a: number, b: number) => `${humanSize(a)}/s / ${humanSize(b)}/s`;
  const names = [
    ...Object.keys(ZERO_USAGE),
    "Requests",
    "Errors",
    "RequestSeconds",
    "Connections",
  ] as (keyof Usage)[];
  const numbers = names.map((name) => [name, (row: Row) => sum(row)[name] ?? 0]);
  const requestColumns = rows.map(sum).some(hasRequests) ? ["RequestRate", "ErrorPerc", "Latency"] : [];
  return {
    fields: {
      ...Object.fromEntries(numbers),
      Name: ({ name }) => name,
      Tasks: ({ containers }) => containers.length,
      Node: ({ containers }) =>
        [...new Set(containers.map(({ Node }) => Node))].sort(compareNatural).join(","),
      CPUPerc: (row) => `${(sum(row).CPU * 100).toFixed(2)}%`,
      MemUsage: (row) => binarySize(sum(row).Memory),
      NetRate: (row) => rates(sum(row).NetworkIn, sum(row).NetworkOut),
      DiskRate: (row) => rates(sum(row).DiskRead, sum(row).DiskWrite),
      Conns: (row) => sum(row).Connections ?? "-",
      RequestRate: (row) => requestTexts(sum(row)).rate ?? "-",
      ErrorPerc: (row) => requestTexts(sum(row)).errors ?? "-",
      Latency: (row) => requestTexts(sum(row)).latency ?? "-",
    },
    headings: {
      CPUPerc: "CPU %",
      MemUsage: "MEMORY",
      NetRate: "NET IN / OUT",
      DiskRate: "DISK READ / WRITE",
      RequestRate: "REQ/s",
      ErrorPerc: "ERRORS",
    },
    columns: [
      "Name",
      o.tasks ? "Node" : "Tasks",
      "CPUPerc",
      "MemUsage",
      "NetRate",
      "DiskRate",
      ...(rows.map(sum).some(hasConnections) ? ["Conns"] : []),
      ...requestColumns,
    ],
  };
}
