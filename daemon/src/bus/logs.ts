import { connect, type Socket } from "node:net";
import { type DockerEvent, type LogEntry, LogEntryReader, nanosOf } from "@creel/api";
import { subjects } from "@creel/bus";
import { type Clock, isCreelError, type Logger, messageOf, sleep } from "@creel/shared";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { EngineClient } from "@creel/worker";
import type { Names } from "./names.ts";
import type { Positions } from "./positions.ts";
import type { Publisher } from "./publisher.ts";

const RETRY_MS = 1_000;
/** How long to wait for queue capacity before skipping lines and only counting them. */
const MAX_WAIT_MS = 2_000;

export interface LogDependencies {
  containers: Pick<EngineClient["containers"], "list" | "inspect" | "logs">;
  publisher: Publisher;
  positions: Positions;
  names: Names;
  clock: Clock;
  logger: Logger;
}

/** The log of one container. */
interface Log {
  id: string;
  name: string;
  labels: Record<string, string>;
  /** Time of the last queued line. */
  position: string;
  /** Lines skipped while the publisher's queue was full. They are read again later, unless rotation has deleted them. */
  missed: number;
  missedUntil: string;
  isRemoved: boolean;
  /** Resolves when the log has been read to the end of the container's last run. */
  done: Promise<void>;
}

/**
 * Publishes the logs of this node's containers. Lines are read from the log driver's storage, so containers never block and any
 * backlog stays on disk.
 */
export class Logs {
  readonly #dependencies: LogDependencies;
  readonly #abort = new AbortController();
  readonly #logs = new Map<string, Log>();
  #starting: Promise<void> = Promise.resolve();

  constructor(dependencies: LogDependencies) {
    this.#dependencies = dependencies;
  }

