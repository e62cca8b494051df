import type { PutVolume } from "@creel/shared/gen/cluster/v1/actions.ts";
import { freeze } from "./freeze.ts";
import { deny, metaOf, type Outcome, type Transaction, versionMatches } from "./transaction.ts";

/** Stores the record of a volume as proposed, except `meta`; removes it if it has no copies. */
export function putVolume(tx: Transaction, { volume, ifVersion }: PutVolume): Outcome {
  if (!volume?.id) return deny("invalid_parameter", { message: "a volume needs a name" });
  const existing = tx.tables.volumes.get(volume.id);
  if (!versionMatches(existing, ifVersion)) return deny("out_of_sequence");
  if (volume.copies.length > 0) tx.putVolume(freeze({ ...volume, meta: metaOf(tx, existing) }));
  else if (existing) tx.removeVolume(volume.id);
}
