import type { IncomingHttpHeaders } from "node:http";
import type { Readable } from "node:stream";
import type { Check, Content } from "@creel/shared/gen/cluster/v1/probation.ts";

const MAX_BYTES = { page: 512 << 10, asset: 256 };
/** Time limit for reading a body, which may be an endless stream. */
const BODY_MS = 1_000;
const MAX_COOKIES = 20;
const MAX_FIELD = 4_096;

/** A response whose body has not been read. */
export interface Reply {
  status: number;
  headers: IncomingHttpHeaders;
  body?: Readable;
}

/** Extracts the redirect, cookies and assets that a browser would act on. `ms` is the time until the headers arrived. */
export async function contentOf(
  { headers, body }: Reply,
  loads: NonNullable<Check["loads"]>,
  ms: number,
): Promise<Content> {
  const isHtml = /^text\/html/i.test(headers["content-type"] ?? "");
  const html = body && isHtml ? await readPrefix(body, MAX_BYTES[loads]) : "";
  const cookies = (headers["set-cookie"] ?? []).slice(0, MAX_COOKIES).flatMap((each) => each.split(";", 1));
  // most nodes never need the tokenizer's tables
  const found =
    html && loads === "page" ? (await import("./page-assets.ts")).assetsIn(html) : { assets: [], base: "" };
  return {
    ms: Math.max(1, Math.round(ms)),
    // Node reads headers as Latin-1, and browsers read this one as UTF-8
    location: Buffer.from(headers.location?.slice(0, MAX_FIELD) ?? "", "latin1").toString(),
    cookies: cookies.filter((each) => each.length <= MAX_FIELD),
    isDocument: /^\s*<(!doctype|!--|html|head)/i.test(html),
    ...found,
  };
}

function readPrefix(body: Readable, bytes: number): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      body.off("data", collect).off("close", finish);
      resolve(Buffer.concat(chunks).toString());
    };
    const collect = (chunk: Buffer): void => {
      chunks.push(chunk);
      length += chunk.length;
      if (length >= bytes) finish();
    };
    const timer = setTimeout(finish, BODY_MS);
    body.on("data", collect).on("close", finish);
  });
}
