import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import type { ImageContext } from "../images/image-digest.ts";
import { checkDeployment, checkStack, limitRemoval } from "./deployments.ts";
import { checkOwnsRoutes } from "./http-routes.ts";
import { checkFileChange, checkNetwork, checkNewFile, checkService, checkUpdate } from "./objects.ts";
import { checkNotAmongPreviews, checkPrefix, checkServiceAmongPreviews } from "./previews.ts";
import type { Scope } from "./scope.ts";
import { checkEnvChange } from "./stack-env.ts";

/**
 * Rejects a cluster change that the deployer may not make. Any kind of change that is not listed here is
 * denied.
 */
export async function checkChange(
  scope: Scope,
  images: ImageContext,
  { kind }: ControlRequest,
): Promise<void> {
  const { view } = scope;
  switch (kind?.$case) {
    case "deploy":
      checkStack(scope, kind.value.stack);
      if (kind.value.preview) checkPrefix(scope, kind.value.preview);
      else checkNotAmongPreviews(scope, kind.value.stack);
      return await checkDeployment(scope, images, kind.value);
    case "openPreview":
      checkPrefix(scope, kind.value);
      return checkStack(scope, kind.value.stack);
    case "removePreview":
      return checkStack(scope, kind.value);
    case "storeStackValue":
      return checkStack(scope, kind.value.id.split("/")[0]);
    case "changeStackEnv":
      return checkEnvChange(scope, kind.value.stack);
    case "cancelDeployments":
    case "promoteCanary":
      return checkStack(scope, kind.value.stack);
    case "removeStack":
      return limitRemoval(scope, kind.value);
    case "cancelProcedure": {
      const procedure = view.of(PROCEDURES).get(kind.value);
      if (procedure?.kind !== "removal") throw scope.refuse(`cancel the operation ${kind.value}`);
      return checkStack(scope, procedure.subject);
    }
    case "forgetStack":
      return checkStack(scope, kind.value);
    case "createService":
      scope.checkNew("service", kind.value.spec!);
      checkServiceAmongPreviews(scope, kind.value.spec);
      return await checkService(scope, images, kind.value.spec!, undefined);
    case "updateService":
      await checkUpdate(scope, images, kind.value);
      return checkServiceAmongPreviews(scope, kind.value.spec, view.service(kind.value.id)?.spec);
    case "restartService":
      return scope.checkOwns("restart the service", view.service(kind.value)?.spec);
    case "restartReplica":
      return scope.checkOwns("restart the service", view.service(kind.value.id)?.spec);
    case "changeRunState":
      return scope.checkOwns(`${kind.value.action} the service`, view.service(kind.value.id)?.spec);
    case "wakeService":
      return scope.checkOwns("wake the service", view.service(kind.value)?.spec);
    case "removeService":
      return scope.checkOwns("remove the service", view.service(kind.value)?.spec);
    case "runJob":
      return scope.checkOwns("run the job", view.service(kind.value)?.spec);
    case "pauseJob":
      return scope.checkOwns("pause the job", view.service(kind.value.id)?.spec);
    case "setMaintenance":
      return checkOwnsRoutes(scope, kind.value.routes);
    case "createNetwork":
      return checkNetwork(scope, kind.value.spec!);
    case "removeNetwork":
      return scope.checkOwns("remove the network", view.network(kind.value)?.spec);
    case "createSecret":
      return checkNewFile(scope, "secret", kind.value.spec!);
    case "createConfig":
      return checkNewFile(scope, "config", kind.value.spec!);
    case "updateSecret":
      return checkFileChange(scope, "secret", kind.value.id, kind.value.spec);
    case "updateConfig":
      return checkFileChange(scope, "config", kind.value.id, kind.value.spec);
    case "rotateSecret":
      return checkFileChange(scope, "secret", kind.value.id);
    case "rotateConfig":
      return checkFileChange(scope, "config", kind.value.id);
    case "removeSecret":
      return checkFileChange(scope, "secret", kind.value);
    case "removeConfig":
      return checkFileChange(scope, "config", kind.value);
    default:
      throw scope.refuse(`make this change (${kind?.$case})`);
  }
}
