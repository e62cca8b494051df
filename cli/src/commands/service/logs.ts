import { Writable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { demultiplex, write } from "@creel/shared/client/frames";
import { parseDetails, searchLogs, splitTaskName } from "@creel/shared/client/logs";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { hasStatus } from "../../error.ts";
import { type LogOptions, logOptions, logQuery, searchOptions } from "../../options/logs.ts";
import { logOutput } from "../../output/log-output.ts";
import { paint } from "../../output/style.ts";

interface Options extends LogOptions {
  raw?: boolean;
  trunc: boolean;
  resolve: boolean;
  taskIds: boolean;
}

/** `creel service logs` */
export function logs(command: Command, bind: Bind): void {
  searchOptions(logOptions(command.argument("<service|task>")))
    .option("--raw", "do not prefix lines with the task name")
    .option("--no-trunc", "do not truncate task IDs")
    .option("--no-resolve", "print IDs instead of names")
    .option("--no-task-ids", "do not print task IDs")
    .action(bind(printLogs));
  examples(
    command,
    "creel service logs -f --tail 20 web",
    "creel service logs --since 12h --until 8h --grep 'timeout|refused' web",
    "creel service logs --raw web",
  );
}

/** Prints the logs of a service or task. */
export async function printLogs({ client }: Context, name: string, o: Options): Promise<void> {
  const query = { ...logQuery({ ...o, details: !o.raw || o.details === true }), grep: o.grep };
  const stream = await searchLogs(client, { ...query, service: [name] });
  const names = new TaskNames(client, o);
  const sink = (to: Writable) => (o.raw ? to : mapLines(to, (line) => names.prefixed(line)));
  await demultiplex(stream, sink(logOutput()), sink(logOutput(process.stderr)));
}

/** Maps each complete line and writes it to `to`. */
function mapLines(to: Writable, mapLine: (line: string) => Promise<string>): Writable {
  return lineSink(async (line) => await write(to, Buffer.from(`${await mapLine(line)}\n`)));
}

/** A writable stream that passes each complete line to `onLine`, sequentially. */
export function lineSink(onLine: (line: string) => Promise<void>): Writable {
  const decoder = new StringDecoder();
  let rest = "";
  const sink = new Writable({
    write(chunk: Buffer, _, done) {
      const parts = (rest + decoder.write(chunk)).split("\n");
      rest = parts.pop()!;
      const work = async () => {
        for (const line of parts) await onLine(line);
      };
      work().then(() => done(), done);
    },
  });
  // The error reaches the writer through its write callback.
  return sink.on("error", () => {});
}

/** Prefixes log lines with `SERVICE.SLOT.TASK@NODE`, and caches the lookups. */
class TaskNames {
  readonly #client: Context["client"];
  readonly #options: Options;
  readonly #namesByTask = new Map<string, Promise<string>>();
  readonly #hostnames = new Map<string, Promise<string>>();
  #width = 0;
  constructor(client: Context["client"], o: Options) {
    this.#client = client;
    this.#options = o;
  }

  async prefixed(line: string): Promise<string> {
    const at = this.#options.timestamps ? line.indexOf(" ") + 1 : 0;
    const end = line.indexOf(" ", at);
    const { taskId: task, taskName, nodeId } = parseDetails(line.slice(at, end < 0 ? undefined : end));
    const text = end < 0 ? "" : line.slice(end + 1);
    if (task === undefined) return nodeId === undefined ? line : text;
    let name = this.#namesByTask.get(task);
    if (name === undefined) {
      name = this.#nameOf(task, nodeId ?? "", taskName);
      this.#namesByTask.set(task, name);
    }
    const shown = await name;
    this.#width = Math.max(this.#width, shown.length);
    return `${line.slice(0, at)}${paint("dim", shown.padEnd(this.#width))}    | ${text}`;
  }

  async #nameOf(id: string, nodeId: string, taskName: string | undefined): Promise<string> {
    const taskId = this.#options.trunc ? id.slice(0, 12) : id;
    const unresolved = `${taskId}@${nodeId}`;
    if (!this.#options.resolve || taskName === undefined) return unresolved;
    try {
      const { service, slot } = splitTaskName(taskName);
      const hostname = await this.#hostnameOf(nodeId);
      return `${service}.${slot ?? nodeId}${this.#options.taskIds ? `.${taskId}` : ""}@${hostname}`;
    } catch (error) {
      // the node has been removed
      if (hasStatus(error, 404)) return unresolved;
      throw error;
    }
  }

  #hostnameOf(id: string): Promise<string> {
    const hostname =
      this.#hostnames.get(id) ??
      this.#client.call("GET /nodes/:id", { params: { id } }).then((node) => node.Description.Hostname);
    this.#hostnames.set(id, hostname);
    return hostname;
  }
}
