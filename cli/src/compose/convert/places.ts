import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { SentFiles } from "@creel/shared/api/task-options";
import { isSystemPath } from "@creel/shared/data-files";
import { PATH_LABEL } from "@creel/shared/volume-mounts";
import { chunksOf } from "../paths/chunks.ts";
import { pathWithin } from "../paths/local.ts";
import type { Place } from "../paths/places.ts";
import { type MountSpec, NAMESPACE, type StackServiceSpec } from "./specs.ts";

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
    return chunksOf(data).map((chunk) => this.add(chunk));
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
    const place = placeOf(mount, places);
    if (!place) {
      mounts.push(mount);
      continue;
    }
    const { NodePath, Volume, Subpath } = place.record;
    if (NodePath) {
      const created = place.isCreated && {
        BindOptions: { ...(mount.BindOptions as object), CreateMountpoint: true },
      };
      mounts.push({ ...mount, Source: NodePath, ...created });
      if (place.constraints.length > 0 && !isPerNode)
        placement.Constraints = [...new Set([...(placement.Constraints ?? []), ...place.constraints])];
      continue;
    }
    const Labels = { [NAMESPACE]: values.stack, [PATH_LABEL]: place.root };
    const VolumeOptions = { Labels, ...(Subpath && { NoCopy: true, Subpath }) };
    if (Volume)
      mounts.push({ Type: "volume", Source: Volume, Target, ...(ReadOnly && { ReadOnly }), VolumeOptions });
    const Parts = Array.isArray(place.files) ? place.files : values.addParts(place.files);
    const needsMountPoints = ReadOnly && all.some((other) => other.Target.startsWith(`${Target}/`));
    if (Parts.length > 0 || needsMountPoints || place.isCreated)
      sent.push({ Source: place.root, Target, Parts, ReadOnly });
  }
  container.Mounts = mounts;
  if (sent.length > 0) container.SentFiles = sent;
}

function placeOf({ Type, Source = "" }: MountSpec, places: ReadonlyMap<string, Place>): Place | undefined {
  return Type === "bind" ? places.get(Source) : undefined;
}

/** Who mounts a folder also sees the data within it that is kept somewhere else. */
function withNested(mounts: MountSpec[], places: ReadonlyMap<string, Place>): MountSpec[] {
  const all = mounts.map((mount) =>
    (placeOf(mount, places)?.kind ?? "nodes") === "nodes"
      ? mount
      : { ...mount, Target: posix.resolve(mount.Target) },
  );
  for (const outer of [...all]) {
    const folder = placeOf(outer, places);
    if (!folder || (folder.shown.startsWith("/") && isSystemPath(folder.shown))) continue;
    for (const [path, { record, root, shown }] of places) {
      const below = pathWithin(outer.Source ?? "", path);
      const isOwn = root === record.Path && record.Kind !== "configuration";
      if (!below || !isOwn || shown.startsWith("/") !== folder.shown.startsWith("/")) continue;
      const isThere = folder.record.NodePath && record.NodePath === posix.join(folder.record.NodePath, below);
      const Target = posix.join(outer.Target, below);
      if (!isThere && !all.some((other) => posix.resolve(other.Target) === Target))
        all.push({ ...outer, Source: path, Target });
    }
  }
  return all;
}