  /** Follows all containers that run, or that wrote something since the last published line. */
  start(): void {
    this.#starting = this.#followExisting();
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#starting;
    await Promise.all([...this.#logs.values()].map(({ done }) => done));
  }

  /** Handles an event of a container, whose attributes are its labels and name. */
  onEvent({ action, id, attributes }: Pick<DockerEvent, "action" | "id" | "attributes">): void {
    if (action === "start") this.#follow(id, attributes.name ?? "", attributes);
    const log = this.#logs.get(id);
    if (action === "rename" && log) log.name = attributes.name ?? "";
    if (action !== "destroy") return;
    if (log) log.isRemoved = true;
    this.#logs.delete(id);
    this.#dependencies.positions.forget(id);
  }

  async #followExisting(): Promise<void> {
    const { containers, positions, clock, logger } = this.#dependencies;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      try {
        const listed = await containers.list({ all: true, labels: {} });
        positions.keep(new Set(listed.containers.map(({ id }) => id)));
        for (const { id, name, spec, state } of listed.containers) {
          const finished = BigInt(state?.finishedNanos ?? "0");
          if (state?.pid || finished > BigInt(positions.log(id))) this.#follow(id, name, spec?.labels ?? {});
        }
        return;
      } catch (error) {
        logger.debug(
          { error: messageOf(error) },
          "cannot list the containers to publish their logs; retrying",
        );
        await sleep(clock, RETRY_MS, signal);
      }
    }
  }

  /** Publishes a container's log until the container exits. */
  #follow(id: string, name: string, labels: Record<string, string>): void {
    const log: Log = this.#logs.get(id) ?? {
      id,
      name,
      labels,
      position: this.#dependencies.positions.log(id),
      missed: 0,
      missedUntil: "",
      isRemoved: false,
      done: Promise.resolve(),
    };
    log.name = name;
    log.labels = labels;
    this.#logs.set(id, log);
    // the log of the previous run may not have been read to its end
    log.done = log.done.then(() => this.#read(log));
  }

  async #read(log: Log): Promise<void> {
    const { containers, logger, clock } = this.#dependencies;
    const { id } = log;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      try {
        if (await this.#isPrivate(log)) return;
        if (!(await this.#copy(log))) continue;
        // the stream ends when either the container or creel-engine exits
        const { state } = await containers.inspect({ id });
        if (!state?.pid) break;
      } catch (error) {
        if (isCreelError(error, "no_such_container")) break;
        // the log driver does not support reading
        if (isCreelError(error, "unsupported")) return;
        if (!signal.aborted)
          logger.debug({ container: id, error: messageOf(error) }, "cannot read a log to publish; retrying");
      }
      await sleep(clock, RETRY_MS, signal);
    }
    if (!signal.aborted) this.#reportMissed(log);
  }

  /** The output of a one-off task with an attached client may be a shell's session or a database's dump. */
  async #isPrivate({ id, labels }: Log): Promise<boolean> {
    if (labels[TASK_LABEL] === undefined) return false;
    const { spec } = await this.#dependencies.containers.inspect({ id });
    return Boolean(spec?.logOwner?.oneOff && spec.openStdin);
  }

  #subject({ name, labels }: Log): string {
    const { cluster, node } = this.#dependencies.names();
    const service = labels["com.docker.swarm.service.name"];
    const task = labels["com.docker.swarm.task.name"];
    if (service === undefined || !task?.startsWith(`${service}.`))
      return subjects.containerLogs(cluster, node, name);
    return subjects.taskLogs(cluster, service, task.slice(service.length + 1).split(".")[0]);
  }

  /** Queues a log's lines as they are written. Returns true at the log's end, and false if it has to be read again. */
  async #copy(log: Log): Promise<boolean> {
    const { containers, publisher, clock } = this.#dependencies;
    const { signal } = this.#abort;
    const { socket: path, raw } = await containers.logs({
      id: log.id,
      follow: true,
      stdout: true,
      stderr: true,
      timestamps: true,
      details: false,
      frames: true,
      tail: -1,
      sinceNanos: String(BigInt(log.position) + 1n),
      untilNanos: "0",
    });
    const socket = connect(path);
    const destroy = () => socket.destroy();
    signal.addEventListener("abort", destroy, { once: true });
    const reader = new LogEntryReader();
    let isFull = false;
    try {
      for await (const chunk of socket as Socket) {
        // a higher stream holds the error with which a read ends
        const entries = [...reader.push(chunk as Buffer, raw)].filter(({ stream }) => stream <= 2);
        if (entries.length === 0) continue;
        if (!isFull && !publisher.hasCapacity) {
          const waiting = new AbortController();
          const capacity = publisher.waitForCapacity().finally(() => waiting.abort());
          await sleep(clock, MAX_WAIT_MS, waiting.signal);
          isFull = !publisher.hasCapacity;
          if (isFull) void capacity.then(destroy);
        }
        if (isFull) countMissed(log, entries);
        else this.#queue(log, entries);
      }
    } catch (error) {
      if (!isFull && !signal.aborted) throw error;
    } finally {
      signal.removeEventListener("abort", destroy);
      destroy();
    }
    if (isFull) await publisher.waitForCapacity();
    return !isFull;
  }

  #queue(log: Log, entries: LogEntry[]): void {
    const { publisher, positions } = this.#dependencies;
    const last = entries.at(-1)!.time;
    if (log.missed > 0) {
      log.missed -= entries.filter(({ time }) => time <= log.missedUntil).length;
      if (last >= log.missedUntil) this.#reportMissed(log);
    }
    const position = String(nanosOf(last));
    log.position = position;
    publisher.add({
      subject: this.#subject(log),
      // the id has both timestamps: after a restart, a batch may start at the same line but be longer
      id: `${log.id.slice(0, 12)}-${entries[0]!.time}-${last}`,
      body: entries.map(toJson).join(""),
      onSent: () => {
        if (!log.isRemoved) positions.setLog(log.id, position);
      },
    });
  }

  /** Publishes how many lines were lost, if any. */
  #reportMissed(log: Log): void {
    if (log.missed <= 0) return;
    const entry = {
      log: `[${log.missed} lines dropped: they were rotated away while NATS could not take them]\n`,
      stream: "stderr",
      time: log.missedUntil,
      dropped: log.missed,
    };
    log.missed = 0;
    this.#dependencies.publisher.add({
      subject: this.#subject(log),
      id: `${log.id.slice(0, 12)}-${log.missedUntil}-dropped`,
      body: `${JSON.stringify(entry)}\n`,
    });
  }
}

/** An entry as the log driver json-file writes it. */
function toJson({ time, stream, text }: LogEntry): string {
  const name = stream === 2 ? "stderr" : "stdout";
  return `{"log":${JSON.stringify(text.toString())},"stream":"${name}","time":"${time}"}\n`;
}

function countMissed(log: Log, entries: LogEntry[]): void {
  const last = entries.at(-1)!.time;
  log.missed += entries.filter(({ time }) => time > log.missedUntil).length;
  if (last > log.missedUntil) log.missedUntil = last;
}
