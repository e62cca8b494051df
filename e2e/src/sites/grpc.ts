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

  echo(): ClientDuplexStream<Buffer, Buffer> {
    return this.#client.makeBidiStreamRequest("/test.Echo/Echo", same, same);
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}
