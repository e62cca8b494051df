import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { ManagerFeature } from "../../../feature.ts";
import { admit, admitIgnoredSettings, admitLabelNames, admitObjectLabels } from "./admission.ts";
import {
  ineffectiveInDeployment,
  ineffectiveInService,
  ineffectiveRisks,
  suspendedInDeployment,
} from "./ineffective.ts";

/** Refuses invalid labels and dropped isolation, and reports the settings that cannot take effect. */
export const policy = {
  checkService(spec, existing, { view }) {
    admit(spec, existing);
    admitLabelNames(view, spec, existing);
    return ineffectiveInService(view, spec);
  },
  fitDeployment(content, request, view) {
    // A rollback has no content of its own, and restores what has run before.
    if (!request.content) return content;
    admitObjectLabels(view, request, request.content);
    admitIgnoredSettings(view, request, request.content);
    return content;
  },
  risks: ineffectiveRisks,
  serve: ({ replica }) => ({
    ineffectiveIn: (deploy: Deploy, isStrict: boolean): string[] => [
      ...ineffectiveInDeployment(replica.view(), deploy),
      ...(isStrict ? [] : suspendedInDeployment(replica.view(), deploy)),
    ],
  }),
} satisfies ManagerFeature;
