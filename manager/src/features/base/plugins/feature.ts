import { invalid } from "@creel/shared";
import { CLUSTER_PLUGINS } from "@creel/shared/kinds/plugins";
import { writable } from "../../../control/writes.ts";
import type { ManagerFeature } from "../../../feature.ts";

/** The list of the plugins that every node installs. */
export const plugins = {
  writes: [
    writable(CLUSTER_PLUGINS, ({ id, reference, digest }) => {
      if (!reference || !digest)
        throw invalid(`plugin ${id} needs a reference, and the digest whose privileges were granted`);
    }),
  ],
} satisfies ManagerFeature;
