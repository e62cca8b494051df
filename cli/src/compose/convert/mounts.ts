import { BIND_RECURSIVE } from "../../options/mounts.ts";
import type { Model, Mount, Service } from "../model.ts";
import { bytes } from "../read/values.ts";
import type { StackNames } from "./names.ts";

/** A service's mounts, including its `tmpfs`, in the API's format. */
export function mountsOf(
  { volumes, tmpfs }: Service,
  model: Pick<Model, "volumes">,
  names: StackNames,
): object[] | undefined {
  if (volumes === undefined && tmpfs === undefined) return undefined;
  return [...(volumes ?? []).map((mount) => mountOf(mount, model, names)), ...(tmpfs ?? []).map(tmpfsOf)];
}

function mountOf(mount: Mount, model: Pick<Model, "volumes">, names: StackNames): object {
  const { type, source, target, read_only, bind, volume, tmpfs } = mount;
  const result = {
    Type: type,
    ...(source && { Source: source }),
    Target: target,
    ...(read_only && { ReadOnly: true }),
  };
  if (type === "image")
    return {
      ...result,
      ReadOnly: true,
      ...(mount.image?.subpath && { ImageOptions: { Subpath: mount.image.subpath } }),
    };
  if (type === "bind") {
    if (bind === undefined) return result;
    const options = {
      ...(bind.propagation && { Propagation: bind.propagation }),
      // submounts of a read-only mount are read-only anyway
      ...(bind.recursive === "disabled" && BIND_RECURSIVE.disabled),
      ...(bind.recursive === "writable" && read_only && BIND_RECURSIVE.writable),
      ...(bind.create_host_path && { CreateMountpoint: true }),
    };
    return { ...result, BindOptions: options };
  }
  if (type === "tmpfs") {
    const options = {
      ...(tmpfs?.size !== undefined && { SizeBytes: tmpfs.size }),
      ...(tmpfs?.mode !== undefined && { Mode: tmpfs.mode }),
    };
    return tmpfs === undefined ? result : { ...result, TmpfsOptions: options };
  }
  if (source === undefined) return result;
  const definition = model.volumes[source] ?? {};
  const { external, driver, driver_opts, labels } = definition;
  return {
    ...result,
    Source: names.of("volumes", source),
    VolumeOptions: {
      ...(volume?.nocopy && { NoCopy: true }),
      ...(volume?.subpath && { Subpath: volume.subpath }),
      ...(!external && { Labels: names.labels(labels) }),
      ...(!external &&
        (driver !== undefined || driver_opts !== undefined) && {
          DriverConfig: { Name: driver ?? "", ...(driver_opts && { Options: driver_opts }) },
        }),
    },
  };
}

/** `/run:size=64m,mode=1777` */
function tmpfsOf(text: string): object {
  const [target = "", options = ""] = text.split(":");
  const values = new Map(options.split(",").map((option) => option.split("=", 2) as [string, string]));
  const [size, mode] = [values.get("size"), values.get("mode")];
  const others = options.split(",").filter((option) => /^(exec$|[ug]id=)/.test(option));
  const given = {
    ...(size !== undefined && { SizeBytes: bytes(size) }),
    ...(mode !== undefined && { Mode: Number.parseInt(mode, 8) }),
    ...(others.length > 0 && { Options: others.map((option) => [option]) }),
  };
  return {
    Type: "tmpfs",
    Target: target,
    ...(values.has("ro") && { ReadOnly: true }),
    ...(Object.keys(given).length > 0 && { TmpfsOptions: given }),
  };
}
