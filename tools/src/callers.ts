import { once } from "node:events";
import { Agent, get, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";

const TIMEOUT_MS = 100_000;

/** An HTTP load generator for a route. */
export class Callers {
  /** The requests that did not return status 200. */
  readonly failures: string[] = [];
  readonly #addresses: string[];
  readonly #url: URL;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #calling = new Map<number, Promise<void>>();
  readonly #sent = new Set<Promise<void>>();
  #count = 0;
  #timer: NodeJS.Timeout | undefined;

  /** The callers are spread over the nodes at these addresses. */
  constructor(addresses: string[], url: string) {
    this.#addresses = addresses;
    this.#url = new URL(url);
  }

  /** Keeps `count` requests in flight, one per caller. */
  setCount(count: number): void {
    this.#count = count;
    for (let i = 0; i < count; i++) if (!this.#calling.has(i)) this.#calling.set(i, this.#call(i));
  }

  /** Sends `perSecond` requests each second, regardless of response times. */
  setRate(perSecond: number): void {
    clearInterval(this.#timer);
    const since = performance.now();
    let count = 0;
    this.#timer = setInterval(() => {
      while (count < ((performance.now() - since) * perSecond) / 1000) {
        const address = this.#addresses[count++ % this.#addresses.length] ?? "";
        const sent = this.#failureAt(address).then((failure) => {
          if (failure !== undefined) this.failures.push(failure);
          this.#sent.delete(sent);
        });
        this.#sent.add(sent);
      }
    }, 1000 / perSecond);
  }

  /** Whether one request through each node succeeds. */
  async areServed(): Promise<boolean> {
    const failures = await Promise.all(this.#addresses.map((address) => this.#failureAt(address)));
    return failures.every((failure) => failure === undefined);
  }

  async stop(): Promise<void> {
    this.#count = 0;
    clearInterval(this.#timer);
    await Promise.all([...this.#calling.values(), ...this.#sent]);
    this.#agent.destroy();
  }

  /** A caller stops after a failure, so that it does not retry a closed port in a tight loop. */
  async #call(caller: number): Promise<void> {
    const address = this.#addresses[caller % this.#addresses.length] ?? "";
    let failure: string | undefined;
    while (caller < this.#count && failure === undefined) failure = await this.#failureAt(address);
    if (failure !== undefined) this.failures.push(failure);
    this.#calling.delete(caller);
  }

  async #failureAt(address: string): Promise<string | undefined> {
    const { host, pathname, search } = this.#url;
    const options = { host: address, path: pathname + search, headers: { host }, agent: this.#agent };
    // later errors surface when the response body is read
    const request = get({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) }).on("error", () => {});
    try {
      const [response] = (await once(request, "response")) as [IncomingMessage];
      const body = await text(response);
      return response.statusCode === 200 ? undefined : `${response.statusCode} ${body}`;
    } catch (error) {
      return String(error);
    }
  }
}
