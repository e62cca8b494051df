import type { HttpRoute } from "@creel/shared/api/http-routes";
import { cluster } from "../cluster.ts";
import { Card, Empty, filterBySearch, Note, Page, Search, Time } from "../parts/basics.tsx";
import { NONE, replicasColumn, ServiceLink, stateColumn } from "../parts/columns.tsx";
import { Plots } from "../parts/plots.tsx";
import { Problems, problems } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { useRead } from "../use-read.ts";

const ISSUERS = { acme: "authority", secret: "secret", cluster: "cluster CA" };

function stateOf({ Error: error, Failure, Redirect, Tasks, Asleep, Certificate }: HttpRoute): string {
  if (error || Failure === "errors") return "failed";
  if (!Redirect && Asleep) return "asleep";
  if (!Redirect && Tasks.Serving === 0) return Tasks.Desired === 0 ? "stopped" : "down";
  if (Certificate && Date.parse(Certificate.NotAfter) < cluster.now) return "expired";
  return Certificate?.Failure ? "degraded" : "serving";
}

const COLUMNS: Column<HttpRoute>[] = [
  {
    title: "Route",
    cell: ({ ID, Redirect }) => (
      <strong class="name" title={ID}>
        {ID.replace(/\/$/, "")}
        {Redirect && ` → ${Redirect}`}
      </strong>
    ),
    by: ({ ID }) => ID,
  },
  stateColumn(stateOf),
  {
    title: "Service",
    // the dashboard's own route has no service
    cell: ({ ServiceID, ServiceName }) =>
      ServiceID === "dashboard" ? ServiceName : <ServiceLink name={ServiceName} />,
    by: ({ ServiceName }) => ServiceName,
  },
  {
    ...replicasColumn("Tasks", ({ Tasks }) => ({ Running: Tasks.Serving, Desired: Tasks.Desired })),
    class: "narrow",
  },
  {
    title: "Certificate",
    class: "minor",
    cell: ({ Certificate }) => (Certificate ? ISSUERS[Certificate.Source] : NONE),
  },
  {
    title: "Expires",
    class: "narrow",
    cell: ({ Certificate }) => <Time at={Certificate?.NotAfter} />,
    by: ({ Certificate }) => Certificate?.NotAfter ?? "~",
  },
];

export function RoutesView() {
  const { value, error } = useRead("GET /creel/routes", {});
  const routes = filterBySearch(value ?? [], (route) => `${route.ID} ${route.ServiceName} ${stateOf(route)}`);
  const empty = (
    <Empty title="No routes yet" command="creel.http.hosts=shop.example">
      With this label, the reverse proxy on every node serves your service on its domain, with HTTPS.
    </Empty>
  );
  return (
    <Page title="Routes" tools={<Search label="Filter routes" />}>
      <Problems all={problems().filter(({ Subject }) => Subject.Kind === "route")} />
      <Note>{error}</Note>
      {value && value.length > 0 && <Plots title="All routes" of={{}} requestsOnly />}
      {value && (
        <Card>
          <Table
            label="routes"
            items={routes}
            columns={COLUMNS}
            keyOf={({ ID, ServiceID }) => `${ID} ${ServiceID}`}
            sortedBy="State"
            empty={empty}
          />
        </Card>
      )}
    </Page>
  );
}
