import { CreelError } from "@creel/shared";
import type { DeployBody } from "@creel/shared/api/stacks";
import { envOf } from "@creel/shared/kinds/stack-env";
import { OLDEST_PEER } from "@creel/shared/version";
import type { ClusterView } from "../backend/backend.ts";

/** Rejects a deployment that lacks a field which every supported `creel` sends, where deploying without it would do harm. */
export function refuseOldClient(view: ClusterView, stack: string, { ValuesFrom, Record }: DeployBody): void {
  const refusal = (harm: string, field: string): CreelError =>
    new CreelError("client_too_old", { harm, field, oldest: OLDEST_PEER });
  if (!ValuesFrom && envOf(view, stack).length > 0)
    throw refusal("ignore the values of creel env", "ValuesFrom");
  if (Record?.Source.Environment && !Record.Source.Shared)
    throw refusal("not be kept apart from the other environments", "Record.Source.Shared");
}
