import { CreelError, retryOutOfSequence } from "@creel/shared";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { write } from "@creel/shared/kind";
import type { PlannedCluster } from "../backend/backend.ts";
import type { ImageContext } from "../images/image-digest.ts";
import { checkChange } from "./changes.ts";
import { objectClaims, serviceClaims } from "./claims.ts";
import { type LimitedUser, Scope } from "./scope.ts";

/** Authorizes a user's change, records their stack as the owner of new objects, and applies it. */
export async function limitedControl(
  state: PlannedCluster,
  images: ImageContext,
  user: LimitedUser,
  request: ControlRequest,
): Promise<ControlReply> {
  const scope = await retryOutOfSequence(async () => {
    const scope = new Scope(user, await state.view({ linearizable: true }));
    await checkChange(scope, images, request);
    const before = serviceClaims(scope, scope.checked);
    if (before.length > 0) await state.control(write(before));
    return scope;
  });
  const reply = await state.control(request);
  const after = objectClaims(scope, request, reply.id);
  if (after.length > 0)
    await state.control(write(after)).catch((cause: unknown) => {
      // the object exists already, so this must not read as a refusal
      throw new CreelError("proposal_dropped", {}, { cause });
    });
  return reply;
}
