import { Duplex, type Readable } from "node:stream";

/** A bidirectional gRPC call whose messages contain bytes, as client or server. */
export interface ByteCall extends Pick<Readable, "on" | "once" | "pause" | "resume"> {
  write(message: { data: Buffer; taskId: string; volume: string }): boolean;
  end(): unknown;
  cancel?(): void;
}

/** Wraps a call as a duplex byte stream. Closing the stream ends the call. */
export function byteStream(call: ByteCall): Duplex {
  const connection = new Duplex({
    allowHalfOpen: true,
    read: () => void call.resume(),
    write: (data: Buffer, _encoding, done) => {
      if (call.write({ data, taskId: "", volume: "" })) done();
      else call.once("drain", done);
    },
    final: (done) => {
      call.end();
      done();
    },
    destroy: (error, done) => {
      if (call.cancel) call.cancel();
      else call.end();
      done(error);
    },
  });
  call.on("data", ({ data }: { data: Buffer }) => {
    if (!connection.push(data)) call.pause();
  });
  call.once("end", () => connection.push(null));
  call.once("error", (error) => connection.destroy(error));
  call.once("cancelled", () => connection.destroy());
  call.pause();
  return connection;
}
