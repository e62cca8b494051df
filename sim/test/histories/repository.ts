import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Workstation } from "../../../cli/src/context.ts";
import { splitPair } from "./history.ts";

export const STACK = "shop";
/** The only volume that compose files declare as external. */
export const EXTERNAL_VOLUME = "imported";

/** The keys of a service in a compose file, such as `deploy.replicas`, with their values. */
export type ComposeService = Record<string, string>;

/** What a user has in the project's folder. */
export interface Checkout {
  /** The number of the commit. */
  commit: number;
  services: Record<string, ComposeService>;
  /** The variables in `.env`, which git ignores. */
  env: Record<string, string>;
  origin: string;
}

/** The project's git repository, with one branch, and each user's checkout of it. */
export class Repository {
  readonly #commits: Checkout["services"][] = [{}];
  /** By user. Without `commit`, the user follows the branch. */
  readonly #users = new Map<string, Partial<Checkout>>();
  readonly #root = mkdtempSync(join(tmpdir(), "creel-history-"));

  /** Carries out a user's step; false if it is not about the repository. */
  perform(user: string, [verb, ...args]: string[]): boolean {
    const own = this.#users.getOrInsert(user, {});
    const [first = "", ...pairs] = args;
    if (verb === "edit") {
      const last = this.#commits.at(-1);
      const keys = Object.entries({ ...last?.[first], ...Object.fromEntries(pairs.map(splitPair)) });
      this.#commits.push({ ...last, [first]: Object.fromEntries(keys.filter(([, value]) => value !== "")) });
      delete own.commit;
    } else if (verb === "rename") {
      const renamed = (name: string): string => (name === first ? (pairs[0] ?? name) : name);
      const services = Object.entries(this.#commits.at(-1) ?? {}).map(
        ([name, keys]): [string, ComposeService] => [
          renamed(name),
          keys.depends_on ? { ...keys, depends_on: renamed(keys.depends_on) } : keys,
        ],
      );
      this.#commits.push(Object.fromEntries(services.sort(([a], [b]) => (a < b ? -1 : 1))));
      delete own.commit;
    } else if (verb === "checkout") {
      const behind = Number(first.split("~")[1] ?? 0);
      if (behind > 0) own.commit = Math.max(0, this.#commits.length - 1 - behind);
      else delete own.commit;
    } else if (verb === "dotenv") own.env = Object.fromEntries(args.map(splitPair));
    else if (verb === "origin") own.origin = first;
    else return false;
    return true;
  }

  checkoutOf(user: string): Checkout {
    const { commit = this.#commits.length - 1, env = {}, origin = "team/shop" } = this.#users.get(user) ?? {};
    return { commit, services: this.#commits[commit] ?? {}, env, origin };
  }

  /** The folder with all checkouts of a user or node. */
  homeOf(user: string): string {
    return join(this.#root, user);
  }

  /** Writes the user's checkout to a folder. A command that still runs keeps its own. */
  workstationOf(user: string): Workstation {
    const { commit, services, env, origin } = this.checkoutOf(user);
    const folder = join(this.homeOf(user), String(commit), STACK);
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify(composeFile(services)));
    writeFileSync(join(folder, "code.txt"), `commit ${commit}`);
    const lines = Object.entries(env).map(([name, value]) => `${name}=${value}\n`);
    writeFileSync(join(folder, ".env"), lines.join(""));
    return {
      env: {},
      folder,
      commitOf: async () => ({ ID: String(commit).padStart(40, "0"), Subject: "A change", Dirty: false }),
      repositoryOf: () => `git.example/${origin}`,
      treeOf: (path) => (path === folder ? String(commit).padStart(40, "f") : undefined),
    };
  }

  [Symbol.dispose](): void {
    rmSync(this.#root, { recursive: true });
  }
}

function composeFile(services: Checkout["services"]): object {
  const volumes = Object.values(services).flatMap((keys) => /^\w+/.exec(keys.volumes ?? "") ?? []);
  return {
    services: Object.fromEntries(Object.entries(services).map(([name, keys]) => [name, nested(keys)])),
    volumes: Object.fromEntries(
      volumes.map((name) => [name, name === EXTERNAL_VOLUME ? { external: true } : {}]),
    ),
  };
}

function nested(keys: ComposeService): object {
  const service: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(keys)) {
    // the name of a label may have dots
    const path = key.split(/(?<!labels\..*)\./);
    const last = path.pop() ?? "";
    let parent = service;
    for (const name of path) {
      parent[name] ??= {};
      parent = parent[name] as Record<string, unknown>;
    }
    parent[last] = composeValue(last, value);
  }
  return service;
}

function composeValue(key: string, text: string): unknown {
  if (key === "preferences") return [{ spread: text }];
  if (key === "ports" && text.endsWith("/host")) {
    const [published, target] = text.split(/[:/]/).map(Number);
    return [{ published, target, mode: "host" }];
  }
  if (["ports", "expose", "volumes", "constraints", "depends_on"].includes(key)) return [text];
  return /^\d+$/.test(text) ? Number(text) : text;
}
