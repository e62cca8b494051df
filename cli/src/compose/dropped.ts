// The settings of a service that its spec lacks, and those of them that would isolate it.
import type { DroppedSetting } from "@creel/shared/api/stacks";
import { MAX_IGNORED } from "@creel/shared/api/stacks";
import { isolates } from "@creel/shared/dropped-isolation";
import type { Service } from "./model.ts";
import { originOf, type SourcePosition } from "./problems.ts";

type Positions = ReadonlyMap<string, SourcePosition>;

interface Dropped {
  key: string;
  value?: string;
  warning: string;
}

/** The values that Creel never applies, of keys that it supports. */
export function unsupportedValues(name: string, service: Service, positions: Positions): Dropped[] {
  const { security_opt = [], userns_mode, volumes = [] } = service;
  const dropped = (key: string, value: string, cause: string, path = key): Dropped => {
    const at = `services.${name}.${path}`;
    return { key, value, warning: `${originOf(at, positions)}: ${at} ${value} is ignored: ${cause}` };
  };
  return [
    ...security_opt
      .filter((option) => /^label([=:]|$)/.test(option))
      .map((option) => dropped("security_opt", option, "Creel sets no SELinux labels")),
    ...(userns_mode && userns_mode !== "host"
      ? [dropped("userns_mode", userns_mode, "only host is supported")]
      : []),
    ...volumes.flatMap(({ bind: { recursive } = {}, read_only }) => {
      const valid = ["enabled", "disabled", "writable", ...(read_only ? ["readonly"] : [])];
      if (recursive === undefined || valid.includes(`${recursive}`)) return [];
      const cause = "use enabled, disabled or writable, or readonly with read_only";
      return dropped("bind.recursive", `${recursive}`, cause, "volumes.bind.recursive");
    }),
  ];
}

/** `ignored`: the warnings for whole keys, by path. */
export function droppedIsolation(
  name: string,
  service: Service,
  positions: Positions,
  ignored: ReadonlyMap<string, string>,
): DroppedSetting[] {
  const prefix = `services.${name}.`;
  const keys = [...ignored]
    .filter(([path]) => path.startsWith(prefix))
    .map(([path, warning]): Dropped => ({ key: path.slice(prefix.length), warning }));
  return [...keys, ...unsupportedValues(name, service, positions)]
    .filter(({ key, value }) => isolates(key, value))
    .map(({ key, warning }) => ({ Key: key, Warning: warning.slice(0, MAX_IGNORED.length) }));
}
