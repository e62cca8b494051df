import type { StackSpecs } from "./convert/specs.ts";

/**
 * Removes the options that give services access to the nodes, for a cluster that does not allow them. Returns the names of
 * these options with their services.
 */
export function removeHostAccess({ services }: Pick<StackSpecs, "services">): string[] {
  return services.flatMap(({ Name, TaskTemplate: { ContainerSpec: container } }) => {
    const removed = (["Privileged", "Devices", "UnmaskPaths"] as const).filter((field) => container[field]);
    const modes = (["PidMode", "IpcMode"] as const).filter((field) => container[field] === "host");
    for (const field of [...removed, ...modes]) delete container[field];
    const { RunOptions: options = {} } = container;
    const others = OPTIONS.filter((field) => options[field] && options[field] !== "private");
    for (const field of others) delete options[field];
    return [...removed, ...modes, ...others].map((field) => `${Name}: ${KEYS[field]}`);
  });
}

const OPTIONS = [
  "DeviceCgroupRules",
  "UtsMode",
  "CgroupnsMode",
  "CgroupParent",
  "UsernsMode",
  "Runtime",
] as const;

/** The keys of compose files. */
const KEYS = {
  Privileged: "privileged",
  Devices: "devices",
  UnmaskPaths: "security_opt",
  PidMode: "pid",
  IpcMode: "ipc",
  DeviceCgroupRules: "device_cgroup_rules",
  UtsMode: "uts",
  CgroupnsMode: "cgroup",
  CgroupParent: "cgroup_parent",
  UsernsMode: "userns_mode",
  Runtime: "runtime",
};
