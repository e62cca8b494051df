import { posix } from "node:path";
import { type CreelError, invalid } from "@creel/shared";
import type { ItemOf } from "@creel/shared/api/common";
import type { HostConfig, MountSchema } from "@creel/shared/api/container-config";
import type { Static } from "@creel/shared/api/schema";
import type { ContainerSpec } from "@creel/shared/api/services";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { sizeInBytes } from "@creel/shared/text";

type DockerMount = Static<typeof MountSchema>;

const EMPTY: Mount = {
  type: "bind",
  source: "",
  target: "",
  readOnly: false,
  propagation: "",
  tmpfsSize: 0,
  tmpfsMode: 0,
  noCopy: false,
  subpath: "",
  createSource: false,
  volumeOptions: {},
  volumeLabels: {},
  volumeDriver: "",
  volumeName: "",
  tmpfsOptions: [],
  nonRecursive: false,
  readOnlyNonRecursive: false,
  readOnlyForceRecursive: false,
};
const PROPAGATIONS = ["private", "rprivate", "shared", "rshared", "slave", "rslave"];

/** Parses an entry of `Binds`: `source:target[:options]`, or only a target. */
export function fromBind(bind: string): Mount {
  const bad = (why: string) => invalid(`invalid volume specification: '${bind}': ${why}`);
  const parts = bind.split(":");
  if (parts.length > 3) throw bad("too many colons");
  const [first = "", second, options = ""] = parts;
  if (second === undefined) return { ...EMPTY, type: "volume", target: absolute(first, bad) };
  const isPath = first.startsWith("/");
  if (!isPath && !/^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/.test(first)) {
    throw bad(
      `"${first}" includes invalid characters for a local volume name, only "[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, use absolute path`,
    );
  }
  const mount: Mount = {
    ...EMPTY,
    type: isPath ? "bind" : "volume",
    source: first,
    target: absolute(second, bad),
    createSource: isPath,
  };
  const modes = options.split(",");
  const exclusive = [
    ["ro", "rw"],
    ["z", "Z"],
    ["nocopy"],
    PROPAGATIONS,
    ["cached", "delegated", "consistent"],
  ];
  for (const group of exclusive)
    if (modes.filter((mode) => group.includes(mode)).length > 1) throw bad(`invalid mode: ${options}`);
  for (const option of modes) {
    if (option === "ro") mount.readOnly = true;
    else if (option === "nocopy") mount.noCopy = true;
    else if (PROPAGATIONS.includes(option)) mount.propagation = option;
    else if (!["", "rw", "z", "Z", "cached", "delegated", "consistent"].includes(option))
      throw bad(`invalid mode: ${option}`);
  }
  return mount;
}

/** Converts an entry of `Mounts`. */
export function fromMount(mount: DockerMount): Mount {
  const type = mount.Type || "bind";
  const bad = (why: string) => invalid(`invalid mount config for type "${type}": ${why}`);
  if (!["bind", "volume", "tmpfs", "image"].includes(type)) throw bad("mount type unknown");
  rejectOptionsOfOtherTypes(mount, type);
  const target = absolute(mount.Target ?? "", bad);
  const source = mount.Source ?? "";
  if (type === "tmpfs" && source !== "") throw bad("field Source must not be specified");
  if (type === "image" && source === "") throw bad("field Source must not be empty");
  if (type === "volume" && source === "") {
    if (mount.VolumeOptions?.Subpath) throw bad("must not set Subpath when using anonymous volumes");
    if (mount.ReadOnly) throw bad("must not set ReadOnly mode when using anonymous volumes");
  }
  if (type === "bind" && !source.startsWith("/")) {
    throw bad(
      source === ""
        ? "field Source must not be empty"
        : `invalid mount path: '${source}' mount path must be absolute`,
    );
  }
  const bind = mount.BindOptions;
  if (bind?.ReadOnlyNonRecursive && !mount.ReadOnly) throw bad("ReadOnlyNonRecursive needs ReadOnly");
  if (bind?.ReadOnlyForceRecursive) {
    if (!mount.ReadOnly) throw bad("ReadOnlyForceRecursive needs ReadOnly");
    if (bind.ReadOnlyNonRecursive || bind.NonRecursive)
      throw bad("ReadOnlyForceRecursive cannot be combined with ReadOnlyNonRecursive or NonRecursive");
    if (bind.Propagation !== "rprivate") throw bad("ReadOnlyForceRecursive needs Propagation rprivate");
  }
  return {
    ...EMPTY,
    type,
    source,
    target,
    readOnly: mount.ReadOnly ?? false,
    propagation: bind?.Propagation ?? "",
    tmpfsSize: mount.TmpfsOptions?.SizeBytes ?? 0,
    tmpfsMode: mount.TmpfsOptions?.Mode ?? 0,
    tmpfsOptions: (mount.TmpfsOptions?.Options ?? []).map((option) => {
      const [name = ""] = option;
      if (option.length === 1 && /^(exec|noexec|[ug]id=\d{1,10})$/.test(name)) return name;
      throw bad(
        `invalid option in TmpfsOptions.Options: ${JSON.stringify(option)}: use ["exec"] or ["noexec"]`,
      );
    }),
    noCopy: mount.VolumeOptions?.NoCopy ?? false,
    subpath: (mount.VolumeOptions ?? mount.ImageOptions)?.Subpath ?? "",
    createSource: bind?.CreateMountpoint ?? false,
    volumeOptions: mount.VolumeOptions?.DriverConfig?.Options ?? {},
    volumeLabels: mount.VolumeOptions?.Labels ?? {},
    volumeDriver: mount.VolumeOptions?.DriverConfig?.Name ?? "",
    volumeName: "",
    nonRecursive: bind?.NonRecursive ?? false,
    readOnlyNonRecursive: bind?.ReadOnlyNonRecursive ?? false,
    readOnlyForceRecursive: bind?.ReadOnlyForceRecursive ?? false,
  };
}

