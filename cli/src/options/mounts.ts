import { resolve } from "node:path";
import type { ItemOf, With } from "@creel/shared/api/common";
import type { ContainerSpec } from "@creel/shared/api/services";
import { invalid } from "@creel/shared/errors";
import { sizeInBytes } from "@creel/shared/text";

/** A mount in the API's format. */
export type Mount = With<ItemOf<ContainerSpec["Mounts"]>, "Type">;
type BindOptions = NonNullable<Mount["BindOptions"]>;

/** The API options for each value of `bind-recursive` (`bind.recursive` in a compose file). */
export const BIND_RECURSIVE: Record<string, BindOptions> = {
  enabled: {},
  disabled: { NonRecursive: true },
  writable: { ReadOnlyNonRecursive: true },
  readonly: { ReadOnlyForceRecursive: true },
};

/** Parses `type=bind,source=/a,target=/b,readonly`. A field in double quotes can have commas. */
export function parseMount(text: string): Mount {
  const found: Mount = { Type: "volume", Target: "" };
  const invalidMount = (why: string) => invalid(`invalid argument "${text}" for "--mount" flag: ${why}`);
  const bind = (more: BindOptions) => (found.BindOptions = { ...found.BindOptions, ...more });
  const volume = (more: Mount["VolumeOptions"]) =>
    (found.VolumeOptions = { ...found.VolumeOptions, ...more });
  for (const field of fieldsOf(text)) {
    const [name, value] = pairOf(field);
    const { DriverConfig: driver, Labels: labels } = found.VolumeOptions ?? {};
    switch (name.toLowerCase()) {
      case "type":
        found.Type = value.toLowerCase();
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
        found.ReadOnly = isOn(value);
        break;
      case "consistency":
        // for Docker Desktop's shared folders: it means nothing on Linux
        break;
      case "bind-propagation":
        bind({ Propagation: value });
        break;
      case "bind-recursive":
        if (!Object.hasOwn(BIND_RECURSIVE, value))
          throw invalidMount(`bind-recursive must be one of ${Object.keys(BIND_RECURSIVE).join(", ")}`);
        bind({ ...BIND_RECURSIVE[value] });
        break;
      case "bind-nonrecursive":
        bind({ NonRecursive: isOn(value) });
        break;
      case "volume-nocopy":
        volume({ NoCopy: !/^(0|f|false)$/i.test(value) });
        break;
      case "volume-subpath":
        volume({ Subpath: value });
        break;
      case "volume-driver":
        volume({ DriverConfig: { ...driver, Name: value } });
        break;
      case "volume-opt":
        volume({ DriverConfig: { ...driver, Options: withPair(driver?.Options, value) } });
        break;
      case "volume-label":
        volume({ Labels: withPair(labels, value) });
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
  if (found.BindOptions?.ReadOnlyForceRecursive) found.BindOptions.Propagation ??= "rprivate";
  return found;
}

/** The fields of a line of CSV. */
function fieldsOf(text: string): string[] {
  const fields = text.matchAll(/(?:^|,)(?:"((?:[^"]|"")*)"(?=,|$)|([^,]*))/g);
  return [...fields].map(([, quoted, plain = ""]) => quoted?.replaceAll('""', '"') ?? plain);
}

function pairOf(text: string): [name: string, value: string] {
  const [name = "", value = ""] = text.split(/=(.*)/s);
  return [name, value];
}

function withPair(values: Record<string, string> | null | undefined, text: string): Record<string, string> {
  const [name, value] = pairOf(text);
  return { ...values, [name]: value };
}

const isOn = (value: string): boolean => /^(|1|t|true)$/i.test(value);

function parseBytes(text: string, invalidMount: (why: string) => Error): number {
  const bytes = sizeInBytes(text);
  if (bytes === undefined) throw invalidMount(`invalid size: '${text}'`);
  return bytes;
}
