// What the rollback of a service restores.
import { isDeepStrictEqual } from "node:util";
import type { ServiceSpec as ApiSpec } from "../api/services.ts";
import type { Service, ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";

/**
 * The spec that a rollback restores. Docker's rollback toggles between the last two specs. With `skipScaling`, it is the one from
 * before the last change that did more than scale, with the current replica count, and there is none after a rollback.
 */
export function rollbackSpecOf(service: Service, skipScaling = false): ServiceSpec | undefined {
  const { spec, previousSpec, rollbackTarget, updateStatus } = service;
  if (!skipScaling) return previousSpec;
  if (!previousSpec || (!rollbackTarget && updateStatus?.state.startsWith("rollback"))) return undefined;
  const target = rollbackTarget ? rollbackTarget.spec : previousSpec;
  return target && spec.mode?.$case === "replicated" ? { ...target, mode: spec.mode } : target;
}

/** One line for each field in which `target` differs. Only images and replica counts have values, since others may be passwords. */
export function describeRollback(current: ApiSpec, target: ApiSpec): string[] {
  const [from, to] = [fieldsOf(current), fieldsOf(target)];
  return [...new Set([...from.keys(), ...to.keys()])].flatMap((name) => {
    if (isDeepStrictEqual(from.get(name), to.get(name))) return [];
    if (name === "Image" || name === "Replicas")
      return `${name}: ${shortDigest(from.get(name))} → ${shortDigest(to.get(name))}`;
    return `${name}: ${!to.has(name) ? "removed" : from.has(name) ? "changed" : "added"}`;
  });
}

const shortDigest = (value: unknown): string => String(value).replace(/(sha256:\w{12})\w+/, "$1");

function fieldsOf({ TaskTemplate, Mode, Labels, ...service }: ApiSpec): Map<string, unknown> {
  const { ContainerSpec, ForceUpdate: _, ...task } = TaskTemplate;
  const { Image, Env, Labels: containerLabels, ...container } = ContainerSpec;
  const labels = (kind: string, all: object | null | undefined) =>
    Object.entries(all ?? {})
      .filter(([name]) => name !== "com.docker.stack.image")
      .map(([name, value]): [string, unknown] => [`${kind} ${name}`, value]);
  const fields: [string, unknown][] = [
    ...Object.entries({ Image, ...(Mode.Replicated ?? { Mode }) }),
    ...(Env ?? []).map((entry): [string, unknown] => [`Variable ${entry.split("=", 1)[0]}`, entry]),
    ...labels("Label", Labels),
    ...labels("Container label", containerLabels),
    ...Object.entries({ ...container, ...task, ...service }),
  ];
  // clients differ in whether they send empty sections
  return new Map(
    fields.filter(([, value]) => value !== undefined && !/^(null|\{\}|\[\])$/.test(JSON.stringify(value))),
  );
}
