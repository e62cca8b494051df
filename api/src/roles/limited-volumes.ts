import type { FeatureApis } from "@creel/manager";
import { onlyMethods } from "../backend/override.ts";
import type { Scope } from "./scope.ts";
import { checkVolume, managesVolume } from "./volumes.ts";

/**
 * Read-only access to the cluster's volumes and backups. The cause of a failed dump contains a service's
 * output, which a deployer only sees for their own services.
 */
export function limitedVolumes(admin: FeatureApis["backups"], scope: Scope): FeatureApis["backups"] {
  const methods: Partial<FeatureApis["backups"]> =
    scope.user.role === "viewer"
      ? {
          volumes: (sizes) => admin.volumes(sizes),
          status: (survey) => admin.status(survey),
          operations: () => admin.operations(),
          operation: (id) => admin.operation(id),
          snapshots: () => admin.snapshots(),
        }
      : {
          volumes: async (sizes) =>
            (await admin.volumes(sizes)).filter(({ Name }) => managesVolume(scope, Name)),
          removeVolume: async (name, nodeId) => {
            checkVolume(scope, "remove the volume", name);
            await admin.removeVolume(name, nodeId);
          },
          status: async () => ({ ...(await admin.status()), Places: [], Problems: [] }),
          operations: async () =>
            (await admin.operations()).filter(({ Volumes }) =>
              Volumes.some((name) => managesVolume(scope, name)),
            ),
          snapshots: async () =>
            (await admin.snapshots()).filter(({ Volume }) => managesVolume(scope, Volume)),
        };
  return onlyMethods(methods, (call) => scope.refuse(`do this with volumes: ${call}`));
}
