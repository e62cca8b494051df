// Passes the variables of `creel env` to the services that ask for all of them, as an env file would.
import { placeholderFor, placeholdersIn } from "@creel/shared/env-placeholders";
import { isObject } from "@creel/shared/objects";
import type { Model } from "./model.ts";
import { type Problems, positionOf, type SourcePosition } from "./problems.ts";

/** The service key: `true`, or `{except: [NAME]}`. */
export const STORED_ENV_KEY = "x-creel-stored-env";

/** Adds the stored variables that a service does not set itself, except those that fill a secret. Returns their names. */
export function passStoredVariables(
  { services, secrets }: Model,
  stored: string[],
  positions: ReadonlyMap<string, SourcePosition>,
  problems: Problems,
): string[] {
  const inSecrets = Object.values(secrets).flatMap((secret) => [
    secret.environment,
    ...placeholdersIn(JSON.stringify(secret)),
  ]);
  return Object.entries(services).flatMap(([key, service]) => {
    const setting = service[STORED_ENV_KEY];
    if (setting === undefined || setting === false) return [];
    const except =
      setting === true ? [] : isObject(setting) && Object.keys(setting).length === 1 && setting.except;
    if (!Array.isArray(except)) {
      const path = `services.${key}.${STORED_ENV_KEY}`;
      problems.add(positionOf(path, positions), path, "must be true, false or {except: [NAME, ...]}");
      return [];
    }
    const { environment = {} } = service;
    const names = stored.filter(
      (name) => !except.includes(name) && !inSecrets.includes(name) && !Object.hasOwn(environment, name),
    );
    if (names.length > 0)
      service.environment = {
        ...environment,
        ...Object.fromEntries(names.map((name) => [name, placeholderFor(name)])),
      };
    return names;
  });
}

/** The stored variables that a service gets from an `env_file` instead. `written` has the services before those files are read. */
export function overriddenByEnvFiles(
  written: Model["services"],
  resolved: Model["services"],
  stored: string[],
): { key: string; variable: string }[] {
  return Object.entries(resolved).flatMap(([key, { environment = {} }]) =>
    stored
      .filter((name) => !Object.hasOwn(written[key]?.environment ?? {}, name))
      .filter(
        (name) => typeof environment[name] === "string" && placeholdersIn(environment[name]).length === 0,
      )
      .map((variable) => ({ key, variable })),
  );
}
