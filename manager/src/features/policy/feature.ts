import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { ManagerFeature } from "../../feature.ts";
import { admit } from "./admission.ts";
import {
  ineffectiveInDeployment,
  ineffectiveInService,
  ineffectiveRisks,
  suspendedInDeployment,
} from "./ineffective.ts";

/** Refuses invalid labels, and reports the settings that cannot take effect. */
export const policy = {
  checkService(spec, existing, { view }) {
    admit(spec, existing);
    return ineffectiveInService(view, spec);
  },
  risks: ineffectiveRisks,
  serve: ({ replica }) => ({
    ineffectiveIn: (deploy: Deploy, isStrict: boolean): string[] => [
      ...ineffectiveInDeployment(replica.view(), deploy),
      ...(isStrict ? [] : suspendedInDeployment(replica.view(), deploy)),
    ],
  }),
} satisfies ManagerFeature;
