import type { WriteObjects } from "@creel/shared/gen/cluster/v1/control.ts";
import { freeze } from "./freeze.ts";
import { deny, metaOf, type Outcome, type Transaction, versionMatches } from "./transaction.ts";

/** Applies the writes atomically: none is applied if any has a version conflict. */
export function writeObjects(tx: Transaction, { writes }: WriteObjects): Outcome {
  for (const { kind, id, ifVersion } of writes) {
    if (!kind || !id) return deny("invalid_parameter", { message: "an object needs a kind and an id" });
    if (!versionMatches(tx.tables.kinds.get(kind)?.get(id), ifVersion)) return deny("out_of_sequence");
  }
  for (const { kind, id, value } of writes) {
    const meta = metaOf(tx, tx.tables.kinds.get(kind)?.get(id));
    tx.setObject(kind, id, value && freeze({ kind, id, meta, value }));
  }
}
