// Continuous backups of PostgreSQL 13 and newer, in an image that has the official one's variables.

import { CreelError, messageOf } from "@creel/shared";
import { LogOffered, type OfferLog } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { permanentError, type StepContext } from "../environment.ts";
import { type Database, type DatabaseServer, PATHS } from "./database.ts";
import {
  BACK_UP,
  FIND,
  OWNER,
  RECEIVE,
  RECEIVER,
  RELEASE_COMMITS,
  REPLAY,
  SQL,
  VERSION,
} from "./postgres-scripts.ts";
import { execute } from "./programs.ts";

const MIN_VERSION = 130_000;
const MB = 1 << 20;
/** How much WAL a replication slot may retain: this share of the free disk space, within these bounds. */
const SLOT_RETENTION = { share: 0.25, min: 64 * MB, max: 16_384 * MB };
const PAGE_BYTES = 8192;
/** Header sizes of a segment's first page and of its other pages. No record ends inside a header. */
const PAGE_HEADERS = [40, 24];
const SLOT_PREFIX = "creel_log_";
const LSN_HIGH_UNIT = 2 ** 32;

const setting = (name: string): string =>
  `(select json_build_object('value', setting, 'isFixed', source = 'command line') from pg_settings where name = '${name}')`;
const STATE = `select json_build_object(
  'version', current_setting('server_version_num')::int, 'level', current_setting('wal_level'),
  'system', (select system_identifier::text from pg_control_system()),
  'segmentBytes', (select bytes_per_wal_segment from pg_control_init()),
  'position', pg_current_wal_flush_lsn(), 'file', pg_walfile_name(pg_current_wal_flush_lsn()),
  'oldest', (select min(name) from pg_ls_waldir() where name ~ ('^' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8) || '.{16}$')),
  'tablespaces', (select count(*) from pg_tablespace where pg_tablespace_location(oid) like '/%'),
  'limit', ${setting("max_slot_wal_keep_size")}, 'standbys', ${setting("synchronous_standby_names")},
  'lostSlots', array(select slot_name from pg_replication_slots where wal_status = 'lost'),
  'slots', (select coalesce(json_object_agg(slot_name, restart_lsn), '{}') from pg_replication_slots where slot_name ~ '^${SLOT_PREFIX}[0-9a-f]+$'))`;
const WAL_PROGRESS_QUERY =
  `select extract(epoch from statement_timestamp()), pg_current_wal_flush_lsn(), pg_current_wal_insert_lsn(),
  (select max(flush_lsn) from pg_stat_replication where application_name = '${RECEIVER}')`.replace(
    /\s+/g,
    " ",
  );

/** The result of the {@link STATE} query. `isFixed`: set on the command line, which overrides ALTER SYSTEM. */
export interface State {
  version: number;
  level: string;
  system: string;
  segmentBytes: number;
  position: string;
  file: string;
  oldest: string | null;
  tablespaces: number;
  limit: { value: string; isFixed: boolean };
  standbys: { value: string; isFixed: boolean };
  /** Creel's replication slots and their restart LSNs; null once a slot has exceeded the limit. */
  slots: Record<string, string | null>;
  /** The slots that the server has invalidated, for any reason. One that was idle for too long keeps its restart LSN. */
  lostSlots: string[];
}

const hex = (value: number, digits = 0): string => value.toString(16).toUpperCase().padStart(digits, "0");
const lsnOf = (position: number): string =>
  `${hex(Math.floor(position / LSN_HIGH_UNIT))}/${hex(position % LSN_HIGH_UNIT)}`;

function positionOf(lsn: string | undefined): number {
  const [, high, low] = /^([\dA-F]{1,5})\/([\dA-F]{1,8})$/.exec(lsn ?? "") ?? [];
  if (!high || !low) throw permanentError(`PostgreSQL returned no WAL position: ${lsn?.slice(0, 100)}`);
  return Number.parseInt(high, 16) * LSN_HIGH_UNIT + Number.parseInt(low, 16);
}

