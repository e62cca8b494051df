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

/** One loss for each unset variable or missing file, however many services use it. No text contains a value. */
export function valueLosses(running: ComparedStack, wanted: ComparedStack): Loss[] {
  const lost = wanted.services.flatMap(({ spec, fallbacks }) => {
    const old = serviceNamed(running, spec.name);
    if (!old) return [];
    return fallbacks
      .filter((fallback) => !old.fallbacks.some((each) => isSameFallback(each, fallback)))
      .filter(({ key }) => valuesAt(old.spec, key).some((value) => !valuesAt(spec, key).includes(value)))
      .map((fallback) => ({ ...fallback, service: spec.name }));
  });
  return [...Map.groupBy(lost, ({ unset }) => unset)].map(([unset, uses]) => {
    const [{ service = "", key = "" } = {}] = uses;
    const services = [...new Set(uses.map((each) => shortName(wanted, each.service)))].join(", ");
    const keys = [...new Set(uses.map((each) => each.key))].join(", ");
    const details =
      key === "env_file"
        ? {
            text: `the env file ${unset} is missing, so ${services} would lose variables`,
            advice: "To keep them, restore that file",
          }
        : {
            text: `${unset} is not set, so ${keys} of ${services} would fall back to a default or to nothing`,
            advice: `To keep the value, set it in your shell or env file, or store it with creel env set ${unset}`,
          };
    return newLoss("value", [unset], { service, ...details });
  });
}
