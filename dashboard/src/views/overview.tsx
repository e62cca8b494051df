import type { Tally } from "@creel/shared/api/status";
import { href } from "../address.ts";
import { cluster, isLive } from "../cluster.ts";
import { count, plural, sentence } from "../format.ts";
import { Card, Meter, Page } from "../parts/basics.tsx";
import { OpenCanaries } from "../parts/canary.tsx";
import { Icon } from "../parts/icon.tsx";
import { Plots } from "../parts/plots.tsx";
import { Problems, problems } from "../parts/problems.tsx";
import { EventList } from "./events.tsx";
import { NodeTable } from "./nodes.tsx";
import { ServiceTable } from "./services.tsx";

const ROWS = 8;

export function OverviewView() {
  const { Healthy, Nodes, Managers, Services, Tasks, Problems: all, Risks } = cluster.status!;
  const found = problems();
  const pending = all.filter(({ Severity }) => Severity === "pending").map(({ Summary }) => Summary);
  return (
    <Page
      title="Overview"
      subtitle={
        found.length === 0
          ? undefined
          : `${plural(found.length, "problem")} need${found.length === 1 ? "s" : ""} attention`
      }
    >
      {Healthy && isLive() && (
        <div class="problem good">
          <Icon name="well" />
          <div>
            <h2>{pending.length === 0 ? "All is well" : "No problems so far"}</h2>
            <p>
              {pending.length === 0
                ? "No node is missing, and every service has its replicas."
                : `${sentence(pending.slice(0, 3).join("; "))}${pending.length > 3 ? "; …" : ""}`}
            </p>
          </div>
        </div>
      )}
      <Problems all={found} />
      <OpenCanaries />
      {Risks.length > 0 && (
        <Card title="Risks">
          <ul class="why">
            {Risks.map(({ Summary, Advice }) => (
              <li key={Summary}>
                <strong>{sentence(Summary)}.</strong> {sentence(Advice)}
              </li>
            ))}
          </ul>
        </Card>
      )}
      <div class="tiles">
        <Tile title="Services" to="services" tally={Services} word="healthy" />
        <Tile title="Tasks" to="tasks" tally={Tasks} word="running" />
        <Tile title="Nodes" to="nodes" tally={Nodes} word="ready" />
        <Tile title="Managers" to="nodes" tally={Managers} word="reachable" />
      </div>
      <Plots title="All tasks" of={{}} />
      <div class="columns">
        <div>
          <Card title="Services" tools={<a href={href("services")}>All services</a>}>
            <ServiceTable services={[...cluster.services.values()]} rows={ROWS} brief />
          </Card>
          <Card title="Nodes" tools={<a href={href("nodes")}>All nodes</a>}>
            <NodeTable nodes={[...cluster.nodes.values()]} rows={ROWS} brief />
          </Card>
        </div>
        <Card title="Latest events" tools={<a href={href("events")}>All events</a>}>
          <EventList events={cluster.activity.slice(-12)} />
        </Card>
      </div>
    </Page>
  );
}

function Tile({
  title,
  to,
  tally: { Well, Total, Unknown = 0 },
  word,
}: {
  title: string;
  to: string;
  tally: Tally;
  word: string;
}) {
  return (
    <a class="card tile" href={href(to)}>
      <span class="muted">{title}</span>
      <span>
        <strong>{Unknown > 0 && Unknown === Total ? "?" : count(Well)}</strong>
        <span class="muted">
          {" "}
          / {count(Total)}{" "}
          {Unknown === 0 ? word : Unknown === Total ? "unknown" : `${word}, ${count(Unknown)} unknown`}
        </span>
      </span>
      <Meter share={Well / Total} tone={Well >= Total ? "good" : "warn"} />
    </a>
  );
}
