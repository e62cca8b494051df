import type { Deployment, DeploymentStep, Loss, StackChange } from "@creel/shared/api/stacks";
import { isOpen } from "@creel/shared/canary-texts";
import { href } from "../address.ts";
import { mayChange, serviceNamed } from "../cluster.ts";
import { duration, explained } from "../format.ts";
import { Card, Empty, Facts, Note, Page, ReadOnly, Time } from "../parts/basics.tsx";
import { CanaryCard } from "../parts/canary.tsx";
import { NONE, ServiceLink, stateColumn } from "../parts/columns.tsx";
import { Icon } from "../parts/icon.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { useRead } from "../use-read.ts";
import { DeploymentActions, deploymentState, RollBack } from "./deployments.tsx";

const SITES = {
  checking: "being checked after the rollback",
  restored: "working again after the rollback",
  failing: "still failing after the rollback",
};

function stepState({ State, Changes, Ready }: DeploymentStep, { EndedAt, Canary }: Deployment): string {
  if (State === "undone") return "rolled back";
  if (State === "failed" || State === "skipped") return State;
  if (State === "done") return Changes ? "completed" : "unchanged";
  if (EndedAt) return State === "running" ? "interrupted" : "not started";
  if (State === "running" && Ready && isOpen(Canary)) return "canary";
  return State === "running" ? (Ready ? "on probation" : "in progress") : "waiting";
}

function stepColumns(deployment: Deployment): Column<DeploymentStep>[] {
  const details = ({ Service, State, DependsOn, Error: error, Note: note, TaskID }: DeploymentStep) => (
    <>
      {State === "waiting" && DependsOn.length > 0 && <p>depends on {DependsOn.join(", ")}</p>}
      {error && <p class="failure lines">{explained(error)}</p>}
      {note && <p>{explained(note)}</p>}
      {(error || TaskID) && serviceNamed(Service) && (
        <p>
          <a href={logsOf(Service, deployment)}>Logs of {Service}</a>
        </p>
      )}
    </>
  );
  return [
    {
      title: "Service",
      cell: ({ Service }) => (
        <span class="name">{serviceNamed(Service) ? <ServiceLink name={Service} /> : Service}</span>
      ),
    },
    stateColumn((step) => stepState(step, deployment)),
    { title: "Details", class: "text", cell: details },
  ];
}

/** Links to the service's log, which retains a failed task's lines after the task is removed. */
function logsOf(service: string, { CreatedAt, EndedAt }: Deployment): string {
  const period = new URLSearchParams({ since: CreatedAt, ...(EndedAt && { until: EndedAt }) });
  return `${href("services", service, "logs")}?${period}`;
}

const CHANGE_COLUMNS: Column<StackChange>[] = [
  { title: "Object", cell: ({ Kind, Name }) => <span class="name">{`${Kind} ${Name}`}</span> },
  { title: "Change", cell: ({ Action }) => `${Action}d` },
  { title: "Differences", class: "text", cell: ({ Details, Keys = Details }) => Keys.join(", ") },
];

const LOSS_COLUMNS: Column<Loss>[] = [
  { title: "Loss", cell: ({ Name }) => <span class="name">{Name}</span> },
  { title: "Accepted", cell: ({ Accepted }) => (Accepted ? "yes" : "no") },
  { title: "Details", class: "text", cell: ({ Text }) => Text },
];

