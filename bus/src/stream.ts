import { DiscardPolicy, type JetStreamManager, type NatsConnection, nanos, type StreamConfig } from "nats";
import { describeError } from "./connection.ts";
import type { BusOptions } from "./options.ts";
import { matches, PREFIX } from "./subjects.ts";

/** The JetStream stream that keeps all messages. */
export const STREAM = "creel";
const ALL = `${PREFIX}.>`;
/** The limits of a stream that Creel creates, unless the options set others. */
const DEFAULT_LIMITS: Partial<StreamConfig> = { max_age: nanos(24 * 3_600_000), max_bytes: 2 ** 30 };
/** JetStream's default. It may not exceed the stream's maximum age. */
const DUPLICATE_WINDOW_MS = 120_000;

/** JetStream's error codes. */
const NO_PEERS = 10005;
const NOT_ENABLED_FOR_ACCOUNT = 10039;
const NOT_FOUND = 10059;
const OVERLAP = 10065;
/** No leader, not the leader, another node is creating the stream, the stream's servers are offline. */
const TEMPORARY = [10008, 10009, 10058, 10118];
/** The message, or its header, exceeds the stream's limit. */
const TOO_LARGE = [10054, 10097];

type StreamOptions = Pick<BusOptions, "maxAgeMs" | "maxBytes" | "replicas">;

/** What JetStream stores. */
export interface History {
  /** Subjects, with wildcards, whose messages a stream stores and acknowledges. Empty: there is no history. */
  subjects: string[];
  /** Why the stream is not as configured; empty if it is. */
  problem: string;
}

/** Whether a stream stores the messages of `subject`. */
export function stores({ subjects }: History, subject: string): boolean {
  return subjects.some((pattern) => matches(pattern, subject));
}

/** Whether the server would reject this message again. Any other error of a publish is worth a retry. */
export function isRejected(error: unknown): boolean {
  return isDenied(error) || TOO_LARGE.includes(codeOf(error));
}

/** Whether the user lacks the permission. */
export function isDenied(error: unknown): boolean {
  return (error as { code?: string }).code === "PERMISSIONS_VIOLATION";
}

/** JetStream's management API; undefined if the server or the account has no JetStream. Throws if that is unknown. */
export async function jetStream(connection: NatsConnection): Promise<JetStreamManager | undefined> {
  if (!connection.info?.jetstream) return undefined;
  const manager = await connection.jetstreamManager({ checkAPI: false });
  try {
    await manager.getAccountInfo();
    return manager;
  } catch (error) {
    if (codeOf(error) === NOT_ENABLED_FOR_ACCOUNT) return undefined;
    throw error;
  }
}

/** Creates the stream, or applies the limits that the options set. Throws while JetStream is temporarily unavailable. */
export async function ensureStream(connection: NatsConnection, options: StreamOptions): Promise<History> {
  try {
    const manager = options.maxAgeMs === 0 ? undefined : await jetStream(connection);
    return manager ? await configure(manager, options) : { subjects: [], problem: "" };
  } catch (error) {
    if (!isDenied(error)) throw error;
    return { subjects: [], problem: "JetStream keeps no history: the user may not publish to $JS.API.>" };
  }
}

async function configure(manager: JetStreamManager, options: StreamOptions): Promise<History> {
  const settings: Partial<StreamConfig> = {
    ...(options.maxAgeMs !== undefined && { max_age: nanos(options.maxAgeMs) }),
    ...(options.maxBytes !== undefined && { max_bytes: options.maxBytes }),
    ...(options.replicas > 0 && { num_replicas: options.replicas }),
  };
  const info = await manager.streams.info(STREAM).catch((error: unknown) => {
    if (codeOf(error) !== NOT_FOUND) throw error;
  });
  if (!info) return await create(manager, { ...DEFAULT_LIMITS, ...settings });
  const { config } = info;
  const history: History = { subjects: config.subjects ?? [], problem: "" };
  if (Object.entries(settings).every(([key, value]) => config[key as keyof StreamConfig] === value))
    return history;
  // a window that only the former maximum age has limited grows with it
  const window =
    config.duplicate_window === config.max_age ? nanos(DUPLICATE_WINDOW_MS) : config.duplicate_window;
  try {
    await manager.streams.update(STREAM, {
      ...settings,
      ...(settings.max_age !== undefined && { duplicate_window: Math.min(window, settings.max_age) }),
    });
    return history;
  } catch (error) {
    return { ...history, problem: `the stream keeps its former settings: ${describeError(error)}` };
  }
}

async function create(manager: JetStreamManager, settings: Partial<StreamConfig>): Promise<History> {
  try {
    await manager.streams.add({ name: STREAM, subjects: [ALL], discard: DiscardPolicy.Old, ...settings });
    return { subjects: [ALL], problem: "" };
  } catch (error) {
    if (isTemporary(error)) throw error;
    // the server checks its capacity before it looks for an overlap
    const subjects = await subjectsOfOtherStreams(manager);
    if (subjects.length > 0 || codeOf(error) === OVERLAP) return { subjects, problem: "" };
    return { subjects: [], problem: `JetStream keeps no history: ${describeError(error)}` };
  }
}

/** An administrator's streams may cover some or all of Creel's subjects. */
async function subjectsOfOtherStreams(manager: JetStreamManager): Promise<string[]> {
  const subjects: string[][] = [];
  // unlike `list`, `names` includes streams whose servers are offline
  for await (const name of manager.streams.names(ALL))
    subjects.push((await manager.streams.info(name)).config.subjects ?? []);
  return subjects.flat();
}

function isTemporary(error: unknown): boolean {
  const code = codeOf(error);
  if (code === NO_PEERS) return /offline/.test(describeError(error));
  return code === 0 || TEMPORARY.includes(code);
}

/** JetStream's code for an error; 0 if JetStream has not answered. */
function codeOf(error: unknown): number {
  return (error as { api_error?: { err_code?: number } }).api_error?.err_code ?? 0;
}
