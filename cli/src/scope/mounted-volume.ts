import { findEnvironments } from "../environments/file.ts";
import { ignoreStatus } from "../error.ts";
import type { Client } from "../rest/client.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import { Scope } from "./scope.ts";

/**
 * Resolves the volume of `stack run -v NAME:…` in an environment. Another stack's volume must be read-only; an unowned one
 * keeps its name.
 */
export async function mountedVolume(
  client: Client,
  environment: StackEnvironment,
  name: string,
  isReadOnly: boolean,
): Promise<string> {
  const scope = await Scope.load(client, environment);
  const own = scope.expand("volume", name);
  // a node takes some seconds to report a new volume
  const exists =
    scope.find("volume", own) ||
    (await client.call("GET /volumes").catch(ignoreStatus(403)))?.Volumes?.some(({ Name }) => Name === own);
  if (scope.has("volume", own) && (exists || own === name)) return own;
  const { Relation, Stack } = scope.find("volume", name) ?? {};
  // `volume create -e` sets no label, so that `down -v` spares the volume
  const sibling = findEnvironments(process.cwd())
    ?.values()
    .find(({ stack }) => name.startsWith(`${stack}_`));
  if (!isReadOnly && (Relation === "foreign" || sibling))
    throw scope.refusal(`volume ${name}`, Stack ?? sibling?.stack);
  return name;
}
