// Backup coverage: lists each location that tasks write to and each host path that they read, and whether it is backed up.

import type { BackupPlace } from "@creel/shared/api/backups";
import { isWithin } from "@creel/shared/data-files";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { AnonymousVolume } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { classifyMount } from "@creel/shared/mount-kinds";
import { policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { hostPathOf, isFolder, isNamedVolume } from "@creel/shared/volume-mounts";
import { isPerNode, type StoreView } from "../../../state/store/mod.ts";
import { STATE_SERIES } from "../../volume-inventory/backup-settings.ts";
import {
  type BackupExclusionReason,
  bindMountExclusion,
  directoryInstances,
} from "../../volume-inventory/directories.ts";
import { allInstances, storageExclusion } from "../../volume-inventory/instances.ts";
import { exclusionBy, exclusionOf, mountsOf } from "../../volume-inventory/labels.ts";
import { isLost, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { resultOf } from "./results.ts";

const intentional = (text: string): BackupExclusionReason => ({ text, isAcceptable: true });
const gap = (text: string): BackupExclusionReason => ({ text, isAcceptable: false });

/** `anonymous` defaults to the anonymous volumes that the nodes reported at the last backup. */
export function placesOf(
  view: StoreView,
  anonymous: AnonymousVolume[] = storedAnonymous(view),
): BackupPlace[] {
  const instances = allInstances(view).filter(({ services }) => services.length > 0);
  const byService = Map.groupBy(anonymous, ({ serviceId }) => serviceId);
  const others = view
    .services()
    .filter(({ spec }) => factsIn(spec.labels).runOf === undefined)
    .flatMap((service) => otherPlaces(view, service, instances, byService.get(service.id) ?? []));
  return [...instances.map((instance) => placeOf(view, instance)), ...others];
}

/** The anonymous volumes that the nodes have reported at the last backup of the cluster's state. */
export function storedAnonymous(view: StoreView): AnonymousVolume[] {
  return view.of(BACKUP_RECORDS).get(STATE_SERIES)?.anonymous ?? [];
}

function placeOf(view: StoreView, instance: VolumeInstance): BackupPlace {
  const { name, services, included } = instance;
  const label = exclusionBy(services, name);
  let reason: BackupExclusionReason | undefined;
  if (!included) reason = intentional(label ? `excluded by the label ${label}` : "its node was removed");
  if (!label) reason = storageExclusion(view, instance) ?? reason;
  return {
    ...place(name, isFolder(name) ? "folder" : "volume", services, reason),
    Node: instance.hostname,
    State: instance.state,
    ...(instance.state === "present" && isLost(view, instance) && { DiskFailed: true }),
    PerNode: services.some(isPerNode),
    Backup: resultOf(view, instance.series),
  };
}

/** The service's writable mounts and host paths that are not volume instances, each with the reason why it is not backed up. */
function otherPlaces(
  view: StoreView,
  service: Service,
  instances: VolumeInstance[],
  anonymous: AnonymousVolume[],
): BackupPlace[] {
  const { mounts = [], sent } = service.spec?.task?.container ?? {};
  const own = instances.filter(({ services }) => services.includes(service));
  const isHeld = (mount: Mount) => own.some(({ name }) => mountsOf(service, name).includes(mount));
  const row = (
    name: string,
    kind: BackupPlace["Kind"],
    mount: Pick<Mount, "target">,
    reason: BackupExclusionReason,
  ) => {
    const label = reason.isAcceptable ? "" : exclusionOf(service, mount);
    return {
      ...place(name, kind, [service], label ? intentional(`excluded by the label ${label}`) : reason),
      Target: mount.target,
    };
  };
  const isUnnamed = (mount: Mount) => mount.type === "volume" && !isNamedVolume(mount);
  const isMounted = ({ target }: { target: string }) => mounts.some((mount) => mount.target === target);
  const isListed = (mount: Mount) => {
    const { kind, storage } = classifyMount(mount);
    return !mount.readOnly || (storage === "path" && kind !== "system");
  };
  const unnamed = new Set([
    ...mounts.filter((mount) => isUnnamed(mount) && !mount.readOnly).map(({ target }) => target),
    ...anonymous.filter((each) => !isMounted(each)).map(({ target }) => target),
  ]);
  return [
    ...mounts
      .filter((mount) => isListed(mount) && mount.type !== "image" && !isUnnamed(mount) && !isHeld(mount))
      .map((mount) => {
        const path = hostPathOf(mount);
        const kind = path ? "folder" : mount.type === "tmpfs" ? "memory" : "volume";
        return row(path ?? (mount.source || mount.target), kind, mount, mountReason(view, service, mount));
      }),
    ...[...unnamed].map((target) => {
      const hasContent = anonymous.some((each) => each.target === target && each.hasContent);
      return row(target, "anonymous", { target }, anonymousReason(mounts, target, hasContent));
    }),
    ...(sent?.files ?? [])
      .filter((files) => !files.readOnly && !isMounted(files))
      .map((files) =>
        row(files.source, "copy", files, intentional("each task gets a new copy of it from the stack")),
      ),
  ];
}

function mountReason(view: StoreView, service: Service, mount: Mount): BackupExclusionReason {
  const unused = intentional("no task has used it yet");
  const path = hostPathOf(mount);
  if (path !== undefined)
    return (
      bindMountExclusion(view, service, mount, path) ??
      (isReadOnlyParentOfData(view, mount, path)
        ? intentional("its tasks only read it; the folders in it that tasks write to are listed on their own")
        : unused)
    );
  if (mount.type === "tmpfs" || mount.volumeOptions.type === "tmpfs") return intentional("it is in memory");
  if (policyOf(service.spec).data.isCache) return intentional("its service has creel.volumes=anywhere");
  if (policyOf(service.spec).data.volumes.includes(mount)) return unused;
  if (!["", "local"].includes(mount.volumeDriver))
    return gap(`the plugin ${mount.volumeDriver} has its data`);
  const { device } = mount.volumeOptions;
  return gap(device === undefined ? "its name differs for each task or node" : `its data is on ${device}`);
}

function isReadOnlyParentOfData(view: StoreView, { readOnly }: Mount, path: string): boolean {
  return readOnly && directoryInstances(view).some(({ name }) => isWithin(path, name));
}

function anonymousReason(mounts: Mount[], target: string, hasContent: boolean): BackupExclusionReason {
  if (!hasContent) return intentional("it is an anonymous volume, and empty");
  const above = mounts.find((mount) => mount.source !== "" && isWithin(mount.target, target));
  return gap(
    above
      ? `the image has a VOLUME here, so these files are not in ${above.source}; mount a named volume at ${target}`
      : `it is an anonymous volume; mount a named volume at ${target}`,
  );
}

function place(
  Name: string,
  Kind: BackupPlace["Kind"],
  services: Service[],
  reason: BackupExclusionReason | undefined,
): BackupPlace {
  return {
    ...{ Name, Kind, Node: "", PerNode: false },
    Services: services.map(({ spec }) => spec.name).sort(),
    NotBackedUp: reason?.text ?? "",
    Gap: reason?.isAcceptable === false,
  };
}
