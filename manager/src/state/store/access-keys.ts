// Names the parts of the store that a check reads and that an action writes. If the two share no key, the action cannot change
// the check's result. Tasks have no keys: a new task counts as a change of its service.
import type { Action, StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CowTable, type CowTableView, type Row } from "./cow-table.ts";
import type { Tables } from "./tables.ts";

type Views = ReturnType<Tables["views"]>;
type Table<R extends Row> = Omit<CowTableView<R>, "at">;
type ActionKind = NonNullable<Action["kind"]>;

const CLUSTER = "cluster";
const NO_OBJECTS = new CowTable<StoredObject>().view();

const idKey = (table: string, id: string): string => `${table}/${id}`;
const nameKey = (table: string, name: string): string => `${table}:${name}`;
const tableOfKind = (kind: string): string => `kind ${kind}`;

/** The same tables, which add the keys of what is read from them to `reads`. */
export function recordingTables(tables: Views, reads: Set<string>): Record<keyof Views, unknown> {
  const kind = (name: string) =>
    recordingTable(tableOfKind(name), tables.kinds.get(name) ?? NO_OBJECTS, reads);
  return {
    ...tables,
    get cluster() {
      reads.add(CLUSTER);
      return tables.cluster;
    },
    nodes: recordingTable("nodes", tables.nodes, reads),
    services: recordingTable("services", tables.services, reads),
    networks: recordingTable("networks", tables.networks, reads),
    secrets: recordingTable("secrets", tables.secrets, reads),
    configs: recordingTable("configs", tables.configs, reads),
    volumes: recordingTable("volumes", tables.volumes, reads),
    kinds: { get: kind, values: () => tables.kinds.keys().map(kind) },
  };
}

function recordingTable<R extends Row>(name: string, table: CowTableView<R>, reads: Set<string>): Table<R> {
  const whole = (): CowTableView<R> => {
    reads.add(name);
    return table;
  };
  return {
    get size() {
      return whole().size;
    },
    list: () => whole().list(),
    find: (matches) => whole().find(matches),
    [Symbol.iterator]: () => whole()[Symbol.iterator](),
    get(id) {
      reads.add(idKey(name, id));
      return table.get(id);
    },
    named(rowName) {
      const row = table.named(rowName);
      reads.add(row ? idKey(name, row.id) : nameKey(name, rowName));
      return row;
    },
  };
}

const byId = (table: string, id: string): string[] => [table, idKey(table, id)];
const put = (
  table: string,
  row: { id: string; spec?: { name: string } | undefined } | undefined,
): string[] => [...byId(table, row?.id ?? ""), nameKey(table, row?.spec?.name ?? "")];
/** Nodes report all the time, so a report must not delay the checks that list the nodes, which are all of them. */
const report = ({ nodeId }: { nodeId: string }): string[] => [idKey("nodes", nodeId)];
const ofService = ({ serviceId }: { serviceId: string }): string[] => byId("services", serviceId);
const none = (): string[] => [];

const WRITES: { [K in ActionKind as K["$case"]]: (value: K["value"]) => string[] } = {
  putCluster: () => [CLUSTER],
  setRebalance: () => [CLUSTER],
  rewindTime: () => [CLUSTER],
  putNode: ({ node }) => byId("nodes", node?.id ?? ""),
  removeNode: (id) => byId("nodes", id),
  setNodeStatus: report,
  allocateNode: report,
  setAttachments: report,
  allocateAttachments: report,
  putService: ({ service }) => put("services", service),
  removeService: (id) => byId("services", id),
  scaleService: ofService,
  setUpdateStatus: ofService,
  setJobStatus: ofService,
  allocateService: ofService,
  putNetwork: ({ network }) => put("networks", network),
  removeNetwork: (id) => byId("networks", id),
  allocateNetwork: ({ networkId }) => byId("networks", networkId),
  putSecret: ({ secret }) => put("secrets", secret),
  removeSecret: (id) => byId("secrets", id),
  putConfig: ({ config }) => put("configs", config),
  removeConfig: (id) => byId("configs", id),
  setRevision: ({ id }) => [...byId("secrets", id), ...byId("configs", id)],
  putVolume: ({ volume }) => byId("volumes", volume?.id ?? ""),
  writeObjects: ({ writes }) => writes.flatMap(({ kind, id }) => byId(tableOfKind(kind), id)),
  createTasks: ({ serviceId }) => [idKey("services", serviceId)],
  allocateTasks: none,
  assignTasks: none,
  adoptTasks: none,
  resumeTasks: none,
  setDesiredState: none,
  statusBatch: none,
  removeTasks: none,
};

/** The keys of what the actions may change. */
export function writtenKeys(actions: Action[]): Set<string> {
  return new Set(actions.flatMap(({ kind }) => (kind ? WRITES[kind.$case](kind.value as never) : [])));
}
