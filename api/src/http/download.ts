import { Readable } from "node:stream";
import { invalid } from "@creel/shared";
import type { Progress } from "@creel/shared/gen/engine/v1/engine.ts";
import type { ApiContext } from "../context.ts";
import { connectStreamSocket } from "./proxy.ts";

/**
 * The bytes that the engine writes to its socket. The stream ends only after the engine has reported success.
 */
async function* bytesOf(progress: AsyncIterable<Progress>): AsyncGenerator<Buffer> {
  for await (const { kind } of progress)
    if (kind?.$case === "socket") yield* await connectStreamSocket(kind.value);
}

/**
 * Downloads `address` as a stream; without a scheme, `http://` is assumed. The engine makes the connection,
 * so that it uses the same proxies and CA certificates as its other connections.
 */
export async function download(context: ApiContext, address: string, signal: AbortSignal): Promise<Readable> {
  const url = URL.parse(/^[a-z]+:\/\//i.test(address) ? address : `http://${address}`);
  if (url === null || !["http:", "https:"].includes(url.protocol))
    throw invalid(`cannot download ${address}: it is not an http or https URL`);
  const bytes = bytesOf(
    context.engine.images.download({ url: url.href, registry: context.registry() }, { signal }),
  );
  // a failed request throws here, before the response begins
  const first = await bytes.next();
  const body = Readable.from(bytes, { objectMode: false });
  if (!first.done) body.unshift(first.value);
  // the reader still gets the error; without a reader, it must not crash the process
  return body.on("error", () => {});
}
