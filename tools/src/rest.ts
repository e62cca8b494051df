import { Agent, request } from "node:http";

const agent = new Agent({ keepAlive: true, timeout: 5_000 });
const MAX_IDLE_MS = 2_000;
let lastRequestAt = 0;

/**
 * Closes idle connections after a pause: synchronous work can keep this process from noticing that the daemon has
 * closed them.
 */
function closeStaleConnections(): void {
  if (performance.now() - lastRequestAt > MAX_IDLE_MS)
    for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
  lastRequestAt = performance.now();
}

/** An error response of the daemon. */
export class RestError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** A small client of the REST API on a UNIX socket: JSON in, JSON out. Rejects with {@link RestError} from status 400 on. */
export class Rest {
  readonly socket: string;
  constructor(socket: string) {
    this.socket = socket;
  }

  get<T>(path: string): Promise<T> {
    return this.call<T>("GET", path);
  }
  post<T>(path: string, body?: unknown): Promise<T> {
    return this.call<T>("POST", path, body);
  }
  delete<T>(path: string): Promise<T> {
    return this.call<T>("DELETE", path);
  }

  /** `body`: an object is sent as JSON, bytes as a tar archive. `timeout`: limit for the response in ms. */
  call<T>(method: string, path: string, body?: unknown, timeout = 60_000): Promise<T> {
    return new Promise((resolve, reject) => {
      const bytes = body instanceof Uint8Array;
      const payload = body === undefined ? undefined : bytes ? body : Buffer.from(JSON.stringify(body));
      const headers: Record<string, string | number> = {};
      if (payload !== undefined) {
        headers["content-type"] = bytes ? "application/x-tar" : "application/json";
        headers["content-length"] = payload.length;
      }
      closeStaleConnections();
      const req = request({ agent, socketPath: this.socket, method, path, headers, timeout }, (res) => {
        const chunks: Buffer[] = [];
        res.on("data", (chunk: Buffer) => chunks.push(chunk));
        res.on("error", reject);
        res.on("end", () => {
          const text = Buffer.concat(chunks).toString();
          if (res.statusCode! >= 400) return reject(new RestError(res.statusCode!, messageIn(text)));
          const json = res.headers["content-type"]?.startsWith("application/json") && text !== "";
          try {
            resolve((json ? JSON.parse(lastLine(text)) : text) as T);
          } catch {
            resolve(text as T);
          }
        });
      });
      req.on("timeout", () =>
        req.destroy(new Error(`${method} ${path}: no answer within ${timeout / 1000} s`)),
      );
      req.on("error", reject);
      req.end(payload);
    });
  }
}

function lastLine(text: string): string {
  const trimmed = text.trim();
  return trimmed.startsWith("{") && trimmed.includes("}\n{")
    ? trimmed.slice(trimmed.lastIndexOf("\n") + 1)
    : trimmed;
}

function messageIn(text: string): string {
  try {
    return (JSON.parse(text) as { message: string }).message;
  } catch {
    return text;
  }
}
