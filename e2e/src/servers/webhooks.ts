import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";

/** A request that a webhook has accepted. */
export interface Delivery {
  path: string;
  method: string;
  headers: IncomingHttpHeaders;
  body: string;
}

/** Webhook receivers on this machine's address in a lab's network, one per path. */
export class Webhooks {
  readonly #server: Server;
  readonly #accepted: Delivery[] = [];
  /** By path: the status to return instead of 200, or "hang" for no response. */
  readonly faults = new Map<string, number | "hang">();

  private constructor() {
    this.#server = createServer(async (request, response) => {
      const { url: path = "", method = "", headers } = request;
      const body = await text(request).catch(() => "");
      const fault = this.faults.get(path);
      if (fault === undefined) this.#accepted.push({ path, method, headers, body });
      if (fault !== "hang") response.writeHead(fault ?? 200, { location: "/elsewhere" }).end();
    });
  }

  static async start(lab: Lab): Promise<Webhooks> {
    const webhooks = new Webhooks();
    await once(webhooks.#server.listen(0, lab.node("node1").address.replace(/\d+$/, "1")), "listening");
    return webhooks;
  }

  url(path: string): string {
    const { address, port } = this.#server.address() as AddressInfo;
    return `http://${address}:${port}${path}`;
  }

  accepted(path: string, pattern = /(?:)/): Delivery[] {
    return this.#accepted.filter((each) => each.path === path && pattern.test(each.body));
  }

  /** Waits for a request whose body matches. */
  receives(path: string, pattern: RegExp): Promise<Delivery> {
    const find = async () => {
      const [found] = this.accepted(path, pattern);
      if (!found)
        throw new Error(`it has got ${JSON.stringify(this.accepted(path).map(({ body }) => body))}`);
      return found;
    };
    return until(`${path} gets ${pattern}`, find, 150_000);
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }
}