function rejectOptionsOfOtherTypes(mount: DockerMount, type: string): void {
  for (const [name, owner] of [
    ["VolumeOptions", "volume"],
    ["BindOptions", "bind"],
    ["TmpfsOptions", "tmpfs"],
    ["ImageOptions", "image"],
  ] as const) {
    if (mount[name] && type !== owner) throw invalid(`${name} must not be specified on mount type "${type}"`);
  }
}

/** Parses an entry of `Tmpfs`: the target, and options such as `size=64m,mode=1777,ro`. */
export function fromTmpfs(target: string, options: string): Mount {
  const bad = (why: string) => invalid(`invalid tmpfs option for ${target}: ${why}`);
  const mount: Mount = { ...EMPTY, type: "tmpfs", target: absolute(target, bad), tmpfsOptions: [] };
  for (const option of options.split(",")) {
    const [name = "", value = ""] = option.split("=", 2);
    if (name === "size") mount.tmpfsSize = bytes(value, bad);
    else if (name === "mode") {
      if (!/^[0-7]{1,5}$/.test(value)) throw bad(`mode ${value} is not octal`);
      mount.tmpfsMode = Number.parseInt(value, 8);
    } else if (name === "ro" || name === "rw") mount.readOnly = name === "ro";
    else if (/^((no)?(exec|suid|dev)|r?(shared|slave))$/.test(option)) mount.tmpfsOptions.push(option);
    else if (["uid", "gid", "nr_inodes", "nr_blocks"].includes(name)) {
      if (!/^\d{1,10}[kmg]?$/i.test(value)) throw bad(`${name} ${value} is not a number`);
      mount.tmpfsOptions.push(option);
    } else if (
      !["", "defaults", "noatime", "relatime", "strictatime", "nodiratime", "private", "rprivate"].includes(
        option,
      )
    )
      throw bad(`unknown option ${option}`);
  }
  return mount;
}

/** The mount in Docker's format. */
export function toDockerMount(mount: Mount): ItemOf<ContainerSpec["Mounts"]> {
  const out: ItemOf<ContainerSpec["Mounts"]> = { Type: mount.type, Target: mount.target };
  if (mount.source) out.Source = mount.source;
  if (mount.readOnly) out.ReadOnly = true;
  if (mount.type === "bind") {
    const options = {
      Propagation: mount.propagation || undefined,
      CreateMountpoint: mount.createSource || undefined,
      NonRecursive: mount.nonRecursive || undefined,
      ReadOnlyNonRecursive: mount.readOnlyNonRecursive || undefined,
      ReadOnlyForceRecursive: mount.readOnlyForceRecursive || undefined,
    };
    if (Object.values(options).some(Boolean)) out.BindOptions = options;
  }
  const driver = mount.volumeDriver !== "" || Object.keys(mount.volumeOptions).length > 0;
  if (
    mount.type === "volume" &&
    (mount.noCopy || mount.subpath || driver || Object.keys(mount.volumeLabels).length > 0)
  ) {
    out.VolumeOptions = {
      NoCopy: mount.noCopy || undefined,
      Subpath: mount.subpath || undefined,
      Labels: mount.volumeLabels,
      DriverConfig: driver
        ? { Name: mount.volumeDriver || "local", Options: mount.volumeOptions }
        : undefined,
    };
  }
  if (mount.type === "image" && mount.subpath) out.ImageOptions = { Subpath: mount.subpath };
  if (mount.type === "tmpfs" && (mount.tmpfsSize || mount.tmpfsMode || mount.tmpfsOptions.length > 0)) {
    out.TmpfsOptions = {
      SizeBytes: mount.tmpfsSize || undefined,
      Mode: mount.tmpfsMode || undefined,
      Options: mount.tmpfsOptions.length > 0 ? mount.tmpfsOptions.map((option) => [option]) : undefined,
    };
  }
  return out;
}

/** `Mode` of a container's mounts, by target: the options from `Binds`, or `z` for other named volumes. */
export function modesOf({ Binds, Mounts }: HostConfig): Map<string, string> {
  const target = (path: string = ""): string => posix.resolve("/", path);
  const binds = (Binds ?? []).map((bind) => bind.split(":")).filter((parts) => parts.length > 1);
  return new Map([
    ...binds.map(([source, path, mode]): [string, string] => [
      target(path),
      mode || (source.startsWith("/") ? "" : "z"),
    ]),
    ...(Mounts ?? []).map(({ Type, Target }): [string, string] => [
      target(Target ?? ""),
      Type === "volume" ? "z" : "",
    ]),
  ]);
}

function absolute(target: string, bad: (why: string) => CreelError): string {
  if (!target.startsWith("/"))
    throw bad(
      target === ""
        ? "field Target must not be empty"
        : `invalid mount path: '${target}' mount path must be absolute`,
    );
  const clean = posix.normalize(`${target}/`).slice(0, -1) || "/";
  if (clean === "/") throw bad("invalid specification: destination can't be '/'");
  return clean;
}

function bytes(value: string, bad: (why: string) => CreelError): number {
  const size = sizeInBytes(value);
  if (size === undefined || size > Number.MAX_SAFE_INTEGER)
    throw bad(`size ${value} is not a number of bytes`);
  return size;
}
