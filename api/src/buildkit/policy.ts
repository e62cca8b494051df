import type { BuildSource } from "@creel/builder";
import { CreelError, type PromiseClient } from "@creel/shared";
import type { BuildsServer } from "@creel/shared/gen/engine/v1/build.ts";
import { Platform } from "@creel/shared/gen/moby/buildkit/v1/definition.ts";
import { PolicyDecision, PolicySource } from "@creel/shared/gen/moby/buildkit/v1/policy.ts";
import { OTHER_BUILDER } from "./other-builder.ts";

const ALLOW = 0;
const DENY = 1;

/**
 * Checks a source against the policy that the client serves on its session. Anything but an allow fails the
 * build.
 */
export async function checkPolicy(
  builds: PromiseClient<BuildsServer>,
  session: string,
  { identifier, attributes = {}, platform }: BuildSource,
  signal: AbortSignal,
): Promise<void> {
  const request = {
    session,
    platform: platform && Buffer.from(Platform.encode(platform).finish()),
    source: Buffer.from(PolicySource.encode({ source: { identifier, attributes } }).finish()),
  };
  const reply = await builds.checkPolicy(request, { signal });
  const decision = reply.decision && PolicyDecision.decode(reply.decision);
  if (decision?.action === ALLOW) return;
  if (decision?.action === DENY) {
    const reasons = decision.denyMessages.map(({ message }) => `: ${message}`).join("");
    throw new CreelError("build_failed", {
      message: `source "${identifier}" not allowed by policy${reasons}`,
    });
  }
  throw new CreelError("unsupported", {
    message: `the policy ${decision ? "replaces" : "needs more than the name of"} the source "${identifier}", which is not supported: ${OTHER_BUILDER}`,
  });
}
