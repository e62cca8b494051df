// The loss `value`: a setting would fall back to a default, or to nothing, because a variable is unset.
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Fallback, Loss } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { newLoss } from "@creel/shared/losses";
import { type ComparedStack, serviceNamed, shortName } from "./stack.ts";

const ENVIRONMENT = "environment.";

/** The value of a fallback's key in a spec; empty if it has none. For `env_file`, these are the names of all variables. */
export function valuesAt({ task: { container } }: ServiceSpec, key: string): string[] {
  if (key === "command") return container.args;
  if (key === "entrypoint") return container.command;
  if (key === "env_file") return container.env.flatMap((entry) => /^([^=]+)=./s.exec(entry)?.[1] ?? []);
  const prefix = `${key.slice(ENVIRONMENT.length)}=`;
  return container.env.filter((entry) => entry.startsWith(prefix) && entry !== prefix);
}

const isSameFallback = (a: Fallback, b: Fallback): boolean => a.key === b.key && a.unset === b.unset;

/** One loss for each unset variable, however many services use it. No text contains a value. */
export function valueLosses(running: ComparedStack, wanted: ComparedStack): Loss[] {
  const lost = wanted.services.flatMap(({ spec, fallbacks }) => {
    const old = serviceNamed(running, spec.name);
    if (!old) return [];
    return fallbacks
      .filter((fallback) => !old.fallbacks.some((each) => isSameFallback(each, fallback)))
      .flatMap(({ key, unset }) => {
        const gone = valuesAt(old.spec, key).filter((value) => !valuesAt(spec, key).includes(value));
        const service = spec.name;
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
