import { crc32 } from "node:zlib";
import type {
  AssignedData,
  Assignments,
  DataKey,
  HeldData,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";

/** The values of the secrets and configs that this node's tasks use. They are kept in memory only. */
export class SecretsAndConfigs {
  readonly #values = new Map<string, AssignedData>();
  #update = Promise.withResolvers<void>();

  /** Applies the changes of an assignment. */
  apply({ full, setData, removeData, keepData }: Assignments): void {
    const kept = new Set(keepData.map(mapKey));
    if (full) for (const key of this.#values.keys()) if (!kept.has(key)) this.#values.delete(key);
    for (const key of removeData) this.#values.delete(mapKey(key));
    for (const value of setData) if (value.key) this.#values.set(mapKey(value.key), value);
    if (setData.length === 0) return;
    this.#update.resolve();
    this.#update = Promise.withResolvers();
  }

  /** The values that a new session need not send again. */
  held(): HeldData[] {
    return [...this.#values.values()].map(({ key, data }) => ({ key, crc32: crc32(data) }));
  }

  get(key: DataKey): AssignedData | undefined {
    return this.#values.get(mapKey(key));
  }

  /** Resolves when new values have arrived. */
  get nextUpdate(): Promise<void> {
    return this.#update.promise;
  }
}

function mapKey({ id, revision }: DataKey): string {
  return `${id} ${revision}`;
}
