import { Client, type ClientDuplexStream, credentials, status } from "@grpc/grpc-js";

const same = (bytes: Buffer): Buffer => bytes;

/** A gRPC client of app.ts, through the proxy at `address`. */
export class GrpcVisitor implements Disposable {
  readonly #client: Client;

  constructor(address: string, host: string, ca: string) {
    this.#client = new Client(`${address}:443`, credentials.createSsl(Buffer.from(ca)), {
      "grpc.ssl_target_name_override": host,
      "grpc.default_authority": host,
      "grpc.enable_http_proxy": 0,
      "grpc.enable_retries": 0,
    });
  }

  /** Asks the task to end a call with `code`, and resolves with the status that arrives. */
  call(code: status, place: "headers" | "trailers"): Promise<status> {
    const request = Buffer.from(place === "headers" ? `${code}` : `${code} late`);
    return new Promise((resolve) =>
      this.#client.makeUnaryRequest("/test.Echo/End", same, same, request, (error) =>
        resolve(error?.code ?? status.OK),
      ),
    );
  }

  /** Streams small messages to a busy task, and resolves with the number that it has counted. */
  count(messages: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const call = this.#client.makeClientStreamRequest("/test.Echo/Count", same, same, (error, counted) =>
        error ? reject(error) : resolve(Number(String(counted))),
      );
      for (let i = 0; i < messages; i++) call.write(Buffer.from("tick"));
      call.end();
    });
  }

  /** A call that the task with this host name never answers. Resolves with its status. */
  hangAt(hostname: string, timeoutMs: number): Promise<status> {
    const options = { deadline: Date.now() + timeoutMs };
    return new Promise((resolve) =>
      this.#client.makeUnaryRequest("/test.Echo/Hang", same, same, Buffer.from(hostname), options, (error) =>
        resolve(error?.code ?? status.OK),
      ),
    );
  }

  echo(): ClientDuplexStream<Buffer, Buffer> {
    return this.#client.makeBidiStreamRequest("/test.Echo/Echo", same, same);
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}
