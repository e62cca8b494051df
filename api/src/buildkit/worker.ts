import type { WorkerRecord } from "@creel/shared/gen/moby/buildkit/v1/definition.ts";
import type { ApiContext } from "../context.ts";
import { goArchitecture } from "../map/architecture.ts";

const LABEL = "org.mobyproject.buildkit.worker.";

/** Describes this node as BuildKit's only worker. */
export async function describeWorker({ engine, facts, hostname }: ApiContext): Promise<WorkerRecord> {
  const [{ architecture }, gateway] = await Promise.all([
    engine.engine.info({}),
    engine.networks.inspect({ id: "bridge" }).then(
      (bridge) => bridge.gateway,
      // a node may have no default bridge
      () => "",
    ),
  ]);
  return {
    id: facts.id,
    labels: {
      [`${LABEL}hostname`]: hostname(),
      // the address of `host-gateway` in --add-host
      ...(gateway !== "" && { [`${LABEL}moby.host-gateway-ip`]: gateway }),
    },
    platforms: [
      { os: "linux", architecture: goArchitecture(architecture), variant: variantOf(architecture) },
    ],
    version: buildkitVersion({ facts }),
  };
}

/** The version that `docker buildx ls` shows. */
export function buildkitVersion({ facts }: Pick<ApiContext, "facts">) {
  return { package: "creel", version: `v${facts.version}`, revision: facts.commit };
}

function variantOf(machine: string): string {
  return machine === "armv7l" ? "v7" : "";
}
