// A node that is down gets no endpoint tables, so the other nodes' engines announce their new containers to it.
// runtime-native/net/src/types/announcement.rs uses these keys.
import { createHmac } from "node:crypto";
import type { AnnouncementKeys } from "@creel/shared/gen/engine/v1/network.ts";
import { mayStillServe } from "../state/node-condition.ts";
import type { ChangeSet, StoreView } from "../state/store/mod.ts";

/** Issues each node's keys for a network. */
export class AnnouncementKeyIssuer {
  #view: StoreView | undefined;
  #rootKey: Buffer = Buffer.alloc(0);
  #lostIds: string[] = [];

  /** Returns whether the nodes need new keys. */
  update(view: StoreView, { full, cluster, nodes, objects }: ChangeSet): boolean {
    this.#view = view;
    if (!full && !cluster && nodes.size + objects.size === 0) return false;
    const lostIds = view.nodes().flatMap(({ id }) => (mayStillServe(view, id) ? id : []));
    const rootKey = view.cluster().rootCa?.key ?? this.#rootKey;
    const hasChanged = lostIds.join() !== this.#lostIds.join() || !rootKey.equals(this.#rootKey);
    this.#lostIds = lostIds;
    this.#rootKey = rootKey;
    return hasChanged;
  }

  keysFor(nodeId: string, networkId: string): AnnouncementKeys | undefined {
    const view = this.#view;
    if (!view || this.#rootKey.length === 0) return undefined;
    const secretOf = (id: string): Buffer => derive(this.#rootKey, `announcements ${id} ${networkId}`);
    const sender = view.node(nodeId)?.dataPathAddr;
    const tickets = this.#lostIds.flatMap((id) => {
      const vtep = view.node(id)?.dataPathAddr;
      return vtep && id !== nodeId ? { vtep, key: derive(secretOf(id), `${view.index} ${sender}`) } : [];
    });
    return { index: view.index, secret: secretOf(nodeId), tickets };
  }
}

function derive(secret: Buffer, purpose: string): Buffer {
  return createHmac("sha256", secret).update(purpose).digest();
}