function sql(context: StepContext, { container }: DatabaseServer, statements: string[]): Promise<string> {
  return execute(context, container.id, {
    name: "psql",
    script: SQL,
    args: statements.flatMap((statement) => ["-c", statement]),
  });
}

async function releaseCommits(context: StepContext, { container }: DatabaseServer): Promise<void> {
  const name = "switching synchronous commits off";
  const owner = await execute(context, container.id, { name, script: OWNER });
  await execute(context, container.id, { name, script: RELEASE_COMMITS }, owner.trim());
}

/** Why the server cannot stream its WAL; empty if it can. */
function unsupportedReason(
  { version, level, tablespaces, limit, standbys }: State,
  synchronous: boolean,
): string {
  if (version < MIN_VERSION) return "it needs PostgreSQL 13 or newer";
  if (level === "minimal") return "it needs wal_level=replica or logical";
  if (tablespaces > 0) return "the database has tablespaces outside its folder";
  if (limit.value === "-1" && limit.isFixed)
    return "with max_slot_wal_keep_size=-1 in the service's command, it could fill the disk";
  const isTaken = standbys.value !== RECEIVER && (standbys.value !== "" || standbys.isFixed);
  return synchronous && isTaken
    ? "synchronous commits need synchronous_standby_names, which is already set to another value"
    : "";
}

/**
 * The SQL statements that reconcile the server with the request. They never create a slot for an existing chain that has none.
 */
export function reconcileStatements(state: State, request: OfferLog, free: number): string[] {
  const { id, layout } = request.of.chain;
  const slot = SLOT_PREFIX + id;
  const drop = (name: string) => `select pg_drop_replication_slot('${name}')`;
  const settings: string[] = [];
  const isSynchronous = request.synchronous && !request.end;
  if (isSynchronous !== (state.standbys.value === RECEIVER))
    settings.push(
      isSynchronous
        ? `alter system set synchronous_standby_names = '${RECEIVER}'`
        : "alter system reset synchronous_standby_names",
    );
  if (!request.end && state.limit.value === "-1") {
    const bytes = Math.min(SLOT_RETENTION.max, Math.max(SLOT_RETENTION.min, free * SLOT_RETENTION.share));
    settings.push(`alter system set max_slot_wal_keep_size = '${Math.floor(bytes / MB)}MB'`);
  }
  const statements = [
    ...(settings.length > 0 ? [...settings, "select pg_reload_conf()"] : []),
    ...Object.keys(state.slots).flatMap((name) => (request.end || name !== slot ? drop(name) : [])),
  ];
  const create = `select pg_create_physical_replication_slot('${slot}', true)`;
  const restartLsn = state.lostSlots.includes(slot) ? null : state.slots[slot];
  // a chain has a layout once it has had a slot; a new slot would hide the gap in its WAL
  if (request.end || (restartLsn === undefined && layout)) return statements;
  if (!restartLsn) return [...statements, ...(restartLsn === null ? [drop(slot)] : []), create];
  const [from, position] = [positionOf(restartLsn), positionOf(state.position)];
  // other files may have used up the disk space since the limit was set
  const isLowOnSpace = position - from > Math.max(SLOT_RETENTION.min, free);
  const to = isLowOnSpace ? position : Math.min(request.stored, position);
  return to > from
    ? [...statements, `select pg_replication_slot_advance('${slot}', '${lsnOf(to)}')`]
    : statements;
}

