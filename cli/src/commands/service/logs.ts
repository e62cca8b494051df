import { Writable } from "node:stream";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { type LogOptions, logOptions, logQuery, searchOptions } from "../../options/logs.ts";
import { logOutput } from "../../output/log-output.ts";
import { paint } from "../../output/style.ts";
import { demultiplex, write } from "../../rest/frames.ts";
import { parseDetails, searchLogs, splitTaskName } from "../../rest/logs.ts";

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

/** A stream that hands each complete line to `take`, one after the other. */
export function lineSink(take: (line: string) => Promise<void>): Writable {
  let rest = "";
  const sink = new Writable({
    write(chunk: Buffer, _, done) {
      const parts = (rest + chunk.toString()).split("\n");
      rest = parts.pop()!;
      const work = async () => {
        for (const line of parts) await take(line);
      };
      work().then(() => done(), done);
    },
  });
  // the writer receives the error by its callback
  return sink.on("error", () => {});
}

/** The name shown before a line: the service's name, the task's slot and id, the node. */
class TaskNames {
  readonly #client: Context["client"];
  readonly #o: Options;
  readonly #known = new Map<string, Promise<string>>();
  readonly #hostnames = new Map<string, Promise<string>>();
  #width = 0;
  constructor(client: Context["client"], o: Options) {
    this.#client = client;
    this.#o = o;
  }

  async prefixed(line: string): Promise<string> {
    const at = this.#o.timestamps ? line.indexOf(" ") + 1 : 0;
    const end = line.indexOf(" ", at);
    const { taskId: task, taskName, nodeId } = parseDetails(line.slice(at, end < 0 ? undefined : end));
    const text = end < 0 ? "" : line.slice(end + 1);
    if (task === undefined) return nodeId === undefined ? line : text;
    let name = this.#known.get(task);
    if (name === undefined) {
      name = this.#nameOf(task, nodeId ?? "", taskName);
      this.#known.set(task, name);
    }
    const shown = await name;
    this.#width = Math.max(this.#width, shown.length);
    return `${line.slice(0, at)}${paint("dim", shown.padEnd(this.#width))}    | ${text}`;
  }

  async #nameOf(id: string, nodeId: string, taskName: string | undefined): Promise<string> {
    const taskId = this.#o.trunc ? id.slice(0, 12) : id;
    const unresolved = `${taskId}@${nodeId}`;
    if (!this.#o.resolve || taskName === undefined) return unresolved;
    try {
      const { service, slot } = splitTaskName(taskName);
      const hostname = await this.#hostnameOf(nodeId);
      return `${service}.${slot ?? nodeId}${this.#o.taskIds ? `.${taskId}` : ""}@${hostname}`;
    } catch (error) {
      // the node has been removed
      if ((error as { status?: number }).status === 404) return unresolved;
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