/** Without a number, the stack's latest deployment. */
export function DeploymentView({ stack, number }: { stack: string; number: string | undefined }) {
  const { value: all, error } = useRead("GET /creel/deployments", { stack });
  const deployment = all?.find((each) => !number || String(each.Number) === number);
  if (!all || !deployment) {
    const subtitle = all && "There is no such deployment. Only the last ten of each stack are kept.";
    return (
      <Page title={number ? `${stack} #${number}` : stack} parent="Deployments" subtitle={subtitle}>
        <Note>{error}</Note>
      </Page>
    );
  }
  const { Author, CreatedAt, Steps, Changes, Losses, Canary, Warnings } = deployment;
  return (
    <Page
      title={`${stack} #${deployment.Number}`}
      parent="Deployments"
      state={deploymentState(deployment)}
      subtitle={
        <>
          Started <Time at={CreatedAt} />
          {Author && ` by ${Author}`}
        </>
      }
      tools={<Actions deployment={deployment} all={all} />}
    >
      <Note>{error}</Note>
      <Failure deployment={deployment} />
      <Note>{deployment.Waiting && `Waiting: ${deployment.Waiting}`}</Note>
      {[...new Set(Warnings)].map((warning) => (
        <Note key={warning}>{explained(warning)}</Note>
      ))}
      {Canary && <CanaryCard stack={stack} number={deployment.Number} canary={Canary} />}
      <Card title="Details">
        <Details deployment={deployment} />
      </Card>
      {Losses && (
        <Card title="Losses">
          <Table
            label="losses"
            items={Losses}
            columns={LOSS_COLUMNS}
            keyOf={({ Name }) => Name}
            empty={<Empty title="No losses" />}
          />
        </Card>
      )}
      <Card title="Steps">
        <Table
          label="steps"
          items={Steps}
          columns={stepColumns(deployment)}
          keyOf={({ Service }) => Service}
          empty={<Empty title="No step has started" />}
        />
      </Card>
      <Card title="Changes">
        <Table
          label="changes"
          items={Changes}
          columns={CHANGE_COLUMNS}
          keyOf={({ Kind, Name }) => `${Kind} ${Name}`}
          empty={<Empty title="No changes" />}
        />
      </Card>
    </Page>
  );
}

/** The page of the running release also offers a rollback to the previous one. */
function Actions({ deployment, all }: { deployment: Deployment; all: Deployment[] }) {
  if (!mayChange(deployment)) return <ReadOnly />;
  const [running, previous] = all.filter(({ State }) => State === "completed");
  const isRelease = deployment === all[0] && deployment === running && !deployment.RollbackTo;
  return isRelease && previous ? (
    <RollBack to={previous} />
  ) : (
    <DeploymentActions deployment={deployment} all={all} />
  );
}

function Failure({ deployment: { Error: error, Cancelled } }: { deployment: Deployment }) {
  if (!error) return null;
  return (
    <article class={`problem ${Cancelled ? "warn" : "bad"}`}>
      <Icon name="problem" />
      <div>
        <h2>{Cancelled ? "Why it was cancelled" : "Why it failed"}</h2>
        <p class="lines">{explained(error)}</p>
      </div>
    </article>
  );
}

function Details({ deployment }: { deployment: Deployment }) {
  const { Stack, Author, Commit, RollbackTo, Behind, CreatedAt, EndedAt, ProbationUntil } = deployment;
  const linkTo = (number: number | undefined) =>
    number && <a href={href("deployments", Stack, String(number))}>deployment {number}</a>;
  const commit = Commit && (
    <>
      <p>{Commit.Subject}</p>
      <code>{Commit.ID}</code>
      <Note>{Commit.Dirty && "with uncommitted changes"}</Note>
    </>
  );
  return (
    <Facts
      of={[
        ["Stack", <a href={href("stacks", Stack)}>{Stack}</a>],
        ["By", Author || NONE],
        [
          "Commit",
          commit ?? (
            <span class="muted">
              {deployment.Skipped ? "none, because it mixes releases" : "not deployed from a git checkout"}
            </span>
          ),
        ],
        ["Skipped", deployment.Skipped?.join(", ")],
        ["Restores", linkTo(RollbackTo)],
        ["Waits for", linkTo(Behind)],
        ["Started", new Date(CreatedAt).toLocaleString()],
        ["Took", EndedAt && duration(Math.max(0, Date.parse(EndedAt) - Date.parse(CreatedAt)))],
        ["Probation ends", ProbationUntil && <Time at={ProbationUntil} />],
        ["Options", deployment.Now && "--now: no probation, and no automatic rollback"],
        ["Sites", deployment.SitesAfterRollback && SITES[deployment.SitesAfterRollback]],
      ]}
    />
  );
}
