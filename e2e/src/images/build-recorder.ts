import { createServer, type IncomingMessage, type Server } from "node:http";
import { join } from "node:path";
import { extract } from "tar-stream";

/** A recorded `POST /build`. */
export interface RecordedBuild {
  query: URLSearchParams;
  headers: IncomingMessage["headers"];
  /** The files of the context by name, with their content. */
  files: Map<string, string>;
}

/** A mock of the API that accepts and records builds, to test what a client sends. */
export class BuildRecorder {
  readonly socket: string;
  readonly #server: Server;
  #last: RecordedBuild | undefined;

  private constructor(socket: string, lines: object[]) {
    this.socket = socket;
    this.#server = createServer(async (request, response) => {
      const url = new URL(request.url!, "http://x");
      const headers = { "Content-Type": "application/json", "Api-Version": "1.51", Ostype: "linux" };
      if (url.pathname.endsWith("/build")) {
        const files = await readArchive(request);
        this.#last = { query: url.searchParams, headers: request.headers, files };
        response.writeHead(200, headers);
        for (const line of lines) response.write(`${JSON.stringify(line)}\r\n`);
        response.end();
      } else response.writeHead(200, headers).end(url.pathname === "/_ping" ? "OK" : "{}");
    });
  }

  /** `lines` are the response to each build. */
  static async listen(dir: string, lines: object[] = []): Promise<BuildRecorder> {
    const recorder = new BuildRecorder(join(dir, "build.sock"), lines);
    await new Promise<void>((resolve) => recorder.#server.listen(recorder.socket, resolve));
    return recorder;
  }

  /** The build since the last call. */
  take(): RecordedBuild {
    const last = this.#last;
    this.#last = undefined;
    if (last === undefined) throw new Error("no build was requested");
    return last;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

async function readArchive(request: IncomingMessage): Promise<RecordedBuild["files"]> {
  const files: RecordedBuild["files"] = new Map();
  for await (const entry of request.pipe(extract())) {
    const parts: Buffer[] = [];
    for await (const part of entry) parts.push(part as Buffer);
    files.set(entry.header.name, Buffer.concat(parts).toString());
  }
  return files;
}
