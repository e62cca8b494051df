import { CreelError, isCreelError, messageOf, sleep } from "@creel/shared";
import { type Node, NodeState, type Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { LogsRequest } from "@creel/shared/gen/engine/v1/container.ts";
import type { SearchLogsRequest } from "@creel/shared/gen/engine/v1/logs.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { type LogLine, timeAt } from "./lines.ts";
import { LogMerger } from "./merge.ts";
import { NodeSearch } from "./node-search.ts";
import type { LogSelection } from "./selection.ts";

/** The interval of polling for new nodes while following. */
const POLL_INTERVAL_MS = 1000;
/** A longer tail is treated as all lines, since a node holds the timestamp of each tail line in memory. */
const MAX_TAIL = 1_000_000;

/** The lines of a selection from all nodes, in the order of their times. */
export class LogSearch {
  readonly #context: Pick<ApiContext, "clock" | "cluster">;
  readonly #selection: LogSelection;
  readonly #options: LogsRequest;
  readonly #pattern: string;
  readonly #signal: AbortSignal;
  readonly #over = new AbortController();
  readonly #merger: LogMerger;
  readonly #searches: NodeSearch[] = [];
  /** The ids of the nodes that have been queried. */
  readonly #nodes = new Set<string>();
  /** The ids of the tasks that have a tail of their own, as with Docker. */
  readonly #ownTail = new Set<string>();

  constructor(
    context: Pick<ApiContext, "clock" | "cluster">,
    selection: LogSelection,
    { pattern, ...options }: LogsRequest & { pattern: string },
    signal: AbortSignal,
  ) {
    this.#context = context;
    this.#selection = selection;
    this.#options = { ...options, tail: options.tail > MAX_TAIL ? -1 : options.tail };
    this.#pattern = pattern;
    this.#signal = signal;
    this.#merger = new LogMerger(context.clock, options.follow);
  }

  /**
   * Queries the nodes. Rejects if the user may not read these logs, the pattern is invalid, or there is no
   * such service.
   */
  async begin(view: ClusterView): Promise<void> {
    if (this.#pattern === "" && this.#options.untilNanos === "0" && this.#options.tail >= 0)
      for (const { id } of this.#selection.tasks(view)) this.#ownTail.add(id);
    if (this.#selection.isOver(view)) this.#over.abort();
    this.#ask(view, this.#options.tail);
    const answers = await Promise.all(this.#searches.map(({ answer }) => answer));
    for (const { error } of answers)
      if (isCreelError(error, "not_allowed") || isCreelError(error, "invalid_parameter")) throw error;
    if (this.#selection.missing && answers.every(({ found }) => found === 0)) throw this.#selection.missing;
    this.#watch()
      .catch((error: unknown) => this.#notice("", `stopped following the logs: ${messageOf(error)}`))
      .finally(() => {
        this.#over.abort();
        this.#merger.close();
      });
  }

  /** Yields each line with its details. */
  async *batches(): AsyncGenerator<[LogLine, string][]> {
    // Each node sends its own tail, so the oldest lines of the merged result are surplus.
    let counted = 0;
    for await (const batch of this.#merger.batches(this.#signal)) {
      const surplus = this.#searches.reduce((sum, { count }) => sum + count, 0) - this.#options.tail;
      const isShown = ({ isCounted, task }: LogLine) =>
        !isCounted || counted++ >= surplus || this.#ownTail.has(task?.taskId ?? "");
      yield batch
        .filter(([line]) => isShown(line))
        .map(([line, source]) => [line, line.task?.details ?? source.details]);
    }
  }

  async #watch(): Promise<void> {
    const { clock, cluster } = this.#context;
    const { follow, untilNanos } = this.#options;
    const isPast = () => untilNanos !== "0" && clock.now() > Number(untilNanos) / 1e6;
    while (follow && !this.#over.signal.aborted && !this.#signal.aborted && !isPast()) {
      await sleep(clock, POLL_INTERVAL_MS, this.#signal);
      const view = await cluster.view();
      // all lines of later tasks are new
      this.#ask(view, -1);
      if (this.#selection.isOver(view)) return;
    }
  }

  /** Queries the nodes that have not been queried yet. */
  #ask(view: ClusterView, tail: number): void {
    const tasks = Map.groupBy(this.#selection.tasks(view), ({ nodeId }) => nodeId);
    for (const node of view.nodes()) {
      if ((this.#selection.nodeId ?? node.id) !== node.id) continue;
      const own = tasks.get(node.id) ?? [];
      if (!this.#nodes.has(node.id)) this.#askNode(node, own, tail);
    }
  }

  #askNode(node: Node, tasks: Task[], tail: number): void {
    const { clock, cluster } = this.#context;
    const notice = (text: string) => this.#notice(node.id, `node ${hostnameOf(node)} ${text}`);
    this.#nodes.add(node.id);
    const { stdout, stderr, sinceNanos, untilNanos, follow } = this.#options;
    const request: SearchLogsRequest = {
      ...{ stdout, stderr, sinceNanos, untilNanos, follow },
      nodeId: node.id,
      selectors: this.#selection.selectors,
      pattern: this.#pattern,
      tail: tail < 0 ? undefined : tail,
      ownTail: tasks.map(({ id }) => id).filter((id) => this.#ownTail.has(id)),
    };
    const search = new NodeSearch({
      ...{ clock, request, notice },
      source: this.#merger.add(""),
      signal: this.#signal,
      over: this.#over.signal,
      async open(asked, signal) {
        // A node that is down would delay every request. One with listed tasks is tried anyway, since it may
        // only have lost contact with the leader.
        const isDown = (await cluster.view()).node(node.id)?.status?.state === NodeState.NODE_STATE_DOWN;
        if (isDown && tasks.length === 0)
          throw new CreelError("remote_unreachable", { addr: hostnameOf(node), message: "it is down" });
        return (await cluster.requireManager()).searchLogs(asked, signal);
      },
    });
    this.#searches.push(search);
    void search.run();
  }

  /** Uses a separate source, since the notice's time is later than that of the node's next lines. */
  #notice(nodeId: string, text: string): void {
    const now = this.#context.clock.now();
    const source = this.#merger.add(`com.docker.swarm.node.id=${encodeURIComponent(nodeId)}`);
    const line = `[creel: ${text.replaceAll("\n", " ")}]\n`;
    void source.push([{ time: timeAt(now), stream: 2, text: Buffer.from(line) }], now);
    source.end();
  }
}
