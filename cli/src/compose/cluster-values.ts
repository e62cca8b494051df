// Restricts cluster values (`creel env`) to the compose keys that are hidden from users who may not read those values.
import { placeholdersIn } from "@creel/shared/env-placeholders";
import { isObject } from "@creel/shared/objects";
import type { Model } from "./model.ts";
import { type Problems, positionOf, type SourcePosition } from "./problems.ts";

const ALLOWED_SERVICE_KEYS =
  /^services\..+?\.(environment|command|entrypoint|healthcheck\.test|(post_start|pre_start|pre_stop)\[\d+\]\.(command|environment))($|[.[])/;
const ALLOWED_CONTENT_KEYS = /^(secrets|configs)\..+\.content$/;
/** Extension fields (`x-`) are validated where a YAML alias uses them. */
const EXTENSION = /^(services\.[^.]+\.)?x-/;
/** Mappings with user-defined keys, where a key named `environment` or `command` must not match. */
const OPEN_MAPS = /^services\.[^.]+\.(build|deploy|labels|logging|networks|sysctls)\./;

/** Whether a key, such as `services.web.environment.URL`, may contain a cluster value. */
export function takesClusterValues(path: string): boolean {
  return (
    EXTENSION.test(path) ||
    ALLOWED_CONTENT_KEYS.test(path) ||
    (ALLOWED_SERVICE_KEYS.test(path) && !OPEN_MAPS.test(path))
  );
}

/** Reports a problem if `text` contains a cluster value, and returns whether it does. Call it for keys that allow none. */
export function refuseClusterValue(
  text: string,
  path: string,
  position: SourcePosition | undefined,
  problems: Problems,
): boolean {
  const [name] = placeholdersIn(text);
  if (name === undefined) return false;
  problems.add(
    position,
    path,
    `${name} has a value in the cluster, which can only be used in environment, commands, secrets and configs`,
    `if it is not a secret, put it under variables in creel.yaml or into an env file, and run creel env rm ${name}`,
  );
  return true;
}

/**
 * Reports cluster values that reached a forbidden key indirectly: through a bare variable name, a label file or a build secret.
 */
export function checkClusterValues(
  model: Model,
  secrets: ReadonlyMap<string, Buffer>,
  positions: ReadonlyMap<string, SourcePosition>,
  problems: Problems,
): void {
  const refuse = (text: string, path: string): boolean =>
    refuseClusterValue(text, path, positionOf(path, positions), problems);
  const visit = (value: unknown, path: string): void => {
    if (typeof value === "string" && !takesClusterValues(path)) refuse(value, path);
    else if (Array.isArray(value)) for (const [i, item] of value.entries()) visit(item, `${path}[${i}]`);
    else if (isObject(value))
      for (const [key, inner] of Object.entries(value))
        if (!refuse(key, path)) visit(inner, `${path}.${key}`);
  };
  visit(model.services, "services");
  for (const [key, { build }] of Object.entries(model.services))
    for (const { source } of build?.secrets ?? [])
      refuse(secrets.get(source)?.toString() ?? "", `services.${key}.build.secrets`);
}
