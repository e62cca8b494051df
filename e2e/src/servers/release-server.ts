import { once } from "node:events";
import { createReadStream, existsSync, readFileSync } from "node:fs";
import { createServer, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";

function sendHalf(response: ServerResponse, content: Buffer): void {
  response.writeHead(200, { "content-length": content.length });
  response.write(content.subarray(0, content.length >> 1), () => response.destroy());
}

/** Serves a release folder on loopback. Like a release page, it redirects each download. */
export class ReleaseServer {
  /** The names of the requested files. */
  readonly asked: string[] = [];
  /** Content to serve instead of a file; null for a 404. */
  readonly replaced = new Map<string, string | Buffer | null>();
  /** The files whose connection is closed halfway through the download. */
  readonly cut = new Set<string>();
  readonly #server: Server;

  private constructor(dir: string) {
    this.#server = createServer(({ url = "" }, response) => {
      const name = basename(url);
      if (!url.startsWith("/files/"))
        return void response.writeHead(302, { location: `/files/${name}` }).end();
      this.asked.push(name);
      const replacement = this.replaced.get(name);
      if (replacement) response.end(replacement);
      else if (replacement === null || !existsSync(join(dir, name))) response.writeHead(404).end();
      else if (this.cut.has(name)) sendHalf(response, readFileSync(join(dir, name)));
      else createReadStream(join(dir, name)).pipe(response);
    });
  }

  static async start(dir: string): Promise<ReleaseServer> {
    const server = new ReleaseServer(dir);
    await once(server.#server.listen(0, "127.0.0.1"), "listening");
    return server;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/releases/creel`;
  }

  /** Forgets requests, replacements and cuts. */
  reset(): void {
    this.asked.length = 0;
    this.replaced.clear();
    this.cut.clear();
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}
