import { isDeepStrictEqual } from "node:util";
import { CreelError, invalid, type Logger, type Millis, messageOf } from "@creel/shared";
import type {
  AgentMessage,
  AttachmentRefusal,
  AttachmentReport,
  DispatcherMessage,
  Hello,
  StatusReport,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { NodeDescription, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterPlugin } from "@creel/shared/gen/cluster/v1/plugins.ts";
import type { ServerDuplexStream } from "@grpc/grpc-js";
import type { StoreView } from "../state/store/mod.ts";
import { AssignmentTracker } from "./assignments.ts";
import type { Endpoints } from "./endpoints.ts";
import type { Routing } from "./routing.ts";

export type AgentStream = ServerDuplexStream<AgentMessage, DispatcherMessage>;
type Message = NonNullable<DispatcherMessage["kind"]>;

/** The protocol version of this manager. */
export const PROTOCOL = 1;
/** Limit of reports for which an agent has no acknowledgement yet. */
const MAX_PENDING_REPORTS = 16;

/** Handles the messages of a session; implemented by the dispatcher. */
export interface SessionHandler {
  /** Marks the node as ready; resolves once that is committed. */
  register(session: Session, hello: Hello): Promise<void>;
  onMessage(session: Session): void;
  report(session: Session, report: StatusReport): Promise<void>;
  /** The node description has changed since Hello. */
  updateDescription(session: Session, description: NodeDescription): Promise<void>;
  /** The attachments that the node's containers have or request. */
  updateAttachments(session: Session, report: AttachmentReport): Promise<void>;
  unregister(session: Session): Promise<void>;
  /** The last assignments were acknowledged: the next can be sent. */
  onAcknowledged(session: Session): void;
  onClosed(session: Session): void;
  refuse(stream: AgentStream, error: unknown): void;
}

/** The stream of one agent: passes its messages to the dispatcher, and sends it assignments, one message at a time. */
export class Session {
  readonly nodeId: string;
  readonly addr: string;
  readonly tracker: AssignmentTracker;
  readonly #stream: AgentStream;
  readonly #handler: SessionHandler;
  readonly #log: Logger;
  #state: "new" | "joining" | "open" | "closed" = "new";
  #unacknowledged = 0;
  #sentAt: Millis = 0;
  #pendingReports = 0;
  /** The last value of each setting that the node has. */
  readonly #settings = new Map<Message["$case"], unknown>();

  constructor(
    stream: AgentStream,
    peer: { nodeId: string; certifiedRole: NodeRole },
    addr: string,
    handler: SessionHandler,
    log: Logger,
  ) {
    this.nodeId = peer.nodeId;
    this.#settings.set("role", peer.certifiedRole).set("managers", { addrs: [] });
    this.addr = addr;
    this.tracker = new AssignmentTracker(peer.nodeId);
    this.#stream = stream;
    this.#handler = handler;
    this.#log = log.child({ node: peer.nodeId });
    stream.on("data", (message: AgentMessage) => this.#handleMessage(message));
    stream.on("end", () => this.close());
    stream.on("cancelled", () => this.close());
    stream.on("error", () => this.close());
  }

  get open(): boolean {
    return this.#state === "open";
  }

  /** When the unacknowledged assignments were sent, on the clock of `flush`'s `now`. */
  get applyingSince(): Millis | undefined {
    return this.#unacknowledged === 0 ? undefined : this.#sentAt;
  }

  /** Sends the first message, once the node is marked as ready. */
  begin(heartbeatPeriod: number, clusterId: string): void {
    if (this.#state !== "joining") return;
    this.#state = "open";
    this.sendSetting({ $case: "welcome", value: { heartbeatPeriod, clusterId } });
  }

  /** Sends the message unless the node already has its value. */
  sendSetting(kind: Message): void {
    if (!this.open) return;
    if (!isDeepStrictEqual(kind.value, this.#settings.get(kind.$case))) this.#stream.write({ kind });
    this.#settings.set(kind.$case, kind.value);
  }

  /** Sends changed assignments, unless the last ones are not acknowledged yet; `onAcknowledged` is called then. */
  flush(view: StoreView, endpoints: Endpoints, routing: Routing, now: Millis): void {
    if (!this.open || this.#unacknowledged !== 0) return;
    const assignments = this.tracker.next(view, endpoints, routing);
    if (!assignments) return;
    this.#unacknowledged = assignments.sequence;
    this.#sentAt = now;
    this.#stream.write({ kind: { $case: "assignments", value: assignments } });
  }

  /** Sends the cluster's plugins if they have changed. Skips the initial empty list for a node without plugins. */
  sendPlugins(plugins: ClusterPlugin[], nodeHasSome: boolean): void {
    if (plugins.length > 0 || nodeHasSome || this.#settings.has("plugins"))
      this.sendSetting({ $case: "plugins", value: { plugins } });
  }

  /** Reports why a container cannot be attached to a network. */
  sendRefusal(refusal: AttachmentRefusal): void {
    if (this.open) this.#stream.write({ kind: { $case: "refusal", value: refusal } });
  }

  /** Ends the stream, with an error if one is given. */
  close(error?: unknown): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#handler.onClosed(this);
    if (error === undefined) this.#stream.end();
    else this.#handler.refuse(this.#stream, error);
  }

  #handleMessage({ kind }: AgentMessage): void {
    if (this.#state === "closed") return;
    if (kind?.$case === "hello") {
      this.#hello(kind.value);
    } else if (this.#state === "new") {
      this.close(invalid("the first message of a session must be Hello"));
    } else {
      this.#handler.onMessage(this);
      if (kind?.$case === "heartbeat" && this.open)
        this.#stream.write({ kind: { $case: "heartbeat", value: {} } });
      else if (kind?.$case === "ack") this.#acknowledged(kind.value.sequence);
      else if (kind?.$case === "report") this.#report(kind.value);
      else if (kind?.$case === "description")
        this.#handler.updateDescription(this, kind.value).catch((error) => this.close(error));
      else if (kind?.$case === "attachments")
        this.#handler.updateAttachments(this, kind.value).catch((error) => this.close(error));
      else if (kind?.$case === "goodbye") this.#handler.unregister(this).catch((error) => this.close(error));
    }
  }

  #hello(hello: Hello): void {
    if (this.#state !== "new") {
      this.close(invalid("a session has one Hello only"));
    } else if (hello.protocol !== PROTOCOL) {
      this.close(new CreelError("protocol_mismatch", { found: hello.protocol, known: PROTOCOL }));
    } else {
      this.#state = "joining";
      this.tracker.takesBackendChanges = hello.takesBackendChanges ?? false;
      this.#handler.register(this, hello).catch((error) => this.close(error));
    }
  }

  #acknowledged(sequence: number): void {
    if (sequence !== this.#unacknowledged) return;
    this.#unacknowledged = 0;
    this.tracker.acknowledged();
    this.#handler.onAcknowledged(this);
  }

  #report(report: StatusReport): void {
    if (this.#pendingReports >= MAX_PENDING_REPORTS) {
      this.close(new CreelError("queue_full"));
      return;
    }
    this.#pendingReports++;
    this.#handler.report(this, report).then(
      () => {
        this.#pendingReports--;
        if (this.#state === "closed") return;
        this.#stream.write({ kind: { $case: "reportAck", value: { sequence: report.sequence } } });
      },
      (error) => {
        this.#log.debug({ error: messageOf(error) }, "could not store a status report; closing the session");
        this.close(error);
      },
    );
    // handled last, so that the acknowledgement's effects are stored after the statuses
    if (report.assignmentsAck !== 0) this.#acknowledged(report.assignmentsAck);
  }
}
