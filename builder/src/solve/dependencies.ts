import type { Clock, Logger, PromiseClient } from "@creel/shared";
import type { BuildsServer } from "@creel/shared/gen/engine/v1/build.ts";
import type { ImagesServer, RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";

/** What the builder needs from the daemon. */
export interface BuilderDependencies {
  engine: { builds: PromiseClient<BuildsServer>; images: PromiseClient<ImagesServer> };
  clock: Clock;
  logger: Logger;
  /** The current registry settings. */
  registry(): RegistryOptions;
}
