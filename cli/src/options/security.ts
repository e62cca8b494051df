import type { ItemOf } from "@creel/shared/api/common";
import type { ContainerSpec } from "@creel/shared/api/services";
import { isDeviceName } from "@creel/shared/devices";
import { invalid } from "@creel/shared/errors";
import { jsonOf } from "@creel/shared/text";
import { readTextFile } from "./files.ts";

/** The fields of a service's container spec that stand for docker's `--security-opt`. */
export type SecurityFields = Pick<ContainerSpec, "Privileges" | "UnmaskPaths">;

/** Converts options such as `no-new-privileges`, `seccomp=profile.json` or `systempaths=unconfined`. */
export function securityFields(options: string[]): SecurityFields {
  const fields: SecurityFields = {};
  const privileges: NonNullable<SecurityFields["Privileges"]> = {};
  for (const option of options) {
    const [, name, value = "true"] = /^([^=:]+)(?:[=:]([\s\S]*))?$/.exec(option) ?? [];
    if (name === "no-new-privileges" && /^(true|false)$/.test(value))
      privileges.NoNewPrivileges = value === "true";
    else if (name === "seccomp" && value === "builtin") privileges.Seccomp = { Mode: "default" };
    else if (name === "seccomp" && value === "unconfined") privileges.Seccomp = { Mode: "unconfined" };
    else if (name === "seccomp")
      privileges.Seccomp = {
        Mode: "custom",
        Profile: Buffer.from(readSeccompProfile(value)).toString("base64"),
      };
    else if (name === "systempaths" && value === "unconfined") fields.UnmaskPaths = true;
    else if (name === "apparmor" && value === "unconfined") privileges.AppArmor = { Mode: "disabled" };
    // containers have no SELinux labels
    else if (name !== "label")
      throw invalid(
        `invalid security option "${option}": use no-new-privileges, seccomp=FILE, seccomp=unconfined, apparmor=unconfined or systempaths=unconfined`,
      );
  }
  if (Object.keys(privileges).length > 0) fields.Privileges = privileges;
  return fields;
}

/** Reads a seccomp profile from its file, as the daemon may be on another machine. */
export function readSeccompProfile(path: string): string {
  const text = readTextFile(path);
  jsonOf(text, path);
  return text;
}

/** Parses `HOST[:CONTAINER][:PERMISSIONS]`. */
export function parseDevice(text: string): ItemOf<ContainerSpec["Devices"]> {
  const [host = "", ...rest] = isDeviceName(text) ? [text] : text.split(":");
  const isAccess = (word: string | undefined) => word !== undefined && /^[rwm]{1,3}$/.test(word);
  const access = isAccess(rest.at(-1)) ? rest.pop() : "rwm";
  if (host === "" || rest.length > 1) throw invalid(`invalid device "${text}": use HOST[:CONTAINER][:rwm]`);
  return { PathOnHost: host, PathInContainer: rest[0] ?? host, CgroupPermissions: access };
}

/** The file that a security option such as `seccomp=profile.json` names. */
export function seccompPath(option: string): string | undefined {
  return /^seccomp[=:](?!unconfined$|builtin$)(.+)$/.exec(option)?.[1];
}

/** A capability's full name, such as CAP_NET_RAW. */
export function capabilityName(text: string): string {
  const name = text.toUpperCase();
  return name === "ALL" || name.startsWith("CAP_") ? name : `CAP_${name}`;
}
