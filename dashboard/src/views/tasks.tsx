import type { TaskSummary } from "@creel/shared/api/overview";
import { requestTexts } from "@creel/shared/overview";
import { useRef } from "preact/hooks";
import { href } from "../address.ts";
import { cluster } from "../cluster.ts";
import { bytes, cpu, rate } from "../format.ts";
import { Card, Empty, Facts, filterBySearch, Page, Search, Time } from "../parts/basics.tsx";
import {
  connectionColumns,
  NodeLink,
  nameColumn,
  requestColumns,
  ServiceLink,
  stateColumn,
  usageColumns,
} from "../parts/columns.tsx";
import { Log } from "../parts/log.tsx";
import { Why } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";

const nodeName = ({ NodeID }: TaskSummary) => cluster.nodes.get(NodeID)?.Name ?? "";
/** The task state `ready` means that it has not started yet. */
const stateOf = ({ State }: TaskSummary) => (State === "ready" ? "waiting" : State);

const COLUMNS: Column<TaskSummary>[] = [
  nameColumn(
    "Task",
    ({ Name }) => Name,
    ({ ID }) => href("tasks", ID),
  ),
  stateColumn(stateOf),
  { title: "Node", cell: ({ NodeID }) => <NodeLink id={NodeID} />, by: nodeName },
  {
    title: "Since",
    class: "minor",
    cell: ({ Since }) => <Time at={Since} />,
    by: ({ Since }) => -Date.parse(Since),
  },
  {
    title: "Restarts",
    class: "number narrow",
    cell: ({ Restarts }) => Restarts,
    by: ({ Restarts }) => Restarts,
  },
  ...usageColumns<TaskSummary>(({ ID }) => cluster.taskUsage.get(ID)),
];
const ERROR: Column<TaskSummary> = { title: "Error", class: "text minor", cell: (task) => task.Error };

export function TasksView() {
  const tasks = filterBySearch(
    cluster.tasks.values(),
    (task) => `${task.Name} ${stateOf(task)} ${nodeName(task)}`,
  );
  return (
    <Page title="Tasks" tools={<Search label="Filter tasks" />}>
      <Card>
        <TaskTable tasks={tasks} />
      </Card>
    </Page>
  );
}

export function TaskTable({ tasks, rows }: { tasks: TaskSummary[]; rows?: number }) {
  const columns = [
    ...COLUMNS,
    ...connectionColumns(tasks, ({ ID }) => cluster.taskUsage.get(ID)),
    ...requestColumns(tasks, ({ ID }) => cluster.taskUsage.get(ID)),
    ...(tasks.some((task) => task.Error) ? [ERROR] : []),
  ];
  return (
    <Table
      label="tasks"
      items={tasks}
      columns={columns}
      keyOf={({ ID }) => ID}
      sortedBy="State"
      rows={rows}
      empty={<Empty title="No tasks" />}
    />
  );
}

export function TaskView({ id }: { id: string }) {
  // remembers the task, so that the page keeps its name if it exits while being viewed
  const seen = useRef<TaskSummary>(null);
  const live = cluster.tasks.get(id);
  const task = live ?? seen.current;
  seen.current = task;
  const service = cluster.services.get(task?.ServiceID ?? "")?.Name ?? "";
  const usage = cluster.taskUsage.get(id);
  const requests = requestTexts(usage);
  return (
    <Page title={task?.Name ?? "An earlier task"} parent="Tasks" state={live ? stateOf(live) : "stopped"}>
      <div class="columns">
        <Why kind="task" id={id} />
        <Card title="Details">
          <Facts
            of={[
              ["Service", service && <ServiceLink name={service} />],
              ["Node", task?.NodeID && <NodeLink id={task.NodeID} />],
              ["CPU", usage && cpu(usage.CPU)],
              ["Memory", usage && bytes(usage.Memory)],
              ["Network", usage && `${rate(usage.NetworkIn)} in, ${rate(usage.NetworkOut)} out`],
              ["Disk", usage && `${rate(usage.DiskRead)} read, ${rate(usage.DiskWrite)} written`],
              ["Connections", usage?.Connections?.toString()],
              ["Requests", requests.rate && `${requests.rate}/s`],
              ["Errors", requests.errors],
              ["Latency", requests.latency],
              ["ID", <code>{id}</code>],
            ]}
          />
        </Card>
      </div>
      <Log kind="task" id={id} service={service} />
    </Page>
  );
}
