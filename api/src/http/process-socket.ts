import { Socket } from "node:net";

type Done = (error?: Error | null) => void;

/**
 * A Unix socket to the input and output of a process. If that exits before it has read all input, writes fail, and its output ends
 * with a reset. A plain socket would then drop the output that is not read yet.
 */
export class ProcessSocket extends Socket {
  constructor() {
    super({ allowHalfOpen: true });
  }

  override _write(chunk: Buffer, encoding: BufferEncoding, done: Done): void {
    super._write(chunk, encoding, (error) => done(isClosedByPeer(error) ? null : error));
  }

  override _writev(chunks: { chunk: Buffer }[], done: Done): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), "buffer" as BufferEncoding, done);
  }

  override destroy(error?: Error): this {
    if (this.connecting || !isClosedByPeer(error)) return super.destroy(error);
    this.push(null);
    return this;
  }
}

function isClosedByPeer(error: NodeJS.ErrnoException | null | undefined): boolean {
  return error?.code === "EPIPE" || error?.code === "ECONNRESET";
}
