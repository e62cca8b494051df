import { isCreelError, messageOf } from "@creel/shared";
import { Status } from "@creel/shared/gen/moby/buildkit/v1/definition.ts";
import { Metadata, type ServiceError, status } from "@grpc/grpc-js";

/** Limits the message's length, since it is sent in a header. */
const MAX_MESSAGE = 16 << 10;
/** Details that are larger in total are left out, as clients limit the size of headers. */
const MAX_DETAILS = 1 << 20;
/** For a larger Dockerfile, only the lines around an error are sent. */
const MAX_SOURCE = 128 << 10;
/** As many lines as the client shows before and after the marked ones. */
const SHOWN_AROUND = 5;

const TYPE = "github.com/moby/buildkit/errdefs.";

/** An error with the gRPC status that a client of BuildKit gets. */
export class StatusError extends Error {
  readonly status: Status;

  constructor(code: number, message: string, details: Status["details"] = []) {
    super(message);
    this.name = "StatusError";
    this.status = { code, message, details };
  }
}

/** The error for an unknown frontend subrequest. Clients check its type. */
export function unsupportedRequest(name: string): StatusError {
  const detail = { typeUrl: `${TYPE}Subrequest+json`, value: json({ name }) };
  return new StatusError(status.UNIMPLEMENTED, `unsupported request ${name}`, [detail]);
}

/** The error for a frontend capability that a client requires, but that is not supported. */
export function unsupportedCapability(name: string): StatusError {
  const detail = { typeUrl: `${TYPE}FrontendCap+json`, value: json({ name }) };
  return new StatusError(status.UNIMPLEMENTED, `unsupported frontend capability ${name}`, [detail]);
}

/** The Dockerfile lines to which an error refers. */
export interface FailedSource {
  name: string;
  text: string;
  lines: { start: number; end: number }[];
}

/**
 * Converts a build error to a gRPC status. Most errors have the code UNKNOWN: clients print the name of any
 * other code before the message.
 */
export function toStatus(error: unknown): Status {
  if (error instanceof StatusError) return error.status;
  const { name } = error as Error;
  if (name === "AbortError") return { code: status.CANCELLED, message: "context canceled", details: [] };
  const hint = isCreelError(error) && error.hint !== "" ? ` (${error.hint})` : "";
  const source = sourceOf(error);
  return {
    code: status.UNKNOWN,
    message: `${messageOf(error)}${hint}`,
    details: source ? [toDetail(source)] : [],
  };
}

/** Converts an error for grpc-js. The details are sent in the header that gRPC reserves for them. */
export function toServiceError(error: unknown): Partial<ServiceError> {
  const { code, message, details } = toStatus(error);
  const text = message.toWellFormed();
  const short = text.length > MAX_MESSAGE ? `${text.slice(0, MAX_MESSAGE)}...`.toWellFormed() : text;
  const metadata = new Metadata();
  const size = details.reduce((total, { value }) => total + value.length, 0);
  if (details.length > 0 && size <= MAX_DETAILS) {
    const encoded = Status.encode({ code, message: short, details }).finish();
    metadata.set("grpc-status-details-bin", Buffer.from(encoded));
  }
  return { code, details: short, message: short, metadata };
}

/** The Dockerfile's lines that an error of the builder names. */
export function sourceOf(error: unknown): FailedSource | undefined {
  const { dockerfile, lines } = error as { dockerfile?: FailedSource; lines?: FailedSource["lines"] };
  if (typeof dockerfile?.text !== "string" || !Array.isArray(lines) || lines.length === 0) return undefined;
  return { name: dockerfile.name, text: dockerfile.text, lines };
}

function toDetail({ name, text, lines }: FailedSource): Status["details"][number] {
  const data = Buffer.from(text.length > MAX_SOURCE ? around(text, lines) : text).toString("base64");
  const ranges = lines.map(({ start, end }) => ({ start: { line: start }, end: { line: end } }));
  const value = json({ info: { filename: name, data, language: "Dockerfile" }, ranges });
  return { typeUrl: `${TYPE}Source+json`, value };
}

/** Blanks the lines that the client does not show, which preserves the line numbers of the rest. */
function around(text: string, lines: FailedSource["lines"]): string {
  return text
    .split("\n")
    .map((line, i) =>
      lines.some(({ start, end }) => i + 1 >= start - SHOWN_AROUND && i + 1 <= end + SHOWN_AROUND)
        ? line
        : "",
    )
    .join("\n");
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
