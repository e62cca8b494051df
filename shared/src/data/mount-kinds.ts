// Gives each mount its kind and canonical place. docs/contributors/models.md has the table.
import type { TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Volume } from "../gen/creel/engine/v1/engine.ts";
import { isWithin } from "./data-files.ts";
import { hostPathOf, imageOf, isNamedVolume, type MountSource } from "./volume-mounts.ts";

export type MountKind = "system" | "configuration" | "cache" | "data";

/** What a path on a node holds. */
export interface HostPath {
  kind: MountKind;
  /** Programs only read it or connect to it, even without `:ro`. */
  isPassive?: boolean;
  /** Only the kernel or a running program can create it. */
  isInterface?: boolean;
  /** A restore must not replace it, so it is not backed up. */
  isProtected?: boolean;
}

const SOCKET = /\.sock(et)?$/;
/** The first match decides. Any other path is data. */
const HOST_PATHS: [RegExp, HostPath][] = [
  [SOCKET, { kind: "system", isPassive: true, isInterface: true }],
  [/^\/(proc|sys|dev\/(null|u?random|log))(\/|$)/, { kind: "system", isPassive: true, isInterface: true }],
  [/^\/(etc\/(localtime|timezone)|lib\/modules|run\/(dbus|udev))(\/|$)/, { kind: "system", isPassive: true }],
  [/^\/dev(\/|$)/, { kind: "system", isInterface: true }],
  [/^\/run(?!\/media\/)(\/|$)|^\/var\/lib\/(docker|creel)(\/volumes|\/containers)?$/, { kind: "system" }],
  [
    /^\/(etc\/(hosts|resolv\.conf|machine-id|passwd|group|ssl\/certs)|usr\/share\/zoneinfo)(\/|$)/,
    { kind: "configuration", isPassive: true },
  ],
  [/^\/(|s?bin|boot|etc|lib|lib64|usr)$/, { kind: "configuration", isProtected: true }],
  [/^\/(etc|lib)\//, { kind: "configuration" }],
  [/^\/(tmp|var\/(log|tmp))$/, { kind: "cache", isProtected: true }],
  [/^\/var\/log\//, { kind: "cache" }],
  [/^\/(home|root|var|var\/lib)$|^\/var\/lib\/(docker|creel)\//, { kind: "data", isProtected: true }],
];

/** Classifies a normalized absolute path. */
export function classifyPath(path: string): HostPath {
  const real = path.replace(/^\/var\/run(?=\/|$)/, "/run");
  const found = HOST_PATHS.find(([pattern]) => pattern.test(real))?.[1] ?? { kind: "data" };
  return found.kind === "system" ? { ...found, isProtected: true } : found;
}

/** Whether a path belongs to the node rather than to an application, and so is interchangeable between nodes. */
export const isSystemPath = (path: string): boolean => classifyPath(path).kind !== "data";

/** Whether all stacks on a node may share a path. A socket belongs to the owner of its directory. */
export const isCommonPath = (path: string): boolean =>
  ["system", "configuration"].includes(classifyPath(path.replace(SOCKET, "")).kind);

/** What a mount is. */
export interface MountClass {
  kind: MountKind;
  /** `driver`: a plugin, a file server or a device. `task`: it ends with the task. */
  storage: "path" | "volume" | "driver" | "task";
  /** The host path, also behind a volume with `o: bind`, or else the volume's name. */
  place: string;
  /** The task may change files that outlast it. */
  isWritten: boolean;
}

/** `volume` is the engine's volume of that name, which overrides the mount's driver and options. */
export function classifyMount(given: MountSource, volume?: Pick<Volume, "driver" | "options">): MountClass {
  const mount = volume ? { ...given, volumeDriver: volume.driver, volumeOptions: volume.options } : given;
  const { type, source, readOnly, volumeDriver = "", volumeOptions } = mount;
  const path = hostPathOf(mount);
  if (isNamedVolume(mount)) {
    const isLocal = ["", "local"].includes(volumeDriver) && volumeOptions?.device === undefined;
    const storage = path ? "path" : isLocal ? "volume" : "driver";
    return { kind: "data", storage, place: path ?? source, isWritten: !readOnly };
  }
  if (type !== "bind") return { kind: "cache", storage: "task", place: "", isWritten: false };
  const place = path ?? source;
  const { kind, isPassive } = classifyPath(place);
  const isWritten = !readOnly && !isPassive;
  return { kind: isWritten || kind === "system" ? kind : "configuration", storage: "path", place, isWritten };
}

/** The host directory behind an engine's volume with `o: bind`. */
export function boundDirectoryOf(volume: Pick<Volume, "name" | "driver" | "options">): string | undefined {
  const { storage, place } = classifyMount({ type: "volume", source: volume.name }, volume);
  return storage === "path" ? place : undefined;
}

/** The mounts in which a container can keep data. */
export function dataMounts<T extends MountSource>(mounts: readonly T[] = []): T[] {
  return mounts.filter((mount) => !mount.readOnly && classifyMount(mount).kind === "data");
}

/** Whether two mounts reach the same files, wholly or in part. */
export function sharePlace(a: MountSource, b: MountSource): boolean {
  const [one, other] = [classifyMount(a).place, classifyMount(b).place];
  return a.source === b.source || isWithin(one, other) || isWithin(other, one);
}

/** Those of `mounts` whose data a container with the `others` writes to as well. */
export function sharedData<T extends MountSource>(mounts?: readonly T[], others?: readonly T[]): T[] {
  return dataMounts(mounts).filter((mount) => dataMounts(others).some((other) => sharePlace(mount, other)));
}

/** The data that `after` inherits from a different image, and may convert to a format that the old image cannot read. */
export function dataOfOtherImage(before: TaskSpec, after: TaskSpec): string[] {
  if (imageOf(before) === imageOf(after)) return [];
  return sharedData(after.container.mounts, before.container.mounts).map(({ source }) => source);
}