/** PostgreSQL, by pg_basebackup and pg_receivewal. */
export const postgres: Database = {
  socketName: ".s.PGSQL.5432",
  partialSuffix: ".partial",
  version: { name: "postgres -V", script: VERSION },

  async find(context, container) {
    const output = await execute(context, container.id, { name: "the check for PostgreSQL", script: FIND });
    const [dataDir = "", port, user = "", ...password] = output.split("\n");
    return { container, dataDir, port: Number(port), user, password: password.join("\n") };
  },

  async retainWal(context, server, request, free) {
    const read = async (before: string[]): Promise<State> =>
      JSON.parse((await sql(context, server, [...before, STATE])).trim().split("\n").at(-1) ?? "");
    let state = await read([]).catch(async (error: unknown) => {
      if (!request.synchronous) await releaseCommits(context, server);
      throw new CreelError("database_login_failed", { message: messageOf(error) });
    });
    const unsupported = request.end ? "" : unsupportedReason(state, request.synchronous);
    if (unsupported) {
      // without a stream, a slot would only waste disk space, and synchronous commits would block
      const undo = reconcileStatements(state, { ...request, end: true }, free);
      if (undo.length > 0) await sql(context, server, undo);
      throw permanentError(unsupported);
    }
    const changes = reconcileStatements(state, request, free);
    if (changes.length > 0) state = await read(changes);
    const { system, segmentBytes, file, oldest, slots } = state;
    const layout = { system, segmentBytes, timeline: Number.parseInt(file.slice(0, 8), 16) };
    const [restartLsn, position] = [slots[SLOT_PREFIX + request.of.chain.id], positionOf(state.position)];
    return LogOffered.fromPartial({
      ...{ layout, position },
      keepsChain: restartLsn !== undefined,
      start: restartLsn ? positionOf(restartLsn) : position,
      oldest: postgres.startOf(layout, oldest ?? file),
    });
  },

  backUp: ({ port, user, password }, dataDir, chainId) => ({
    name: "pg_basebackup",
    script: BACK_UP,
    args: [dataDir, SLOT_PREFIX + chainId],
    env: ["PGHOST=127.0.0.1", `PGPORT=${port}`, `PGUSER=${user}`],
    password,
  }),

  baseOf(output, chainId) {
    const at = (key: string) => positionOf(new RegExp(`"${key}-LSN": "([^"]*)"`).exec(output)?.[1]);
    return { chainId: /^slots: 1$/m.test(output) ? chainId : "", start: at("Start"), end: at("End") };
  },

  receive: ({ user, password }) => ({
    name: "pg_receivewal",
    script: RECEIVE,
    args: [WAL_PROGRESS_QUERY],
    env: [`PGHOST=${PATHS.socket}`, "PGPORT=5432", `PGUSER=${user}`],
    password,
  }),

  markOf(line) {
    const [time, flushed, inserted, received] = line.split("|");
    if (received === undefined || !/^\d{10}(\.\d+)?$/.test(time ?? "")) return undefined;
    const next = positionOf(inserted);
    return {
      time: Math.floor(Number(time) * 1000),
      committed: positionOf(flushed),
      written: next - (PAGE_HEADERS.find((bytes) => next % PAGE_BYTES === bytes) ?? 0),
      received: received === "" ? undefined : positionOf(received),
    };
  },

  fileAt: ({ timeline, segmentBytes }, position) =>
    [timeline, Math.floor(position / LSN_HIGH_UNIT), Math.floor((position % LSN_HIGH_UNIT) / segmentBytes)]
      .map((part) => hex(part, 8))
      .join(""),

  startOf({ timeline, segmentBytes }, name) {
    if (!/^[\dA-F]{24}$/.test(name) || !name.startsWith(hex(timeline, 8))) return undefined;
    return (
      Number.parseInt(name.slice(8, 16), 16) * LSN_HIGH_UNIT +
      Number.parseInt(name.slice(16), 16) * segmentBytes
    );
  },

  replay: (dataDir, time) => ({
    name: "the recovery of PostgreSQL",
    script: REPLAY,
    args: [dataDir, time ? new Date(time).toISOString().replace("T", " ").replace("Z", "+00") : ""],
  }),

  replayed(output) {
    const [, lsn, reason = ""] = output.trim().split("\t");
    return { position: positionOf(lsn), atTime: /^(before|after) /.test(reason) };
  },
};
