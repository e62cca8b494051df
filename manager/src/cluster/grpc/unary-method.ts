import { isCreelError, toGrpc, unary } from "@creel/shared";
import { LEADER_KEY } from "@creel/shared/tls";
import type { handleUnaryCall, ServerUnaryCall } from "@grpc/grpc-js";

/** The gRPC status for `error`; for `not_leader`, it carries the leader's address. */
export function errorStatus(error: unknown, leaderAddr: string) {
  const status = toGrpc(error);
  if (isCreelError(error, "not_leader")) status.metadata.set(LEADER_KEY, leaderAddr);
  return status;
}

/** A unary gRPC method from an async function. A `not_leader` error redirects the caller. */
export function unaryMethod<Q, R>(
  replica: { leaderAddr(): string },
  handler: (request: Q, call: ServerUnaryCall<Q, R>) => Promise<R>,
): handleUnaryCall<Q, R> {
  return unary(handler, (error) => errorStatus(error, replica.leaderAddr()));
}
