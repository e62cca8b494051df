import type { ServiceSummary, StackSummary } from "@creel/shared/api/overview";
import type { Usage } from "@creel/shared/api/usage";
import { addUsage } from "@creel/shared/overview";
import { href } from "../address.ts";
import { cluster } from "../cluster.ts";
import { plural } from "../format.ts";
import { Card, Empty, filterBySearch, Page, Search } from "../parts/basics.tsx";
import { OpenCanaries } from "../parts/canary.tsx";
import { nameColumn, replicasColumn, stateColumn, usageColumns } from "../parts/columns.tsx";
import { Plots } from "../parts/plots.tsx";
import { Problems, problems } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { Deployments } from "./deployments.tsx";
import { Projects } from "./projects.tsx";
import { ServiceTable } from "./services.tsx";

interface Stack extends StackSummary {
  services: ServiceSummary[];
  usage: Usage | undefined;
}

export function stacks(): Stack[] {
  const groups = Map.groupBy(cluster.services.values(), ({ Stack }) => Stack);
  return [...cluster.stacks.values()].map((summary) => {
    const services = groups.get(summary.Name) ?? [];
    const usage = services
      .flatMap(({ ID }) => cluster.serviceUsage.get(ID) ?? [])
      .reduce<Usage | undefined>(addUsage, undefined);
    return { ...summary, services, usage };
  });
}

const COLUMNS: Column<Stack>[] = [
  nameColumn(
    "Stack",
    ({ Name }) => Name,
    ({ Name }) => href("stacks", Name),
  ),
  stateColumn(({ State }) => State),
  replicasColumn<Stack>("Tasks", (stack) => stack),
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
      <Projects states={new Map(stacks().map(({ Name, State }) => [Name, State]))} />
      <Card>
        <Table
          label="stacks"
          items={filterBySearch(stacks(), ({ Name, State }) => `${Name} ${State}`)}
          columns={COLUMNS}
          keyOf={({ Name }) => Name}
          sortedBy="State"
          empty={empty}
        />
      </Card>
    </Page>
  );
}

export function StackView({ name }: { name: string }) {
  const stack = stacks().find((each) => each.Name === name);
  const services = stack?.services ?? [];
  const own = problems().filter(({ Subject }) =>
    Subject.Kind === "stack" ? Subject.Name === name : services.some(({ ID }) => ID === Subject.ID),
  );
  const subtitle = stack
    ? plural(services.length, "service")
    : "There is no such stack. It may have been removed.";
  return (
    <Page title={name} parent="Stacks" state={stack?.State} subtitle={subtitle}>
      <Problems all={own} />
      <OpenCanaries stack={name} />
      {stack && (
        <>
          <Plots title="Usage" of={{ stack: name }} />
          <Card title="Services">
            <ServiceTable services={services} />
          </Card>
        </>
      )}
      <Deployments stack={name} />
    </Page>
  );
}
