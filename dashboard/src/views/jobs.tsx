import type { Job, JobRun } from "@creel/shared/api/jobs";
import { href } from "../address.ts";
import { cluster, mayChange } from "../cluster.ts";
import { duration, withLocalTimes } from "../format.ts";
import { ActionButton } from "../parts/action.tsx";
import { Card, Empty, filterBySearch, Note, Page, Search, Time } from "../parts/basics.tsx";
import { NONE, nameColumn, stateColumn } from "../parts/columns.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { useRead } from "../use-read.ts";

const resultOf = ({ Runs }: Job) => Runs[0]?.Result ?? "never run";
const took = (run: JobRun | undefined) =>
  run?.EndedAt ? duration(Math.max(0, Date.parse(run.EndedAt) - Date.parse(run.StartedAt))) : NONE;
const mayRun = ({ ID }: Job) => mayChange(cluster.services.get(ID));

const COLUMNS: Column<Job>[] = [
  nameColumn(
    "Job",
    ({ Name }) => Name,
    ({ Name }) => href("services", Name),
  ),
  stateColumn(resultOf, "Last run"),
  { title: "Started", class: "narrow", cell: ({ Runs }) => <Time at={Runs[0]?.StartedAt} /> },
  { title: "Took", class: "minor", cell: ({ Runs }) => took(Runs[0]) },
  {
    title: "Schedule",
    class: "minor",
    cell: ({ Schedule, TimeZone }) =>
      Schedule ? <code>{`${Schedule} ${TimeZone}`}</code> : <span class="muted">when deployed</span>,
  },
  {
    title: "Next run",
    class: "narrow",
    cell: ({ NextRun, Paused }) => (Paused ? <span class="muted">paused</span> : <Time at={NextRun} />),
    by: ({ NextRun }) => NextRun ?? "~",
  },
];
const CAUSE: Column<Job> = {
  title: "Cause",
  class: "text minor",
  cell: ({ Runs }) => withLocalTimes(Runs[0]?.Message ?? ""),
};
const ACTION: Column<Job> = {
  title: "Action",
  class: "actions",
  cell: (job) => mayRun(job) && <ActionButton action={{ Kind: "run", ID: job.ID }} name={job.Name} />,
};

export function JobsView() {
  const { value, error } = useRead("GET /creel/jobs", undefined);
  const jobs = filterBySearch(value ?? [], (job) => `${job.Name} ${resultOf(job)}`);
  const columns = [
    ...COLUMNS,
    ...(jobs.some(({ Runs }) => Runs[0]?.Message) ? [CAUSE] : []),
    ...(jobs.some(mayRun) ? [ACTION] : []),
  ];
  const empty = (
    <Empty title="No jobs yet" command='creel.schedule="0 3 * * *"'>
      A job is a service that runs to completion. With this cron label, it runs every night.
    </Empty>
  );
  return (
    <Page title="Jobs" tools={<Search label="Filter jobs" />}>
      <Note>{error}</Note>
      {value && (
        <Card>
          <Table
            label="jobs"
            items={jobs}
            columns={columns}
            keyOf={({ ID }) => ID}
            sortedBy="Last run"
            empty={empty}
          />
        </Card>
      )}
    </Page>
  );
}

const RUN_COLUMNS: Column<JobRun>[] = [
  { title: "Started", cell: ({ StartedAt }) => <Time at={StartedAt} /> },
  stateColumn(({ Result }) => Result, "Result"),
  { title: "Took", class: "narrow", cell: took },
  { title: "Cause", class: "text", cell: ({ Message }) => withLocalTimes(Message) || NONE },
];

/** The last runs of a job. */
export function Runs({ id }: { id: string }) {
  const runs = useRead("GET /creel/jobs", undefined).value?.find(({ ID }) => ID === id)?.Runs;
  if (!runs) return null;
  return (
    <Card title="Runs">
      <Table
        label="runs"
        items={runs}
        columns={RUN_COLUMNS}
        keyOf={(run) => `${run.Iteration} ${run.StartedAt}`}
        empty={<Empty title="It has not run yet" />}
      />
    </Card>
  );
}
