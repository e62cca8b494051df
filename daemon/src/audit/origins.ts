import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { type Caller, clientSocket, type EngineBackend, type Identify, type Origin } from "@creel/api";

const ENGINE_TIMEOUT_MS = 2_000;
/** The value of /proc/PID/loginuid for a process outside any login session. */
const NO_LOGIN = 4_294_967_295;
/** sudo strips sshd's environment variables from its children, so ancestors are searched too. */
const MAX_ANCESTORS = 4;

/** Identifies the callers on creeld's own addresses, who are all admins: by their certificate, or by their account. */
export function identifyAdmins(engine: EngineBackend): Identify {
  const callers = new WeakMap<Socket, Caller>();
  const callerOn = (socket: Socket): Caller => {
    const from = socket.remoteAddress;
    const verified = socket instanceof TLSSocket && socket.authorized ? socket : undefined;
    const name = `${verified?.getPeerCertificate().subject.CN ?? ""}`;
    let origin: Promise<Origin> | undefined;
    // looked up only for connections that change something
    const find = async () =>
      from === undefined ? localOrigin(engine, socket) : { user: name || "unknown", via: "tcp", from };
    return {
      name,
      role: "admin",
      stacks: [],
      via: from === undefined ? "local" : "tcp",
      certificate: () => verified?.getPeerX509Certificate()?.toString(),
      origin: () => (origin ??= find()),
    };
  };
  return ({ socket }) => {
    return callers.getOrInsertComputed(socket, () => callerOn(socket));
  };
}

/** Identifies the peer of a UNIX socket by its kernel credentials. Root is attributed to the login account, if any. */
async function localOrigin({ engine }: EngineBackend, socket: Socket): Promise<Origin> {
  try {
    const { uid, pid } = await engine.peerOf(clientSocket(socket)!, { timeoutMs: ENGINE_TIMEOUT_MS });
    const [login, command] = await Promise.all([readProcFile(pid, "loginuid"), readProcFile(pid, "cmdline")]);
    const user = await accountName(uid === 0 && Number(login) !== NO_LOGIN ? Number(login) : uid);
    return command.includes("dial-stdio")
      ? { user, via: "ssh", from: await sshClient(pid) }
      : { user, via: "socket" };
  } catch {
    // the client has disconnected, or the engine is not responding
    return { user: "unknown", via: "socket" };
  }
}

async function sshClient(first: number): Promise<string | undefined> {
  for (let pid = first, i = 0; pid > 1 && i < MAX_ANCESTORS; i++) {
    const address = /(?:^|\0)SSH_CONNECTION=([\da-fA-F.:]{2,45}) /.exec(
      await readProcFile(pid, "environ"),
    )?.[1];
    if (address !== undefined) return address;
    pid = Number(/^PPid:\s(\d+)/m.exec(await readProcFile(pid, "status"))?.[1]);
  }
  return undefined;
}

/** Returns "" if the file cannot be read. */
function readProcFile(pid: number, file: string): Promise<string> {
  // the process may have exited
  return readFile(`/proc/${pid}/${file}`, "utf8").catch(() => "");
}

async function accountName(uid: number): Promise<string> {
  // without the file, the user is named by number
  const accounts = (await readFile("/etc/passwd", "utf8").catch(() => "")).split("\n");
  const fields = accounts.map((line) => line.split(":")).find(([, , id]) => id === `${uid}`);
  return fields?.[0] ?? `uid ${uid}`;
}
