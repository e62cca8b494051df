import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

/** The spec of a replicated service; `publish` is [published port, target port]. */
export function replicated(name: string, replicas: number, publish?: [number, number]): ServiceSpec {
  return ServiceSpec.fromPartial({
    name,
    task: { container: { image: "creel/whoami:latest" }, restart: { delay: 50, delaySet: true } },
    mode: { $case: "replicated", value: { replicas } },
    endpoint: {
      ports: publish ? [{ protocol: "tcp", publishedPort: publish[0], targetPort: publish[1] }] : [],
    },
  });
}
