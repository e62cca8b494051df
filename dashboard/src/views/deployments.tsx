import type { Deployment } from "@creel/shared/api/stacks";
import { isOpen, shareText } from "@creel/shared/canary-texts";
import { commitText, shortCommit } from "@creel/shared/commit";
import { href } from "../address.ts";
import { cluster, isJob, mayChange } from "../cluster.ts";
import { explained } from "../format.ts";
import { ActionButton } from "../parts/action.tsx";
import { Card, Empty, filterBySearch, Note, Page, Search, Time } from "../parts/basics.tsx";
import { OpenCanaries } from "../parts/canary.tsx";
import { NONE, stateColumn } from "../parts/columns.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { useRead } from "../use-read.ts";

const MAX_CHANGES = 4;

function changeLines({ Changes, RollbackTo, Steps, State, Waiting, Canary }: Deployment): string[] {
  const changes = Changes.map(
    ({ Name, Action, Details, Keys = Details }) => `${Name}: ${Keys.join(", ") || `${Action}d`}`,
  );
  const more = changes.length > MAX_CHANGES ? [`and ${changes.length - MAX_CHANGES} more`] : [];
  const done = Steps.filter((step) => step.State === "done").length;
  return [
    ...(Canary ? [`its canary ${shareText(Canary)}`] : []),
    ...(State === "running" && !isOpen(Canary) ? [`${done} of ${Steps.length} services are done`] : []),
    ...(Waiting ? [`waiting: ${Waiting}`] : []),
    ...(RollbackTo ? [`rollback to deployment ${RollbackTo}`] : []),
    ...changes.slice(0, MAX_CHANGES),
    ...more,
  ];
}

/** Avoids the state `running`, which would be shown in green like a running service. */
export function deploymentState({ State, Cancelled, Canary }: Deployment): string {
  if (isOpen(Canary)) return "canary";
  return Cancelled ? "cancelled" : State === "running" ? "in progress" : State;
}

const COLUMNS: Column<Deployment>[] = [
  {
    title: "Deployment",
    cell: (each) => (
      <a class="name" href={href("deployments", each.Stack, String(each.Number))}>
        {each.Stack} #{each.Number}
      </a>
    ),
  },
  stateColumn(deploymentState),
  { title: "Started", class: "narrow", cell: ({ CreatedAt }) => <Time at={CreatedAt} /> },
  { title: "By", class: "narrow", cell: ({ Author }) => Author || NONE },
  {
    title: "Changes",
    class: "text",
    cell: (each) => (
      <>
        {each.Commit && (
          <p class="muted" title={commitText(each.Commit)}>
            <code>{shortCommit(each.Commit)}</code> {each.Commit.Subject}
          </p>
        )}
        {each.Error && <p class="failure">{explained(each.Error)}</p>}
        {changeLines(each).map((line) => (
          <p key={line}>{line}</p>
        ))}
      </>
    ),
  },
];

function hasRunningJob({ Steps }: Deployment): boolean {
  const open = Steps.filter(({ State, Changes }) => Changes && (State === "running" || State === "failed"));
  return open.some(({ Service }) =>
    [...cluster.services.values()].some(
      (each) => each.Name === Service && isJob(each) && each.State === "running",
    ),
  );
}

/** Buttons that cancel a deployment, or restore a completed one that has been superseded. A canary has its own, on its card. */
export function DeploymentActions({ deployment, all }: { deployment: Deployment; all: Deployment[] }) {
  if (!mayChange(deployment)) return null;
  const { Stack: ID, Number: To, State, EndedAt, Canary } = deployment;
  const isEarlier = all.some((each) => each.Stack === ID && each.Number > To);
  return (
    <>
      {State === "completed" && isEarlier && <RollBack to={deployment} />}
      {!EndedAt && !isOpen(Canary) && (
        <ActionButton action={{ Kind: "cancel", ID, To }} name={`${ID} #${To}`} />
      )}
      {hasRunningJob(deployment) && (
        <ActionButton action={{ Kind: "kill-jobs", ID, To }} name={`of ${ID} #${To}`} />
      )}
    </>
  );
}

export function RollBack({ to: { Stack: ID, Number: To } }: { to: Deployment }) {
  return (
    <>
      <ActionButton action={{ Kind: "rollback-stack", ID, To }} name={`${ID} to deployment ${To}`} />
      <span class="muted">to #{To}</span>
    </>
  );
}

function actionsColumns(all: Deployment[]): Column<Deployment>[] {
  const cell = (each: Deployment) => <DeploymentActions deployment={each} all={all} />;
  return all.some(mayChange) ? [{ title: "Actions", class: "actions", cell }] : [];
}

export function DeploymentsView() {
  return (
    <Page
      title="Deployments"
      subtitle="The last ten of each stack"
      tools={<Search label="Filter deployments" />}
    >
      <OpenCanaries />
      <Deployments />
    </Page>
  );
}

/** Lists the deployments of one stack, or of all. */
export function Deployments({ stack }: { stack?: string }) {
  const { value, error } = useRead("GET /creel/deployments", { stack });
  const empty = (
    <Empty title="No deployments yet" command="creel up">
      Each run of this command creates a deployment.
    </Empty>
  );
  const found = filterBySearch(
    value ?? [],
    (each) =>
      `${each.Stack} #${each.Number} ${deploymentState(each)} ${each.Author} ${each.Commit?.ID ?? ""} ${each.Commit?.Subject ?? ""}`,
  );
  return (
    <>
      <Note>{error}</Note>
      {value && (
        <Card title={stack && "Deployments"}>
          <Table
            label="deployments"
            items={found}
            columns={[...COLUMNS, ...actionsColumns(value)]}
            keyOf={(each) => `${each.Stack} ${each.Number}`}
            empty={empty}
          />
        </Card>
      )}
    </>
  );
}
