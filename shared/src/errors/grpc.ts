import {
  type handleUnaryCall,
  Metadata,
  type ServerUnaryCall,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { CreelError, invalid, messageOf } from "./error.ts";
import { ERRORS, type ErrorCode } from "./registry.ts";

const CODE = "creel-code";
const PARAM = "creel-param-";
const MAX_TEXT = 2_500;
const IS_PRINTABLE = /^[ -~]*$/;

/** Converts an error for gRPC. Its metadata carry the code, from which {@link fromGrpc} restores the error. */
export function toGrpc(
  error: unknown,
  params: Record<string, string> = {},
): Pick<ServiceError, "code" | "details" | "message" | "metadata"> {
  const { code, grpc, message } =
    error instanceof CreelError ? error : new CreelError("internal", { message: messageOf(error) });
  const metadata = new Metadata();
  metadata.set(CODE, code);
  for (const [name, value] of Object.entries(params))
    if (IS_PRINTABLE.test(value)) metadata.set(PARAM + name, value);
  // the text is sent in a header, whose size is limited; grpc-js sends no status at all if it cannot encode half a character
  const text = (message.length > MAX_TEXT ? `${message.slice(0, MAX_TEXT)}...` : message).toWellFormed();
  return { code: grpc, details: text, message: text, metadata };
}

/** Wraps an async function as a unary gRPC handler. */
export function unary<Q, A>(
  work: (request: Q, call: ServerUnaryCall<Q, A>) => Promise<A>,
  toStatus: (error: unknown) => Partial<ServiceError> = toGrpc,
): handleUnaryCall<Q, A> {
  return (call, callback) => {
    work(call.request, call).then(
      (response) => callback(null, response),
      (error: unknown) => callback(toStatus(error)),
    );
  };
}

/** Converts a gRPC error to one of Creel's; `target` names the server in errors of the transport. */
export function fromGrpc(error: unknown, target: string): CreelError {
  if (error instanceof CreelError) return error;
  const grpc = error as Partial<ServiceError>;
  const code = grpc.metadata?.get(CODE)[0]?.toString();
  // tonic escapes these two characters, but grpc-js does not unescape them
  const text = (grpc.details || messageOf(error)).replaceAll("%3F", "?").replaceAll("%23", "#");
  if (code !== undefined && code in ERRORS) return CreelError.withText(code as ErrorCode, text, error);
  // numbers from clients are checked against the size of their field when they are encoded
  const [, number] = /Request message serialization failure: invalid u?int\d\d: (\S+)/.exec(text) ?? [];
  if (number !== undefined) return invalid(`the number ${number} is out of range`, error);
  if (grpc.code === status.DEADLINE_EXCEEDED)
    return CreelError.withText("timeout", `${target}: ${text}`, error);
  if (grpc.code === status.UNIMPLEMENTED)
    return new CreelError("peer_outdated", { addr: target, message: text }, { cause: error });
  if (grpc.code === status.UNAVAILABLE) {
    const [, cause = text] = /Last error: (?:Error: )?(.*?)\.? Resolution note:/s.exec(text) ?? [];
    const reason = /certificate (is not yet valid|has expired)/.test(cause)
      ? "clocks_differ"
      : "remote_unreachable";
    return new CreelError(reason, { addr: target, message: cause }, { cause: error });
  }
  return new CreelError("internal", { message: `${target}: ${text}` }, { cause: error });
}

/** An error whose code and text were sent as fields of a reply. */
export function fromCode(code: string, text: string): CreelError {
  return CreelError.withText(code in ERRORS ? (code as ErrorCode) : "internal", text);
}

/** The message with the hint on what to do, if there is one. */
export function messageWithHint(error: unknown): string {
  const hint = error instanceof CreelError ? error.hint : "";
  return hint === "" ? messageOf(error) : `${messageOf(error)} (${hint})`;
}
