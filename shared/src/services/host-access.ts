// Finds and removes the container options that grant root on a node.

import { byOption, isSet } from "../api/service-options.ts";
import type { ContainerSpec as ShownContainer } from "../api/services.ts";
import type { RunOptions } from "../api/task-options.ts";
import type { ContainerSpec } from "../gen/creel/cluster/v1/objects.ts";

/** An option that gives root on a node: with any value, or `only` with this one. */
interface Option {
  /** The name of the `docker run` flag. */
  flag: string;
  composeKey: string;
  only?: string;
}

/** Keyed by API field name. The stored name is the same with a lowercase first letter. */
const CONTAINER_OPTIONS = {
  ...byOption(({ name, flag: [flag], composeKey, givesRoot }) =>
    givesRoot ? [name, { flag, composeKey, only: givesRoot === true ? undefined : givesRoot }] : undefined,
  ),
  UnmaskPaths: { flag: "systempaths=unconfined", composeKey: "security_opt" },
} satisfies { [Name in keyof ShownContainer]?: Option };

const RUN_OPTIONS = {
  DeviceCgroupRules: { flag: "device-cgroup-rule", composeKey: "device_cgroup_rules" },
  UtsMode: { flag: "uts", composeKey: "uts" },
  CgroupnsMode: { flag: "cgroupns", composeKey: "cgroup", only: "host" },
  UsernsMode: { flag: "userns", composeKey: "userns_mode" },
  CgroupParent: { flag: "cgroup-parent", composeKey: "cgroup_parent" },
  Runtime: { flag: "runtime", composeKey: "runtime" },
  ApiSocket: { flag: "use-api-socket", composeKey: "use_api_socket" },
} satisfies { [Name in keyof RunOptions]?: Option };

const HOOK_OPTIONS = { Privileged: { flag: "privileged hook", composeKey: "privileged of a hook" } };

/** The options of a stored container that give root on its node, with their values: `pid=host`, `device /dev/sda`. */
export function hostAccessOf(container: ContainerSpec | undefined): string[] {
  const { postStart = [], preStop = [] } = container?.runOptions ?? {};
  return [
    ...findInStored(CONTAINER_OPTIONS, container),
    ...findInStored(RUN_OPTIONS, container?.runOptions),
    ...[...postStart, ...preStop].flatMap((hook) => findInStored(HOOK_OPTIONS, hook)),
  ];
}

/** Removes the options that give root from a container in the API's format. Returns their keys in compose files. */
export function removeHostAccess(container: { RunOptions?: RunOptions }): string[] {
  const { PostStart = [], PreStop = [] } = container.RunOptions ?? {};
  return [
    ...removeFrom(CONTAINER_OPTIONS, container),
    ...removeFrom(RUN_OPTIONS, container.RunOptions ?? {}),
    ...[...PostStart, ...PreStop].flatMap((hook) => removeFrom(HOOK_OPTIONS, hook)),
  ];
}

function givesRoot({ only }: Option, value: unknown): boolean {
  return only === undefined ? isSet(value) : value === only;
}

function findInStored<Name extends string>(
  options: Record<Name, Option>,
  stored:
    | NoInfer<Partial<Record<Uncapitalize<Name>, boolean | string | (string | { hostPath: string })[]>>>
    | undefined,
): string[] {
  return Object.entries<Option>(options).flatMap(([name, option]) => {
    const value = stored?.[(name.charAt(0).toLowerCase() + name.slice(1)) as Uncapitalize<Name>];
    if (!givesRoot(option, value)) return [];
    if (!Array.isArray(value)) return value === true ? option.flag : `${option.flag}=${value}`;
    return value.map((each) => `${option.flag} ${typeof each === "string" ? each : each.hostPath}`);
  });
}

function removeFrom(options: Record<string, Option>, fields: object): string[] {
  const found = Object.entries(options).filter(([name, option]) =>
    givesRoot(option, Reflect.get(fields, name)),
  );
  for (const [name] of found) Reflect.deleteProperty(fields, name);
  return found.map(([, { composeKey }]) => composeKey);
}
