import type { BackupPlace, BackupResult, BackupStatus } from "@creel/shared/api/backups";
import type { ClusterVolume, VolumeOperation } from "@creel/shared/api/cluster-volumes";
import { mayChange } from "../cluster.ts";
import { bytes, withLocalTimes } from "../format.ts";
import { ActionButton } from "../parts/action.tsx";
import { Card, Empty, Facts, filterBySearch, Note, Page, Search, State, Time } from "../parts/basics.tsx";
import { NONE, NodeLink, ServiceLink, stateColumn } from "../parts/columns.tsx";
import { Problems, problems } from "../parts/problems.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { useRead } from "../use-read.ts";

/** Refreshed rarely, because measuring walks the directory trees of all volumes. */
const SIZES_MS = 10 * 60_000;

const keyOf = ({ Name, NodeID }: ClusterVolume) => `${Name} ${NodeID}`;

function LastBackup({ of: { At, Method, Error: error, VerifyError } }: { of: BackupResult }) {
  return (
    <span class="title">
      {(error || VerifyError) && <State is="failed" />}
      {At ? (
        <span>
          <Time at={At} /> <span class="muted">({Method})</span>
        </span>
      ) : (
        !error && <span class="muted">none yet</span>
      )}
    </span>
  );
}

function volumeColumns(sizes: Map<string, number>): Column<ClusterVolume>[] {
  const size = (volume: ClusterVolume) => sizes.get(keyOf(volume)) ?? -1;
  return [
    {
      title: "Volume",
      cell: ({ Name }) => (
        <strong class="name" title={Name}>
          {Name}
        </strong>
      ),
      by: ({ Name }) => Name,
    },
    stateColumn(({ State, Activity }) => Activity || State),
    {
      title: "Node",
      class: "narrow",
      cell: ({ NodeID, Node }) => <NodeLink id={NodeID} name={Node} />,
      by: ({ Node }) => Node,
    },
    {
      title: "Services",
      class: "minor",
      cell: ({ Services }) => (
        <span class="title">
          {Services.length > 0
            ? Services.slice(0, 3).map((name) => <ServiceLink key={name} name={name} />)
            : NONE}
        </span>
      ),
    },
    {
      title: "Size",
      class: "number narrow",
      cell: (volume) => (size(volume) < 0 ? NONE : bytes(size(volume))),
      by: size,
    },
    {
      title: "Last backup",
      class: "text titled",
      cell: ({ Backup, Included }) =>
        Included || Backup.At ? <LastBackup of={Backup} /> : <span class="muted">not included</span>,
      by: ({ Backup }) => Backup.At ?? "",
    },
  ];
}

const STANDBY_COLUMN: Column<ClusterVolume> = {
  title: "Standby copy",
  class: "titled",
  cell: ({ Standby }) =>
    Standby ? (
      <span>
        <Time at={Standby.At} /> <span class="muted">({Standby.Node})</span>
      </span>
    ) : (
      NONE
    ),
};

function placeColumns({ Places, Rehearsal }: BackupStatus): Column<BackupPlace>[] {
  const actions = ({ Name: ID, Node, Backup }: BackupPlace) => {
    const From = Places.filter(({ Name }) => Name === ID).length > 1 ? Node : undefined;
    return (
      <>
        {Backup && !Rehearsal && <ActionButton action={{ Kind: "backup", ID }} name={ID} />}
        {Backup?.At && <ActionButton action={{ Kind: "restore", ID, From }} name={ID} />}
      </>
    );
  };
  return [
    {
      title: "Place",
      cell: ({ Name }) => (
        <span class="name" title={Name}>
          {Name}
        </span>
      ),
    },
    { title: "Node", class: "minor", cell: ({ Node }) => Node || NONE },
    {
      title: "Size",
      class: "number narrow",
      cell: ({ Backup }) => (Backup?.Size === undefined ? NONE : bytes(Backup.Size)),
    },
    {
      title: "Last backup",
      class: "text titled",
      cell: ({ Backup, NotBackedUp, Gap }) =>
        Backup && !NotBackedUp ? (
          <LastBackup of={Backup} />
        ) : (
          <span class={Gap ? "failure" : "muted"}>not backed up: {NotBackedUp}</span>
        ),
    },
    ...(mayChange()
      ? [{ title: "Action", class: "actions", cell: actions } satisfies Column<BackupPlace>]
      : []),
  ];
}

const OPERATION_COLUMNS: Column<VolumeOperation>[] = [
  {
    title: "Operation",
    cell: ({ Kind, Volumes }) => <span class="name">{`${Kind} ${Volumes.join(", ")}`}</span>,
  },
  stateColumn(({ State }) => (State === "running" ? "in progress" : State)),
  { title: "Started", class: "narrow", cell: ({ CreatedAt }) => <Time at={CreatedAt} /> },
  { title: "Message", class: "text", cell: ({ Message }) => withLocalTimes(Message) },
];

export function VolumesView() {
  const { value, error } = useRead("GET /creel/volumes", {});
  const measured = useRead("GET /creel/volumes", { sizes: true }, SIZES_MS).value ?? [];
  const backups = useRead("GET /creel/backups", {}).value;
  const operations = filterBySearch(
    useRead("GET /creel/operations", undefined).value ?? [],
    ({ Kind, Volumes, From, To }) => `${Kind} ${Volumes} ${From} ${To}`,
  );
  const volumes = filterBySearch(
    value ?? [],
    ({ Name, Node, State, Services }) => `${Name} ${Node} ${State} ${Services}`,
  );
  const columns = volumeColumns(new Map(measured.map((volume) => [keyOf(volume), volume.Size])));
  if (value?.some(({ Standby }) => Standby)) columns.push(STANDBY_COLUMN);
  return (
    <Page title="Volumes" tools={<Search label="Filter volumes" />}>
      <Problems all={problems().filter(({ Subject }) => Subject.Kind === "backups")} />
      <Note>{error}</Note>
      {value && (
        <Card>
          <Table
            label="volumes"
            items={volumes}
            columns={columns}
            keyOf={keyOf}
            sortedBy="State"
            rows={20}
            empty={<Empty title="No named volumes" />}
          />
        </Card>
      )}
      {backups?.Repository && backups.Places.length ? (
        <Card title="What tasks write to">
          <Table
            label="places"
            items={backups.Places}
            columns={placeColumns(backups)}
            keyOf={({ Name, Node, Services }) => `${Name} ${Node} ${Services}`}
            rows={20}
            empty={<Empty title="Nothing" />}
          />
        </Card>
      ) : null}
      {backups && (
        <div class="columns">
          <Card title="Backups, restores and moves">
            <Table
              label="operations"
              items={operations}
              columns={OPERATION_COLUMNS}
              keyOf={({ ID }) => ID}
              rows={10}
              empty={<Empty title="None yet" />}
            />
          </Card>
          <Card title="Backups">
            <Backups status={backups} />
          </Card>
        </div>
      )}
    </Page>
  );
}

function Backups({ status: { Repository, Settings, NextRun, NextVerify, State } }: { status: BackupStatus }) {
  if (Repository === "") return <Empty title="Nothing is backed up" command="creel backup init REPOSITORY" />;
  return (
    <Facts
      of={[
        ["Repository", <code>{Repository}</code>],
        ["Schedule", Settings && <code>{`${Settings.Schedule} ${Settings.TimeZone}`}</code>],
        ["Next", NextRun && <Time at={NextRun} />],
        ["Next restore test", NextVerify && <Time at={NextVerify} />],
        ["Cluster state", <LastBackup of={State} />],
      ]}
    />
  );
}
