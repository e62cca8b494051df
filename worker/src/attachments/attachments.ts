import {
  type Clock,
  CreelError,
  ERRORS,
  type ErrorCode,
  type Logger,
  messageOf,
  newId,
  type Random,
  type Timer,
} from "@creel/shared";
import type { AttachmentRefusal, AttachmentRequest } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { NodeAttachment } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { Engine } from "../dependencies.ts";

const ATTACH_TIMEOUT_MS = 15_000;
/** Container changes within this time are reported together. */
const BATCH_MS = 30;
const RETRY_MS = 1_000;
const SHORT_ID = 12;

/** An address on a cluster network, reserved for a container that is about to be attached. */
export interface AddressLease {
  networkId: string;
  address: string;
  /**
   * To be called once the container uses the address, or was not created. An address that no container uses is then
   * returned to the managers.
   */
  release(): void;
}

export interface AttachmentsOptions {
  engine: Pick<Engine, "allContainers">;
  clock: Clock;
  random: Random;
  logger: Logger;
  /** Sends a report to the leader. Without a session it is dropped; `onSessionOpened` follows later. */
  send(attachments: AttachmentRequest[]): void;
}

interface PendingRequest {
  request: AttachmentRequest;
  resolve(attachment: NodeAttachment): void;
  reject(error: CreelError): void;
}

/**
 * Attaches containers that are not tasks to the cluster's networks. Each report to the managers holds all attachments of
 * this node; they release the addresses of those that are missing.
 */
export class Attachments {
  readonly #options: AttachmentsOptions;
  readonly #pending = new Map<string, PendingRequest>();
  /** Ids of attachments whose lease was not released yet. */
  readonly #leased = new Set<string>();
  /** As the managers assigned them; undefined until the first assignment. */
  #assigned: NodeAttachment[] | undefined;
  #lastReport = "[]";
  #timer: Timer | undefined;
  #reporting = false;
  #changed = false;
  #stopped = false;

  constructor(options: AttachmentsOptions) {
    this.#options = options;
  }

  /**
   * Requests an address on the network with that id or name. Rejects with the managers' error (`no_such_network`,
   * `network_not_attachable`, `address_pool_exhausted`), or with `timeout`.
   */
  attach(network: string, address: string): Promise<AddressLease> {
    const { clock, random } = this.#options;
    const id = newId(random);
    return new Promise((resolve, reject) => {
      if (this.#stopped) return reject(new CreelError("not_in_swarm"));
      const done = () => {
        timer.cancel();
        this.#pending.delete(id);
        this.#schedule(0);
      };
      const fail = (error: CreelError) => {
        done();
        reject(error);
      };
      const timer = clock.after(ATTACH_TIMEOUT_MS, () =>
        fail(
          new CreelError("timeout", {
            what: `the leader (address on network ${network})`,
            ms: ATTACH_TIMEOUT_MS,
          }),
        ),
      );
      this.#pending.set(id, {
        request: { id, network, address, names: [], container: "" },
        resolve: (attachment) => {
          this.#leased.add(id);
          done();
          resolve({
            networkId: attachment.networkId,
            address: attachment.address,
            release: () => {
              this.#leased.delete(id);
              this.#schedule(0);
            },
          });
        },
        reject: fail,
      });
      this.#schedule(0);
    });
  }

  /** The managers have assigned these attachments; their networks exist on this node already. */
  setAssigned(attachments: NodeAttachment[]): void {
    this.#assigned = attachments;
    for (const attachment of attachments) {
      const pending = this.#pending.get(attachment.id);
      if (attachment.err !== "") {
        pending?.reject(new CreelError("address_pool_exhausted", { message: attachment.err }));
      } else pending?.resolve(attachment);
    }
    this.#schedule(0);
  }

  /** The managers have refused a request. */
  onRefusal({ id, code, text }: AttachmentRefusal): void {
    const known = code in ERRORS ? (code as ErrorCode) : "internal";
    this.#pending.get(id)?.reject(CreelError.withText(known, text));
  }

  /** A new session: its manager needs a full report. */
  onSessionOpened(): void {
    this.#lastReport = "";
    this.#schedule(0);
  }

  /** A container may have been created, removed or changed. */
  onContainerChange(): void {
    if (this.#assigned?.length) this.#schedule(BATCH_MS);
  }

  /** Stops reporting and rejects pending requests. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    for (const { reject } of [...this.#pending.values()]) {
      reject(new CreelError("stopped", { what: "this node's cluster membership" }));
    }
  }

  #schedule(ms: number): void {
    if (this.#stopped || this.#assigned === undefined) return;
    if (this.#reporting) {
      this.#changed = true;
      return;
    }
    this.#timer ??= this.#options.clock.after(ms, () => {
      this.#timer = undefined;
      void this.#report();
    });
  }

  async #report(): Promise<void> {
    this.#reporting = true;
    this.#changed = false;
    let failed = false;
    try {
      this.#send(await this.#current());
    } catch (error) {
      failed = true;
      this.#options.logger.debug(
        { error: messageOf(error) },
        "could not list containers' attachments; retrying",
      );
    }
    this.#reporting = false;
    if (this.#changed || failed) this.#schedule(failed ? RETRY_MS : 0);
  }

  /** Pending requests, and the assigned attachments that are still in use. */
  async #current(): Promise<AttachmentRequest[]> {
    const assigned = this.#assigned ?? [];
    const leased = new Set(this.#leased);
    const containers = assigned.length > 0 ? await this.#options.engine.allContainers() : [];
    const requests = [...this.#pending.values()].map(({ request }) => request);
    for (const attachment of assigned) {
      const { id, networkId, requestedAddress } = attachment;
      const container = containers.find((candidate) => usesAddress(candidate, attachment));
      if (!container && !leased.has(id)) continue;
      requests.push({
        id,
        network: networkId,
        address: requestedAddress,
        names: container ? dnsNames(container, networkId) : attachment.names,
        container: container?.name ?? attachment.container,
      });
    }
    return requests;
  }

  #send(requests: AttachmentRequest[]): void {
    const report = JSON.stringify(requests);
    if (report === this.#lastReport || this.#stopped) return;
    this.#lastReport = report;
    this.#options.send(requests);
  }
}

function usesAddress(
  { spec, networks, endpoints }: Container,
  { networkId, address }: NodeAttachment,
): boolean {
  // A task that is stopping may have the same address on a network that was removed; tasks name networks by id.
  const isTask = spec?.labels[TASK_LABEL] !== undefined;
  const isConfigured = networks.some(
    (own) => own.address === address && (!isTask || own.network === networkId),
  );
  const isConnected = endpoints.some((each) => each.networkId === networkId && each.address === address);
  return address !== "" && (isConfigured || isConnected);
}

function dnsNames({ id, name, hostname, endpoints }: Container, networkId: string): string[] {
  const endpoint = endpoints.find((candidate) => candidate.networkId === networkId);
  if (!endpoint) return [];
  return [...new Set([name, id.slice(0, SHORT_ID), ...endpoint.aliases, hostname])].filter(Boolean);
}
