import type { StoreView } from "@creel/manager";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { LogChecker } from "../log-checker.ts";

interface ServiceRecord {
  /** Log index of the latest acknowledged change. */
  version: number;
  /** Its removal was requested, with unknown result. */
  removing: boolean;
  removed: boolean;
}

/** Records changes that were acknowledged to users, and checks that they are not lost. */
export class AcknowledgedChanges {
  readonly #log: LogChecker;
  readonly #fail: (what: string) => void;
  readonly #services = new Map<string, ServiceRecord>();
  count = 0;

  constructor(log: LogChecker, fail: (what: string) => void) {
    this.#log = log;
    this.#fail = fail;
  }

  /** A request was sent; its result is unknown. */
  onRequest({ kind }: ControlRequest): void {
    if (kind?.$case === "removeService") this.#record(kind.value).removing = true;
  }

  /** A request was acknowledged. */
  onReply({ kind }: ControlRequest, reply: ControlReply): void {
    this.count++;
    const actions = this.#log.actionsAt(reply.index);
    if (!actions?.some((action) => concerns(action, reply.id)))
      this.#fail(
        `${kind?.$case} of ${reply.id} was acknowledged at ${reply.index}, but is missing in the log`,
      );
    if (kind?.$case === "removeService") this.#record(reply.id).removed = true;
    if (kind?.$case === "createService" || kind?.$case === "updateService") {
      const record = this.#record(reply.id);
      record.version = Math.max(record.version, reply.index);
    }
  }

  /** Compares the acknowledged changes with the final state. */
  compare(view: StoreView): void {
    for (const [id, { version, removing, removed }] of this.#services) {
      const service = view.service(id);
      if (service && removed) this.#fail(`service ${id} still exists after its acknowledged removal`);
      if (!service && !removing)
        this.#fail(`service ${id} was acknowledged at ${version}, but does not exist`);
      if (service && (service.meta?.version ?? 0) < version)
        this.#fail(
          `service ${id} has version ${service.meta?.version}, but a change at ${version} was acknowledged`,
        );
    }
  }

  #record(id: string): ServiceRecord {
    return this.#services.getOrInsert(id, { version: 0, removing: false, removed: false });
  }
}

/** Whether the action creates, changes or removes the object with that id. */
function concerns({ kind }: Action, id: string): boolean {
  switch (kind?.$case) {
    case "putService":
      return kind.value.service?.id === id;
    case "putNode":
      return kind.value.node?.id === id;
    case "putNetwork":
      return kind.value.network?.id === id;
    case "removeService":
    case "removeNode":
    case "removeNetwork":
      return kind.value === id;
    default:
      return false;
  }
}
