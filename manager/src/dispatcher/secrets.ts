import type { AssignedData, DataKey } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { sentParts } from "@creel/shared/stack";
import { dataOf, SECRETS_AND_CONFIGS } from "../state/secrets-and-configs.ts";
import type { StoreView } from "../state/store/mod.ts";

/** A message is full once its values reach this size. */
const MESSAGE_BYTES = 4 << 20;

/** Tracks which values of secrets and configs were sent to one node. */
export class SecretTracker {
  readonly #sent = new Map<string, DataKey>();

  /** Returns the next values that the specs need, up to the size limit, and those that the node no longer needs. */
  next(specs: Iterable<TaskSpec>, view: StoreView): { setData: AssignedData[]; removeData: DataKey[] } {
    const referenced = referencedKeys(specs);
    const removeData: DataKey[] = [];
    for (const [text, key] of this.#sent) {
      if (referenced.has(text)) continue;
      this.#sent.delete(text);
      removeData.push(key);
    }
    const setData: AssignedData[] = [];
    let bytes = 0;
    for (const [text, key] of referenced) {
      if (this.#sent.has(text)) continue;
      const value = assignedData(key, view);
      if (!value) continue;
      this.#sent.set(text, key);
      setData.push(value);
      bytes += value.data.length;
      if (bytes >= MESSAGE_BYTES) break;
    }
    return { setData, removeData };
  }
}

function referencedKeys(specs: Iterable<TaskSpec>): Map<string, DataKey> {
  const referenced = new Map<string, DataKey>();
  for (const spec of specs) {
    for (const kind of SECRETS_AND_CONFIGS) {
      for (const { id, revision } of kind.refs(spec)) referenced.set(`${id} ${revision}`, { id, revision });
    }
    for (const id of sentParts(spec.container)) referenced.set(id, { id, revision: 0 });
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
