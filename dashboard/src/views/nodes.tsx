import type { NodeSummary } from "@creel/shared/api/overview";
import type { NodeUsage } from "@creel/shared/api/usage";
import { missingTexts } from "@creel/shared/overview";
import { href } from "../address.ts";
import { cluster, mayChange } from "../cluster.ts";
import { bytes, count, plural } from "../format.ts";
import { ActionButton } from "../parts/action.tsx";
import {
  Card,
  Empty,
  Facts,
  filterBySearch,
  labelList,
  Meter,
  Note,
  Page,
  ReadOnly,
  Search,
} from "../parts/basics.tsx";
import { NONE, nameColumn, stateColumn } from "../parts/columns.tsx";
import { NodeFailureCard } from "../parts/node-failure.tsx";
import { Plots } from "../parts/plots.tsx";
import { Problems, problems, Why } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { TaskTable } from "./tasks.tsx";

const stateOf = ({ State, Availability }: NodeSummary) =>
  State === "ready" && Availability !== "active" ? Availability : State;

function shareColumn(
  title: string,
  of: (usage: NodeUsage, node: NodeSummary) => number,
  kind: string,
): Column<NodeSummary> {
  const share = (node: NodeSummary) => {
    const usage = cluster.nodeUsage.get(node.ID);
    return usage ? Math.min(1, of(usage, node) || 0) : -1;
  };
  const cell = (node: NodeSummary) =>
    share(node) < 0 ? NONE : <Meter share={share(node)}>{Math.round(100 * share(node))} %</Meter>;
  return { title, class: kind, cell, by: (node) => -share(node) };
}

const COLUMNS: Column<NodeSummary>[] = [
  nameColumn(
    "Node",
    ({ Name }) => Name,
    ({ ID }) => href("nodes", ID),
  ),
  stateColumn(stateOf),
  { title: "Role", class: "narrow", cell: ({ Role }) => Role, by: ({ Role }) => Role },
  { title: "Tasks", class: "number", cell: ({ Tasks }) => count(Tasks), by: ({ Tasks }) => Tasks },
  shareColumn("CPU", (usage, node) => usage.CPU / node.CPUs, "narrow"),
  shareColumn("Memory", (usage, node) => usage.Memory / node.MemoryBytes, ""),
];
const DETAILS: Column<NodeSummary>[] = [
  shareColumn("Disk", (usage) => usage.DiskUsed / usage.DiskSize, "narrow"),
  { title: "Address", class: "minor", cell: ({ Addr }) => Addr || NONE, by: ({ Addr }) => Addr },
  { title: "Version", class: "minor", cell: ({ Version }) => Version || NONE, by: ({ Version }) => Version },
];

export function NodesView() {
  const nodes = filterBySearch(
    cluster.nodes.values(),
    (node) => `${node.Name} ${stateOf(node)} ${node.Role} ${node.Addr}`,
  );
  return (
    <Page title="Nodes" tools={<Search label="Filter nodes" />}>
      <Problems all={problems().filter(({ Subject }) => Subject.Kind === "cluster")} />
      <Card>
        <NodeTable nodes={nodes} />
      </Card>
      <Note>{missingTexts(cluster.missing).join("; ")}</Note>
    </Page>
  );
}

export function NodeTable({ nodes, rows, brief }: { nodes: NodeSummary[]; rows?: number; brief?: boolean }) {
  const columns = brief ? COLUMNS : [...COLUMNS, ...DETAILS];
  return (
    <Table
      label="nodes"
      items={nodes}
      columns={columns}
      keyOf={({ ID }) => ID}
      sortedBy="State"
      rows={rows}
      empty={<Empty title="No nodes" />}
    />
  );
}

export function NodeView({ id }: { id: string }) {
  const node = cluster.nodes.get(id) ?? [...cluster.nodes.values()].find(({ Name }) => Name === id);
  if (!node)
    return <Page title={id} parent="Nodes" subtitle="There is no such node. It may have been removed." />;
  const { ID, Name, Role, Availability, Addr, CPUs, MemoryBytes, Version, Labels } = node;
  const usage = cluster.nodeUsage.get(ID);
  const own = problems().filter(({ Subject }) => Subject.ID === ID);
  const consequences = problems().filter(
    ({ CausedBy, Subject }) => Subject.ID !== ID && own.some((each) => each.ID === CausedBy),
  );
  const tools = !mayChange() ? (
    <ReadOnly />
  ) : (
    <>
      {Availability !== "active" && <ActionButton action={{ Kind: "activate", ID }} name={Name} />}
      {Availability !== "drain" && <ActionButton action={{ Kind: "drain", ID }} name={Name} />}
    </>
  );
  return (
    <Page
      title={Name}
      parent="Nodes"
      state={stateOf(node)}
      subtitle={`${Role} · ${plural(CPUs, "core")} · ${bytes(MemoryBytes)}`}
      tools={tools}
    >
      <Problems all={[...own, ...consequences]} />
      <Plots title="Usage" of={{ node: ID }} />
      {node.State === "ready" && <NodeFailureCard id={ID} />}
      <Card title="Tasks">
        <TaskTable tasks={[...cluster.tasks.values()].filter(({ NodeID }) => NodeID === ID)} rows={20} />
      </Card>
      <div class="columns">
        <Why kind="node" id={ID} />
        <Card title="Details">
          <Facts
            of={[
              ["Address", Addr],
              ["Disk", usage && `${bytes(usage.DiskUsed)} of ${bytes(usage.DiskSize)} used`],
              ["Version", Version],
              ["ID", <code>{ID}</code>],
              ["Labels", labelList(Labels)],
            ]}
          />
        </Card>
      </div>
    </Page>
  );
}
