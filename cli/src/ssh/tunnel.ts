// Multiplexes daemon connections as HTTP/2 streams over one SSH session, because sshd limits sessions and pending connections
// to about ten, and each costs a login. The remote end is `creel system dial-stdio`.
import type { ClientHttp2Stream, ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import { Duplex, type Readable, type Writable } from "node:stream";
import { DaemonError } from "../error.ts";
import { SshProcess } from "./process.ts";
import { NODE_SOCKET, type SshTarget, targetName } from "./target.ts";

/** Both ends send this first. No request of Docker's clients starts with its first byte. */
export const GREETING = "\0creel tunnel 1\n";
/** The flow control window per stream: enough for 600 Mbit/s at 50 ms. */
const WINDOW = 4 << 20;
const SESSION = { settings: { initialWindowSize: WINDOW }, maxSessionMemory: 1024 };

const http2 = (): typeof import("node:http2") => process.getBuiltinModule("node:http2");

/** Combines two pipes into a duplex stream. EOF is not forwarded: the owner closes the session, since it knows the cause. */
function duplexOf(input: Readable, output: Writable): Duplex {
  const both = new Duplex({
    read: () => void input.resume(),
    write: (chunk, _, done) => void output.write(chunk, () => done()),
  });
  input.on("data", (chunk: Buffer) => both.push(chunk) || input.pause());
  return both;
}

/** Wraps a stream to write only buffers, one at a time: in Node 20, HTTP/2 streams corrupt batched string writes. */
function asSocket(stream: ClientHttp2Stream): Socket {
  const socket = new Duplex({
    read: () => void stream.resume(),
    write: (chunk, _, done) => void stream.write(chunk, () => done()),
    final: (done) => void stream.end(() => done()),
    destroy(error, done) {
      stream.destroy();
      done(error);
    },
  });
  stream.on("data", (chunk: Buffer) => socket.push(chunk) || stream.pause());
  stream.on("end", () => socket.push(null));
  stream.on("error", (error) => socket.destroy(error));
  // Avoid an unhandled error event; an active reader still gets the error.
  return socket.on("error", () => {}) as Socket;
}

function explainSocket(target: SshTarget, code: string): DaemonError {
  const name = targetName(target);
  return new DaemonError(
    0,
    code === "EACCES"
      ? `connected to ${name} over SSH, but this user cannot access creeld's socket: run sudo usermod -aG creel ${target.user ?? "$USER"} there, and log in again; close a shared connection with ssh -O exit`
      : `connected to ${name} over SSH, but creeld is not running: start it with systemctl start creeld`,
  );
}

/** Opens connections to a machine's daemon over SSH. */
export interface Tunnel {
  connect(): Promise<Socket>;
  close(): void;
}

/** Starts ssh, and an HTTP/2 session over it. */
export async function openTunnel(target: SshTarget): Promise<Tunnel> {
  const ssh = new SshProcess(target, `creel -H unix://${target.socketPath ?? NODE_SOCKET} system dial-stdio`);
  ssh.input.write(GREETING);
  // Loads the module while ssh logs in.
  http2();
  await ssh.waitForGreeting(GREETING);
  const session = http2().connect("http://creeld", {
    ...SESSION,
    createConnection: () => duplexOf(ssh.output, ssh.input),
  });
  session.on("connect", () => session.setLocalWindowSize(4 * WINDOW));
  session.on("error", () => ssh.close());
  const streams = new Set<ClientHttp2Stream>();
  let lost: Error | undefined;
  void ssh.ended.then((error) => {
    lost = error;
    for (const stream of streams) stream.destroy(error);
    session.destroy();
  });
  ssh.hold(false);
  const connect = async (): Promise<Socket> => {
    if (lost) throw lost;
    const stream = session.request({ ":method": "CONNECT", ":authority": "creeld" });
    streams.add(stream);
    ssh.hold(true);
    const release = (): void => {
      streams.delete(stream);
      ssh.hold(streams.size > 0);
    };
    stream.on("close", release);
    stream.on("response", ({ refused }) => refused && stream.destroy(explainSocket(target, String(refused))));
    return asSocket(stream);
  };
  return { connect, close: () => ssh.close() };
}

/** Serves the other end of a tunnel until `input` ends. */
export function serveTunnel(
  input: Readable,
  output: Writable,
  connect: () => Promise<Socket>,
): Promise<void> {
  output.write(GREETING);
  const session = http2().performServerHandshake(duplexOf(input, output), SESSION);
  session.on("connect", () => session.setLocalWindowSize(4 * WINDOW));
  session.on("stream", (stream: ServerHttp2Stream) => {
    stream.on("error", () => {});
    connect().then(
      (socket) => relay(stream, socket),
      (error: Error) => {
        const refused = (error.cause as NodeJS.ErrnoException | undefined)?.code ?? "unknown";
        if (!stream.destroyed) stream.respond({ ":status": 502, refused }, { endStream: true });
      },
    );
  });
  return new Promise((resolve) => {
    input.on("end", () => session.destroy());
    session.on("error", () => {}).on("close", resolve);
  });
}

function relay(stream: ServerHttp2Stream, socket: Socket): void {
  if (stream.destroyed || stream.closed) return void socket.destroy();
  stream.respond({ ":status": 200 });
  stream.pipe(socket).pipe(stream);
  stream.on("close", () => socket.destroy());
  // Deliver the daemon's response even if it closed without reading the whole request.
  socket.on("error", () => {}).on("close", () => stream.resume().end());
}
