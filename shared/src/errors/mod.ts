export { CreelError, conflict, invalid, isCreelError, isOutOfSequence, messageOf, unless } from "./error.ts";
export { fromCode, fromGrpc, messageWithHint, toGrpc, unary } from "./grpc.ts";
export { ERRORS, type ErrorCode, type ErrorEntry } from "./registry.ts";
