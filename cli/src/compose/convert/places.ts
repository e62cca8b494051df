import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { SentFiles } from "@creel/shared/api/task-options";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { type Place, volumeOf } from "../paths.ts";
import { pathWithin } from "../sent-tree.ts";
import { type MountSpec, NAMESPACE, type StackServiceSpec } from "./specs.ts";

/** Each part is an entry of the managers' log, and a large one holds up their heartbeats. */
const PART_BYTES = 512 << 10;

/** The label of a volume with the path that it stands for. */
const PATH_LABEL = "creel.path";

/** The values of a deployment, by their ids. */
export class Values extends Map<string, Buffer> {
  readonly stack: string;

  constructor(stack: string) {
    super();
    this.stack = stack;
  }

  /** Returns the id that the managers give the data. */
  add(data: Buffer): string {
    const id = `${this.stack}/${createHash("sha256").update(data).digest("hex")}`;
    this.set(id, data);
    return id;
  }

  /** Adds data of any size. */
  addParts(data: Buffer): string[] {
    const count = Math.ceil(data.length / PART_BYTES);
    return Array.from({ length: count }, (_, i) =>
      this.add(data.subarray(i * PART_BYTES, (i + 1) * PART_BYTES)),
    );
  }
}

/** Replaces a service's bind mounts by what their places need: volumes, sent files, constraints. */
export function usePlaces(spec: StackServiceSpec, places: ReadonlyMap<string, Place>, values: Values): void {
  const { ContainerSpec: container, Placement: placement = {} } = spec.TaskTemplate;
  if (!container.Mounts) return;
  const all = withNested(container.Mounts, places);
  const mounts: MountSpec[] = [];
  const sent: SentFiles[] = [];
  const isPerNode = "Global" in spec.Mode || "GlobalJob" in spec.Mode;
  for (const mount of all) {
    const { Target, ReadOnly = false } = mount;
    const place = mount.Type === "bind" ? places.get(mount.Source!) : undefined;
    if (!place) mounts.push(mount);
    else if (place.kind === "nodes") {
      mounts.push({ ...mount, Source: place.source });
      if (place.constraints.length > 0 && !isPerNode)
        placement.Constraints = [...new Set([...(placement.Constraints ?? []), ...place.constraints])];
    } else {
      const isSent = place.kind === "sent";
      const Labels = { [NAMESPACE]: values.stack, [PATH_LABEL]: place.shown };
      const VolumeOptions = { Labels, ...(isSent && { NoCopy: true, Subpath: SENT_SUBPATH }) };
      if (place.volume)
        mounts.push({
          Type: "volume",
          Source: place.volume,
          Target,
          ...(ReadOnly && { ReadOnly }),
          VolumeOptions,
        });
      const Parts = isSent && place.tree ? values.addParts(place.tree) : [];
      const needsMountPoints = ReadOnly && all.some((other) => other.Target.startsWith(`${Target}/`));
      if (Parts.length > 0 || needsMountPoints) sent.push({ Source: place.shown, Target, Parts, ReadOnly });
    }
  }
  container.Mounts = mounts;
  if (sent.length > 0) container.SentFiles = sent;
}

/** Who mounts a folder also sees what is kept in volumes of its own below it. */
function withNested(mounts: MountSpec[], places: ReadonlyMap<string, Place>): MountSpec[] {
  const all = mounts.map((mount) =>
    (places.get(mount.Source ?? "")?.kind ?? "nodes") === "nodes"
      ? mount
      : { ...mount, Target: posix.resolve(mount.Target) },
  );
  for (const outer of [...all]) {
    if (outer.Type !== "bind" || (places.get(outer.Source!)?.kind ?? "nodes") === "nodes") continue;
    for (const [path, place] of places) {
      const below = volumeOf(place) && pathWithin(outer.Source!, path);
      const Target = posix.join(outer.Target, below || "");
      if (below && !all.some((other) => posix.resolve(other.Target) === Target))
        all.push({ ...outer, Source: path, Target });
    }
  }
  return all;
}
