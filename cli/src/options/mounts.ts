import { resolve } from "node:path";
import type { ItemOf, With } from "@creel/shared/api/common";
import type { ContainerSpec } from "@creel/shared/api/services";
import { sizeInBytes } from "@creel/shared/text";
import { invalid } from "../invalid.ts";

/** A mount in the API's format. */
export type Mount = With<ItemOf<ContainerSpec["Mounts"]>, "Type">;

/** Parses `type=bind,source=/a,target=/b,readonly`. */
export function parseMount(text: string): Mount {
  const found: Mount = { Type: "volume", Target: "" };
  const invalidMount = (why: string) => invalid(`invalid argument "${text}" for "--mount" flag: ${why}`);
  for (const field of text.split(",")) {
    const [name, value = ""] = field.split(/=(.*)/s) as [string, string?];
    switch (name) {
      case "type":
        found.Type = value;
        break;
      case "source":
      case "src":
        found.Source = value;
        break;
      case "target":
      case "dst":
      case "destination":
        found.Target = value;
        break;
      case "readonly":
      case "ro":
        found.ReadOnly = value === "" || value === "true" || value === "1";
        break;
      case "bind-propagation":
        found.BindOptions = { Propagation: value };
        break;
      case "volume-nocopy":
        found.VolumeOptions = { ...found.VolumeOptions, NoCopy: value !== "false" };
        break;
      case "volume-subpath":
        found.VolumeOptions = { ...found.VolumeOptions, Subpath: value };
        break;
      case "image-subpath":
        found.ImageOptions = { Subpath: value };
        break;
      case "tmpfs-size":
        found.TmpfsOptions = { ...found.TmpfsOptions, SizeBytes: parseBytes(value, invalidMount) };
        break;
      case "tmpfs-mode":
        found.TmpfsOptions = { ...found.TmpfsOptions, Mode: Number.parseInt(value, 8) };
        break;
      default:
        throw invalidMount(`unexpected key '${name}' in '${field}'`);
    }
  }
  if (found.Target === "") throw invalidMount("target is required");
  if (found.Type === "bind" && found.Source?.startsWith(".")) found.Source = resolve(found.Source);
  return found;
}

function parseBytes(text: string, invalidMount: (why: string) => Error): number {
  const bytes = sizeInBytes(text);
  if (bytes === undefined) throw invalidMount(`invalid size: '${text}'`);
  return bytes;
}
