import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Catalog } from "../../src/features/data/backups/plan/catalog.ts";
import type { Sim } from "../support/sim.ts";

/** A repository with these snapshots and no WAL. */
export function catalogOf({ view }: Sim, snapshots: RepositorySnapshot[]): Catalog {
  return { view, snapshots, pieces: [], receivers: [] };
}
