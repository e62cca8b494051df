import type { ServiceSummary } from "@creel/shared/api/overview";
import { href } from "../address.ts";
import { cluster, isJob, mayChange, serviceNamed } from "../cluster.ts";
import { bytes } from "../format.ts";
import { ActionButton } from "../parts/action.tsx";
import {
  Card,
  Empty,
  Facts,
  filterBySearch,
  labelList,
  Page,
  ReadOnly,
  Search,
  Time,
} from "../parts/basics.tsx";
import { NONE, nameColumn, replicasColumn, stateColumn, usageColumns } from "../parts/columns.tsx";
import { Log } from "../parts/log.tsx";
import { Plots } from "../parts/plots.tsx";
import { Problems, problems, Why } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { Variables } from "../parts/variables.tsx";
import { EventList } from "./events.tsx";
import { Runs } from "./jobs.tsx";
import { TaskTable } from "./tasks.tsx";

export function ServicesView() {
  const services = filterBySearch(
    cluster.services.values(),
    ({ Name, State, Image, Mode }) => `${Name} ${State} ${Image} ${Mode}`,
  );
  return (
    <Page title="Services" tools={<Search label="Filter services" />}>
      <Card>
        <ServiceTable services={services} />
      </Card>
    </Page>
  );
}

export function ServiceTable({
  services,
  rows,
  brief,
}: {
  services: ServiceSummary[];
  rows?: number;
  brief?: boolean;
}) {
  const details: Column<ServiceSummary>[] = [
    {
      title: "Image",
      class: "minor",
      cell: ({ Image }) => (
        <code class="name" title={Image}>
          {Image}
        </code>
      ),
      by: ({ Image }) => Image,
    },
    { title: "Ports", class: "minor", cell: ({ Ports }) => Ports.slice(0, 3).join(", ") || NONE },
  ];
  const columns: Column<ServiceSummary>[] = [
    nameColumn(
      "Service",
      ({ Name }) => Name,
      ({ Name }) => href("services", Name),
    ),
    stateColumn(({ State }) => State),
    replicasColumn("Replicas", (service) => service),
    ...(brief ? [] : details),
    ...usageColumns<ServiceSummary>(({ ID }) => cluster.serviceUsage.get(ID)).slice(0, brief ? 2 : 3),
  ];
  const empty = (
    <Empty title="No services yet" command="creel up">
      Run this in the folder of a compose file.
    </Empty>
  );
  return (
    <Table
      label="services"
      items={services}
      columns={columns}
      keyOf={({ ID }) => ID}
      sortedBy="State"
      rows={rows}
      empty={empty}
    />
  );
}

export function ServiceView({ name, tab }: { name: string; tab: string | undefined }) {
  const service = serviceNamed(name);
  if (!service)
    return (
      <Page title={name} parent="Services" subtitle="There is no such service. It may have been removed." />
    );
  const { ID, State, Running, Desired, Image } = service;
  const running = State === "unknown" ? "known to be running" : "running";
  const subtitle = `${Running} of ${Desired} ${isJob(service) ? "completed" : running} · ${Image}`;
  return (
    <Page
      title={name}
      parent="Services"
      state={State}
      subtitle={subtitle}
      tools={<ServiceActions service={service} />}
    >
      <nav class="tabs" aria-label="Views of the service">
        <a href={href("services", name)} aria-current={tab === "logs" ? undefined : "page"}>
          Summary
        </a>
        <a href={href("services", name, "logs")} aria-current={tab === "logs" ? "page" : undefined}>
          Logs
        </a>
      </nav>
      {tab === "logs" ? <Log kind="service" id={ID} service={name} /> : <Summary service={service} />}
    </Page>
  );
}

export function ServiceActions({ service }: { service: ServiceSummary }) {
  if (!mayChange(service)) return <ReadOnly />;
  const { ID, Name, Mode, Desired, CanRollBack } = service;
  if (isJob(service)) return <ActionButton action={{ Kind: "run", ID }} name={Name} />;
  return (
    <>
      {Mode === "replicated" && (
        <ActionButton action={{ Kind: "scale", ID, Replicas: Desired }} name={Name} />
      )}
      <ActionButton action={{ Kind: "restart", ID }} name={Name} />
      {CanRollBack && <ActionButton action={{ Kind: "rollback", ID }} name={Name} />}
    </>
  );
}

function Summary({ service }: { service: ServiceSummary }) {
  const { ID, Stack, Mode, Image, Ports, Labels, UpdatedAt, Addresses, MemoryLimit } = service;
  const links = Addresses.map((url) => (
    <p key={url}>
      <a href={url} target="_blank" rel="noreferrer">
        {url}
      </a>
    </p>
  ));
  return (
    <>
      <Problems all={problems().filter(({ Subject }) => Subject.ID === ID)} />
      {isJob(service) && <Runs id={ID} />}
      <Plots title="Usage" of={{ service: ID }} />
      <Card title="Tasks">
        <TaskTable
          tasks={[...cluster.tasks.values()].filter(({ ServiceID }) => ServiceID === ID)}
          rows={20}
        />
      </Card>
      <div class="columns">
        <div>
          <Why kind="service" id={ID} />
          <Card title="Events">
            <EventList events={cluster.activity.filter(({ Subject }) => Subject.ID === ID).slice(-10)} />
          </Card>
        </div>
        <div>
          <Card title="Details">
            <Facts
              of={[
                ["URL", links.length > 0 && links],
                ["Stack", Stack && <a href={href("stacks", Stack)}>{Stack}</a>],
                ["Image", <code>{Image}</code>],
                ["Mode", Mode],
                ["Ports", Ports.join(", ")],
                ["Memory limit", MemoryLimit && bytes(MemoryLimit)],
                ["Changed", <Time at={UpdatedAt} />],
                ["ID", <code>{ID}</code>],
                ["Labels", labelList(Labels)],
              ]}
            />
          </Card>
          <Variables key={ID} id={ID} />
        </div>
      </div>
    </>
  );
}
