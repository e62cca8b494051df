// The end-of-output frame, which tells a client that a process's output is complete: see END_MARK_HEADER.
import { Transform } from "node:stream";
import type { ApiContext } from "../context.ts";
import { frame } from "./stdcopy.ts";

/** An empty frame of stream 0. */
export const END_MARK = frame(0, Buffer.alloc(0));

/**
 * Forwards the engine's frames and appends the end mark, unless the stream ended because the engine exited.
 */
export function withEndMark({ engine }: ApiContext["engine"]): Transform {
  const instance = (): Promise<string | undefined> =>
    engine.info({}).then(
      ({ instanceId }) => instanceId,
      // the client reports the missing mark
      () => undefined,
    );
  const first = instance();
  return new Transform({
    transform: (data: Buffer, _encoding, done) => done(null, data),
    flush: (done) =>
      void Promise.all([first, instance()]).then(([before, now]) =>
        done(null, now !== undefined && now === before ? END_MARK : undefined),
      ),
  });
}
