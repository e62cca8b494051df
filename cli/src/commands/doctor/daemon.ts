import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import { checkResult, type Finding } from "./check-result.ts";

/** What the daemon reports about itself. */
export interface DaemonFacts {
  version: string;
  engineVersion: string | undefined;
  hostname: string;
  dataRoot: string;
  driver: string;
  isActive: boolean;
  swarmError: string;
  date: number | undefined;
  warnings: string[];
}

export async function fetchDaemonFacts({ client }: Context): Promise<DaemonFacts | Error> {
  try {
    const ping = await client.open("GET /_ping");
    ping.resume();
    const [info, version] = await Promise.all([client.call("GET /info"), client.call("GET /version")]);
    return {
      version: info.ServerVersion,
      engineVersion: version.Components?.find(({ Name }) => Name === "creel-engine")?.Version,
      hostname: info.Name,
      dataRoot: info.DockerRootDir,
      driver: info.Driver,
      isActive: info.Swarm.LocalNodeState === "active",
      swarmError: info.Swarm.Error ?? "",
      date: Date.parse(ping.headers.date ?? "") || undefined,
      warnings: info.Warnings ?? [],
    };
  } catch (error) {
    return error as Error;
  }
}

/**
 * Checks that the daemon responds and that all components have the same version. An unreachable daemon is a failure if
 * `isNode`, and only a warning on a machine where Creel is not set up yet.
 */
export function checkDaemon(facts: DaemonFacts | Error, clientVersion: string, isNode: boolean): Finding[] {
  const versions: Finding[] = [
    {
      area: "versions",
      name: "creel",
      status: "ok",
      found: `${clientVersion} on Node ${process.versions.node}`,
      means: "",
    },
  ];
  if (facts instanceof Error) {
    return [
      ...versions,
      {
        area: "daemon",
        name: "creeld",
        status: isNode ? "missing" : "poor",
        found: facts.message,
        means:
          facts instanceof DaemonError && facts.status >= 400
            ? "creeld is running, but returned this error"
            : "start the daemon, or specify its address with -H",
      },
    ];
  }
  versions.push(
    checkResult(
      "versions",
      "creeld",
      facts.version === clientVersion,
      facts.version,
      "poor",
      `the client version is ${clientVersion}: use the same release for both`,
    ),
  );
  if (facts.engineVersion !== undefined)
    versions.push(
      checkResult(
        "versions",
        "creel-engine",
        facts.engineVersion === facts.version,
        facts.engineVersion,
        "poor",
        "creel-engine and creeld have different versions: restart creel-engine",
      ),
    );
  return [
    ...versions,
    {
      area: "daemon",
      name: "creeld",
      status: "ok",
      found: `responding, storage driver ${facts.driver}`,
      means: "",
    },
    checkResult(
      "daemon",
      "cluster",
      facts.swarmError === "",
      facts.isActive ? "active" : facts.swarmError || "not in a cluster",
      "poor",
      facts.swarmError,
    ),
    ...facts.warnings.map(
      (found): Finding => ({ area: "daemon", name: "warning", status: "poor", found, means: "" }),
    ),
  ];
}
