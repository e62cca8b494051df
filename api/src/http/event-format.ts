import type { FastifyRequest } from "fastify";
import { hasVersion } from "./version.ts";

const JSON_SEQUENCE = "application/json-seq";
const NDJSON = "application/x-ndjson";
const JSON_LINES = "application/jsonl";

/** How a stream of events is sent. */
export interface EventFormat {
  contentType: string;
  encode(event: unknown): string;
}

/** The format that the request's `Accept` header prefers, or else the default of its version. */
export function eventFormatOf(request: Pick<FastifyRequest, "raw">): EventFormat {
  if (!hasVersion(request, "1.52"))
    return { contentType: "application/json", encode: (event) => `${JSON.stringify(event)}\r\n` };
  const offered = [...(hasVersion(request, "1.53") ? [JSON_LINES] : []), NDJSON, JSON_SEQUENCE];
  const accepted = acceptedTypes(request.raw.headers.accept ?? "");
  const contentType = accepted.find((type) => offered.includes(type)) ?? offered[0]!;
  // RFC 7464 starts each record with a separator
  const start = contentType === JSON_SEQUENCE ? "\x1e" : "";
  return { contentType, encode: (event) => `${start}${JSON.stringify(event)}\n` };
}

/** The media types of the header, the most preferred first. */
function acceptedTypes(header: string): string[] {
  const items = header.split(",").map((item) => {
    const [type = "", ...parameters] = item.split(";").map((part) => part.trim().toLowerCase());
    return { type, weight: Number(parameters.find((each) => each.startsWith("q="))?.slice(2) ?? 1) };
  });
  return items
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => b.weight - a.weight)
    .map(({ type }) => type);
}
