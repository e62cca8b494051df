// The data on a machine's disk. The content of a volume is the list of its writes, each with a unique number.
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";

export interface Data {
  writes: number[];
  lineage: Lineage;
}

/** A generation of a standby copy. */
export interface StoredGeneration extends Data {
  record: StandbyCopy;
  /** The leader may not have recorded it. */
  isPending: boolean;
}

/** Plain data, so that `structuredClone` takes a snapshot. */
export interface DataDisk {
  volumes: Map<string, Data>;
  /** By operation and volume. */
  scratch: Map<string, Data>;
  /** By the ids of the copy and of the generation. */
  standby: Map<string, Map<string, StoredGeneration>>;
  /** The last capture of each volume, which a standby's node reads. */
  mirrors: Map<string, Data & { version: string }>;
}

export function emptyDisk(): DataDisk {
  return { volumes: new Map(), scratch: new Map(), standby: new Map(), mirrors: new Map() };
}

/** All that a restore could read from the disk. */
export function contentsOf({ volumes, scratch, standby }: DataDisk): Data[] {
  return [...volumes.values(), ...scratch.values(), ...standby.values().flatMap((copy) => copy.values())];
}
