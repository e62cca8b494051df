import { crc32 } from "node:zlib";
import type {
  AssignedData,
  Assignments,
  DataKey,
  HeldData,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { sentParts } from "@creel/shared/stack";
import { dataOf, SECRETS_AND_CONFIGS } from "../state/secrets-and-configs.ts";
import type { StoreView } from "../state/store/mod.ts";
import type { PageSize } from "./page-size.ts";

/** Tracks which values of secrets and configs were sent to one node. */
export class SecretTracker {
  readonly #sent = new Map<string, DataKey>();
  #held: HeldData[] = [];

  /** Sets what the node has from earlier sessions. */
  setHeld(held: HeldData[]): void {
    this.#held = held;
  }

  /** Returns the next values that the specs need, up to the size limit, and those that the node no longer needs. */
  next(
    specs: Iterable<TaskSpec>,
    view: StoreView,
    page: PageSize,
  ): Pick<Assignments, "setData" | "removeData" | "keepData"> {
    const referenced = referencedKeys(specs);
    const keepData = this.#held.splice(0).flatMap(({ key, crc32: checksum }) => {
      const value = key && referenced.has(textOf(key)) ? assignedData(key, view) : undefined;
      return key && value && crc32(value.data) === checksum ? [key] : [];
    });
    for (const key of keepData) this.#sent.set(textOf(key), key);
    const removeData: DataKey[] = [];
    for (const [text, key] of this.#sent) {
      if (referenced.has(text)) continue;
      this.#sent.delete(text);
      removeData.push(key);
    }
    // small values first, so that their tasks do not wait for those of others
    const missing = [...referenced]
      .flatMap(([text, key]) => (this.#sent.has(text) ? [] : (assignedData(key, view) ?? [])))
      .sort((a, b) => a.data.length - b.data.length);
    const setData = page.take(missing, ({ data }) => data.length);
    for (const { key } of setData) this.#sent.set(textOf(key!), key!);
    return { setData, removeData, keepData };
  }
}

function textOf({ id, revision }: DataKey): string {
  return `${id} ${revision}`;
}

function referencedKeys(specs: Iterable<TaskSpec>): Map<string, DataKey> {
  const referenced = new Map<string, DataKey>();
  for (const spec of specs) {
    for (const kind of SECRETS_AND_CONFIGS) {
      for (const { id, revision } of kind.refs(spec))
        referenced.set(textOf({ id, revision }), { id, revision });
    }
    for (const id of sentParts(spec.container))
      referenced.set(textOf({ id, revision: 0 }), { id, revision: 0 });
  }
  return referenced;
}

/** The value of a secret, a config or sent files, as nodes get it. */
export function assignedData(key: DataKey, view: StoreView): AssignedData | undefined {
  const sent = key.revision === 0 ? view.of(STACK_VALUES).get(key.id) : undefined;
  if (sent) return { key, template: false, data: sent.data };
  const object = view.secret(key.id) ?? view.config(key.id);
  const data = dataOf(object, key.revision);
  return data && { key, template: object?.spec?.templating !== undefined, data };
}
