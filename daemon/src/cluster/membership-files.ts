import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { parseUnlockKey } from "@creel/manager";
import { CreelError, messageOf, Semaphore } from "@creel/shared";
import { writeDurably, writeDurablySync } from "@creel/shared/durable-file";
import { FEATURE_LEVEL, formatOfLevel, UNVERSIONED_LEVEL } from "@creel/shared/features";
import type { ServiceNeeds } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { removeTreeSync } from "@creel/shared/remove-tree";
import type { Identity } from "@creel/shared/tls";
import type { NodeIdentityState } from "@creel/worker";
import type { NodeAddresses } from "./addresses.ts";
import { seal, unseal } from "./sealing.ts";

const FORMAT = 1;
const NEWEST_FORMAT = formatOfLevel(FEATURE_LEVEL);

/** A node's settings in a cluster, as stored in state.json. */
export interface MembershipState extends NodeIdentityState {
  addresses: NodeAddresses;
  dataPathPort: number;
  /** Managers' addresses, host:port. */
  managers: string[];
  /** The cluster's version. It sets the format of the file, so that an older release refuses to start as a member. */
  clusterLevel?: number;
}

/** A node's certificate and keys, as stored in identity.json. */
export interface StoredIdentity {
  identity: Identity;
  /** Encrypts the Raft log. */
  raftKey: Uint8Array;
  /** Encrypts the keys in identity.json, if the cluster has autolock enabled; empty: they are stored as plain text. */
  unlockKey: string;
}

/** A stored membership with its keys decrypted. */
export type OpenMembership = StoredIdentity & { state: MembershipState };

/** A membership as stored on disk. If it is sealed, its keys can only be read with the unlock key. */
export interface StoredMembership {
  state: MembershipState;
  sealed: boolean;
  /** Throws `swarm_locked` if the key is missing, `wrong_unlock_key` if it is wrong. */
  open(unlockKey: string): StoredIdentity;
}

interface Keys {
  tls: string;
  raft: string;
}

/** The files of a node's cluster membership in DATA-ROOT/swarm: state.json, identity.json, needs.json and, on managers, manager/. */
export class MembershipFiles {
  readonly dir: string;
  /** The directory of the manager's data. */
  readonly managerDir: string;
  #needs: ServiceNeeds | undefined;
  #savedNeeds: ServiceNeeds | undefined;
  readonly #saving = new Semaphore(1);

  constructor(dataRoot: string) {
    this.dir = join(dataRoot, "swarm");
    this.managerDir = join(this.dir, "manager");
  }

  /** Undefined if the node is not part of a cluster. */
  read(): StoredMembership | undefined {
    const state = this.#json("state.json");
    if (state === undefined) return undefined;
    const path = join(this.dir, "identity.json");
    const {
      format: _,
      keys,
      sealed,
      ...identity
    } = this.#json("identity.json") ?? damaged(path, "it is missing");
    const withKeys = (plain: Keys, unlockKey: string): StoredIdentity => ({
      identity: { ...identity, key: plain.tls },
      raftKey: Buffer.from(plain.raft, "hex"),
      unlockKey,
    });
    return {
      state,
      sealed: sealed !== undefined,
      open: (unlockKey) => {
        if (sealed === undefined) return withKeys(keys, "");
        if (unlockKey === "") throw new CreelError("swarm_locked");
        const bytes = unseal(Buffer.from(sealed, "base64"), parseUnlockKey(unlockKey), identity.nodeId);
        return withKeys(JSON.parse(bytes.toString()), unlockKey);
      },
    };
  }

  writeState(state: MembershipState): void {
    this.#write("state.json", { ...state, format: formatOfLevel(state.clusterLevel ?? UNVERSIONED_LEVEL) });
  }

  /** Written as one file, so that certificate and keys always match. */
  writeIdentity({ identity, raftKey, unlockKey }: StoredIdentity): void {
    const { key, ...publicPart } = identity;
    const keys: Keys = { tls: key, raft: Buffer.from(raftKey).toString("hex") };
    const sealed = () =>
      seal(Buffer.from(JSON.stringify(keys)), parseUnlockKey(unlockKey), publicPart.nodeId).toString(
        "base64",
      );
    const secretPart = unlockKey === "" ? { keys } : { sealed: sealed() };
    this.#write("identity.json", { format: FORMAT, ...publicPart, ...secretPart });
  }

  /** The volumes and images that services need on this node, as last sent by the leader. Persisted across restarts. */
  needs(): ServiceNeeds {
    this.#needs ??= this.#json("needs.json")?.needs;
    return this.#needs ?? { volumes: [], images: [] };
  }

  /**
   * Takes effect in memory immediately, even if the disk is full. The write is asynchronous because every deployment causes
   * one.
   */
  async writeNeeds(needs: ServiceNeeds): Promise<void> {
    this.#needs = needs;
    const path = join(this.dir, "needs.json");
    await this.#saving.run(async () => {
      if (needs !== this.#needs || isDeepStrictEqual(needs, this.#savedNeeds)) return;
      await writeDurably(path, JSON.stringify({ format: FORMAT, needs }), { mode: 0o600 });
      // the node left the cluster during the write
      if (!this.#needs) rmSync(path, { force: true });
      else this.#savedNeeds = needs;
    });
  }

  /** Deletes the manager's data. */
  clearManager(): void {
    removeTreeSync(this.managerDir);
  }

  clear(): void {
    this.#needs = undefined;
    this.#savedNeeds = undefined;
    removeTreeSync(this.dir);
  }

  // biome-ignore lint/suspicious/noExplicitAny: the caller knows the file's content
  #json(name: string): any {
    const path = join(this.dir, name);
    let text: string;
    try {
      text = readFileSync(path, "utf8");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
      throw error;
    }
    let found: { format: number };
    try {
      found = JSON.parse(text);
    } catch (error) {
      return damaged(path, messageOf(error));
    }
    if (found.format > NEWEST_FORMAT)
      throw new CreelError("data_format_newer", { path, found: found.format, known: NEWEST_FORMAT });
    return found;
  }

  #write(name: string, content: object): void {
    const path = join(this.dir, name);
    mkdirSync(this.dir, { recursive: true, mode: 0o700 });
    writeDurablySync(path, JSON.stringify(content, undefined, 2), { mode: 0o600 });
  }
}

function damaged(path: string, message: string): never {
  throw new CreelError("storage_damaged", { path, message });
}
