// The files that make a directory a project. Commands look for them first, so that elsewhere they do not load the Compose reader.
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Workstation } from "./context.ts";

/** The names of a project's compose file, in the order in which they are tried. */
export const COMPOSE_FILES = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];
export const ENVIRONMENTS_FILE = "creel.yaml";
export const MISNAMED_ENVIRONMENTS_FILE = "creel.yml";

/** False only if neither `findFiles` without options nor `findEnvironments` can find a project. Reads no file. */
export function mayBeInProject(
  { env, folder }: Pick<Workstation, "env" | "folder"> = { env: process.env, folder: "." },
): boolean {
  // an env file can set COMPOSE_FILE
  if (env.COMPOSE_FILE || env.COMPOSE_ENV_FILES || existsSync(join(folder, ".env"))) return true;
  const names = [...COMPOSE_FILES, ENVIRONMENTS_FILE, MISNAMED_ENVIRONMENTS_FILE];
  try {
    for (let dir = resolve(folder); ; dir = dirname(dir)) {
      if (names.some((name) => existsSync(join(dir, name)))) return true;
      if (dirname(dir) === dir) return false;
    }
  } catch {
    // the working directory has been deleted
    return false;
  }
}
