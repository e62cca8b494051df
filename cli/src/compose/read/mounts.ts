import { sizeInBytes } from "@creel/shared/text";
import type { Mount } from "../model.ts";
import { anyValue, bool, list, object, oneOf, oneOrList, type Reader, type Scope, text } from "./schema.ts";
import { fileMode, size } from "./values.ts";

const PROPAGATIONS = ["private", "rprivate", "shared", "rshared", "slave", "rslave"];
const TYPES = ["bind", "volume", "tmpfs", "image"];

const readLongForm = object<Mount>(
  {
    type: oneOf(...TYPES),
    source: text,
    target: text,
    read_only: bool,
    consistency: anyValue,
    bind: object({
      propagation: oneOf(...PROPAGATIONS),
      create_host_path: bool,
      selinux: anyValue,
      recursive: anyValue,
    }),
    volume: object({ nocopy: bool, subpath: text, labels: anyValue }),
    image: object({ subpath: text }),
    tmpfs: object({ size, mode: fileMode }),
  },
  { required: ["type", "target"] },
);

/** Bind mounts, volumes and tmpfs, in short and long form. For duplicate targets, the last mount wins. */
export const mounts: Reader<Mount[]> = (node, scope) => {
  const all = allMounts(node, scope);
  const cleaned = (target: string) => target.replace(/(?<=.)\/$/, "");
  const keyOf = (mount: Mount | string) => (typeof mount === "string" ? mount : cleaned(mount.target));
  return all && [...new Map(all.map((mount) => [keyOf(mount), mount])).values()];
};

const allMounts: Reader<Mount[]> = list((node, scope) => {
  const mount = node.kind === "dict" ? readLongForm(node, scope) : undefined;
  if (node.kind === "dict") {
    if (mount === undefined) return undefined;
    if (mount.type === "bind" && mount.source === undefined)
      return scope.fail(node, "a bind mount needs a source");
    if (mount.type === "image" && !mount.source) return scope.fail(node, "an image mount needs a source");
    for (const kind of TYPES)
      if (kind !== mount.type && kind in mount)
        return scope.fail(node, `${kind} options cannot be used with type ${mount.type}`);
    return withAbsoluteSource(mount, scope);
  }
  const spec = text(node, scope);
  // The colon in an unsubstituted ${A:-b} is not a separator.
  if (spec === undefined || scope.hasVariable(spec)) return undefined;
  const read = parseShortForm(spec);
  return typeof read === "string" ? scope.fail(node, `"${spec}": ${read}`) : withAbsoluteSource(read, scope);
});

/** `TARGET[:size=64m,mode=1777]` */
export const tmpfs: Reader<string[]> = oneOrList((node, scope) => {
  const spec = text(node, scope);
  if (spec === undefined) return undefined;
  const [target = "", options = "", ...more] = spec.split(":");
  if (!target.startsWith("/") || more.length > 0)
    return scope.fail(node, `"${spec}" is not TARGET[:OPTIONS]`);
  const supportedOptions = options.split(",").filter((option) => {
    const known = /^size=/i.test(option)
      ? sizeInBytes(option.slice("size=".length)) !== undefined
      : /^(mode=[0-7]{1,4}|[ug]id=\d+|exec|ro)$/i.test(option);
    if (!known && !["", "rw", "noexec", "nosuid", "nodev"].includes(option))
      scope.problems.ignore(
        `${scope.path}.${option}`,
        `${scope.path}: the option ${option} is ignored: only size, mode, uid, gid, exec and ro are supported`,
      );
    return known;
  });
  return supportedOptions.length > 0 ? `${target}:${supportedOptions.join(",")}` : target;
});

/** `[SOURCE:]TARGET[:OPTIONS]`; returns an error message if it is invalid. */
export function parseShortForm(spec: string): Mount | string {
  // The colon after a drive letter, as in C:\data, is not a separator.
  const parts = spec.split(/(?<!^[a-zA-Z](?=:\\)):/);
  if (parts.some((part) => part === "")) return "an empty part between colons";
  if (parts.length > 3) return "too many colons: [SOURCE:]TARGET[:OPTIONS]";
  if (parts.length === 1) return { type: "volume", target: spec };
  const [source = "", target = "", options = ""] = parts;
  const mount: Mount = { type: /^([./~]|[a-zA-Z]:\\)/.test(source) ? "bind" : "volume", source, target };
  for (const option of options === "" ? [] : options.split(",")) {
    if (option === "ro") mount.read_only = true;
    else if (option === "nocopy") mount.volume = { nocopy: true };
    else if (PROPAGATIONS.includes(option)) mount.bind = { propagation: option };
    else if (!["rw", "z", "Z", "cached", "delegated", "consistent"].includes(option))
      return `unknown option ${option}: use ro, rw, nocopy or a propagation`;
  }
  return mount;
}

/** Resolves the source of a bind mount, which is relative to the compose file. */
function withAbsoluteSource(mount: Mount, scope: Scope): Mount {
  if (mount.type !== "bind" || mount.source === undefined) return mount;
  return { ...mount, source: scope.resolveSource(mount.source) };
}
