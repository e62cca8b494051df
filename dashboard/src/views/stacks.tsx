import type { ServiceSummary } from "@creel/shared/api/overview";
import type { Usage } from "@creel/shared/api/usage";
import { addUsage } from "@creel/shared/overview";
import { href } from "../address.ts";
import { cluster, isJob } from "../cluster.ts";
import { plural } from "../format.ts";
import { Card, Empty, Page, rankOf, Search, searched } from "../parts/basics.tsx";
import { nameColumn, replicasColumn, stateColumn, usageColumns } from "../parts/columns.tsx";
import { Plots } from "../parts/plots.tsx";
import { Problems, problems } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { Deployments } from "./deployments.tsx";
import { Projects } from "./projects.tsx";
import { ServiceTable } from "./services.tsx";

interface Stack {
  name: string;
  services: ServiceSummary[];
  /** That of its worst service, or `deploying` if they are well and a deployment is under way. */
  state: string;
  Running: number;
  Desired: number;
  usage: Usage | undefined;
}

export function stacks(): Stack[] {
  const found = new Map<string, Stack>();
  for (const service of cluster.services.values()) {
    const { Stack: name, State } = service;
    if (name === "") continue;
    const stack = found.get(name) ?? {
      name,
      services: [],
      state: State,
      Running: 0,
      Desired: 0,
      usage: undefined,
    };
    found.set(name, stack);
    stack.services.push(service);
    if (rankOf(State) < rankOf(stack.state) || (State === "running" && stack.state === "completed"))
      stack.state = State;
    const usage = cluster.serviceUsage.get(service.ID);
    if (usage) stack.usage = addUsage(stack.usage, usage);
    if (isJob(service)) continue;
    stack.Running += service.Running;
    stack.Desired += service.Desired;
  }
  for (const { Kind, Severity, Subject } of cluster.status?.Problems ?? []) {
    const stack = Kind === "deployment-failed" && Severity === "pending" && found.get(Subject.Name);
    if (stack && rankOf(stack.state) > rankOf("deploying")) stack.state = "deploying";
  }
  // a stack of which something runs is not down as a whole
  return [...found.values()].map((stack) =>
    rankOf(stack.state) === 0 && stack.Running > 0 ? { ...stack, state: "degraded" } : stack,
  );
}

const COLUMNS: Column<Stack>[] = [
  nameColumn(
    "Stack",
    ({ name }) => name,
    ({ name }) => href("stacks", name),
  ),
  stateColumn(({ state }) => state),
  replicasColumn("Tasks", (stack) => stack),
  {
    title: "Services",
    class: "number narrow",
    cell: ({ services }) => services.length,
    by: ({ services }) => services.length,
  },
  ...usageColumns<Stack>(({ usage }) => usage),
];

export function StacksView() {
  const empty = (
    <Empty title="No stacks yet" command="creel up">
      A stack is a deployed compose file. Run this in its folder.
    </Empty>
  );
  return (
    <Page title="Stacks" tools={<Search label="Filter stacks" />}>
      <Projects states={new Map(stacks().map(({ name, state }) => [name, state]))} />
      <Card>
        <Table
          label="stacks"
          items={searched(stacks(), ({ name, state }) => `${name} ${state}`)}
          columns={COLUMNS}
          keyOf={({ name }) => name}
          sortedBy="State"
          empty={empty}
        />
      </Card>
    </Page>
  );
}

export function StackView({ name }: { name: string }) {
  const stack = stacks().find((each) => each.name === name);
  const services = stack?.services ?? [];
  const own = problems().filter(({ Subject }) =>
    Subject.Kind === "stack" ? Subject.Name === name : services.some(({ ID }) => ID === Subject.ID),
  );
  return (
    <Page title={name} parent="Stacks" state={stack?.state} subtitle={plural(services.length, "service")}>
      <Problems all={own} />
      <Plots title="Usage" of={{ stack: name }} />
      <Card title="Services">
        <ServiceTable services={services} />
      </Card>
      <Deployments stack={name} />
    </Page>
  );
}
