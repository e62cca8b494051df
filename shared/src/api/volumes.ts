import type { FilterQuery, Labels } from "./common.ts";
import { maybe, type Static, StringMap, Type } from "./schema.ts";

/** The body of POST /volumes/create. */
export const VolumeCreateSchema = Type.Object({
  Name: maybe(Type.String()),
  Driver: maybe(Type.String()),
  DriverOpts: maybe(StringMap),
  Labels: maybe(StringMap),
  ClusterVolumeSpec: Type.Unsupported(
    "cluster volumes need a CSI plugin; create a local volume on each node",
  ),
});

/** The body of POST /creel/volumes/{name}/adopt. */
export const AdoptSchema = Type.Object({ Node: Type.String() });

/** A volume of one node. */
export interface Volume {
  Name: string;
  Driver: string;
  Mountpoint: string;
  CreatedAt: string;
  Scope: string;
  Labels: Labels | null;
  Options: Labels | null;
  /** The status reported by the volume's plugin. */
  Status?: Record<string, unknown>;
  /** Only in GET /system/df. */
  UsageData?: { Size: number; RefCount: number };
}

/** The REST routes of a node's volumes. */
export interface VolumeApi {
  "GET /volumes": { query: FilterQuery; response: { Volumes: Volume[]; Warnings: string[] | null } };
  "POST /volumes/create": { body: Static<typeof VolumeCreateSchema>; response: Volume; status: 201 };
  "GET /volumes/:name": { response: Volume };
  "DELETE /volumes/:name": { query: { force?: boolean }; status: 204 };
  "POST /volumes/prune": {
    query: FilterQuery;
    response: {
      VolumesDeleted: string[];
      SpaceReclaimed: number;
      /** The volumes that were skipped because they are kept copies. Absent if there are none. */
      KeptCopies?: string[];
    };
  };
  /** Makes services use the volume of this name on a node. If the node has none, an empty one is created. */
  "POST /creel/volumes/:name/adopt": { body: Static<typeof AdoptSchema>; status: 204 };
}
