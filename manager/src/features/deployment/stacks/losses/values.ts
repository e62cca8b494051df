// The loss `value`: a setting would fall back to a default, or to nothing, because a variable is unset.
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Fallback, Loss } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { newLoss } from "@creel/shared/losses";
import { predecessorsOf } from "./predecessors.ts";
import { type ComparedService, type ComparedStack, shortName } from "./stack.ts";

const ENVIRONMENT = "environment.";

/** The value of a fallback's key in a spec; empty if it has none. For `env_file`, these are the names of all variables. */
export function valuesAt({ labels, endpoint, task: { container } }: ServiceSpec, key: string): string[] {
  const label = /^(?:deploy\.)?labels\.(.*)/s.exec(key)?.[1];
  if (label !== undefined) return [labels[label], container.labels[label]].flatMap((value) => value || []);
  if (key === "ports")
    return (endpoint?.ports ?? []).map(
      (port) => `${port.hostIp}:${port.awaitedPort ?? port.publishedPort}:${port.targetPort}`,
    );
  if (key === "user") return container.user ? [container.user] : [];
  if (key === "command") return container.args;
  if (key === "entrypoint") return container.command;
  if (key === "env_file") return container.env.flatMap((entry) => /^([^=]+)=./s.exec(entry)?.[1] ?? []);
  const prefix = `${key.slice(ENVIRONMENT.length)}=`;
  return container.env.filter((entry) => entry.startsWith(prefix) && entry !== prefix);
}

/** Like `valuesAt`, but also for the keys of secrets and configs. */
export function settingAt({ spec, files }: ComparedService, key: string): string[] {
  return /^(secrets|configs)\./.test(key) ? [files?.[key] ?? []].flat() : valuesAt(spec, key);
}

const isSameFallback = (a: Fallback, b: Fallback): boolean => a.key === b.key && a.unset === b.unset;

/** The keys that the program gets as its variables and arguments. A rollback keeps the values of only these. */
const isProgramInput = (key: string): boolean => /^(environment\.|(env_file|command|entrypoint)$)/.test(key);

/** One loss for each unset variable in the judged keys, however many services use it. No text contains a value. */
export function valueLosses(
  running: ComparedStack,
  wanted: ComparedStack,
  isJudged: (key: string) => boolean = isProgramInput,
): Loss[] {
  const pairs = wanted.services.flatMap((next) =>
    predecessorsOf(running, wanted, next).map((old) => ({ old, next })),
  );
  const lost = pairs.flatMap(({ old, next }) => {
    return next.fallbacks
      .filter(
        (fallback) => isJudged(fallback.key) && !old.fallbacks.some((each) => isSameFallback(each, fallback)),
      )
      .flatMap(({ key, unset }) => {
        const gone = settingAt(old, key).filter((value) => !settingAt(next, key).includes(value));
        const service = next.spec.name;
        if (key !== "env_file")
          return gone.length > 0 ? { service, key, variable: unset, cause: "is not set" } : [];
        return gone.map((variable) => ({
          service,
          key: ENVIRONMENT + variable,
          variable,
          cause: `is not in ${unset}`,
        }));
      });
  });
  return [...Map.groupBy(lost, ({ variable }) => variable)].map(([variable, uses]) => {
    const [{ service = "", cause = "" } = {}] = uses;
    const services = [...new Set(uses.map((each) => shortName(wanted, each.service)))].join(", ");
    const keys = [...new Set(uses.map(({ key }) => key))].join(", ");
    return newLoss("value", [variable], {
      service,
      text: `${variable} ${cause}, so ${keys} of ${services} would fall back to a default or to nothing`,
      advice: `To keep the value, set it where it came from, or store it with creel env set ${variable}`,
    });
  });
}
