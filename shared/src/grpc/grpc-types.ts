// The types of a gRPC service whose messages have narrower types than ts-proto gives them. The modules in gen/ use these.
import type * as grpc from "@grpc/grpc-js";

interface Codec<Request, Response> {
  readonly requestSerialize: (value: Request) => Buffer;
  readonly requestDeserialize: (value: Buffer) => Request;
  readonly responseSerialize: (value: Response) => Buffer;
  readonly responseDeserialize: (value: Buffer) => Response;
}

/** A service definition with the given `[request, response]` types for its methods. */
export type WithMessages<Service, Messages extends Record<keyof Service, [unknown, unknown]>> = {
  [M in keyof Service]: Omit<Service[M], keyof Codec<unknown, unknown>> &
    Codec<Messages[M][0], Messages[M][1]>;
};

type KindOf<Method> = Method extends { requestStream: true }
  ? Method extends { responseStream: true }
    ? "duplex"
    : "clientStream"
  : Method extends { responseStream: true }
    ? "serverStream"
    : "unary";

interface Handlers<Request, Response> {
  unary: grpc.handleUnaryCall<Request, Response>;
  clientStream: grpc.handleClientStreamingCall<Request, Response>;
  serverStream: grpc.handleServerStreamingCall<Request, Response>;
  duplex: grpc.handleBidiStreamingCall<Request, Response>;
}

/** The handlers that implement a service. */
export type ServerOf<Service> = grpc.UntypedServiceImplementation & {
  -readonly [M in keyof Service]: Service[M] extends Codec<infer Request, infer Response>
    ? Handlers<Request, Response>[KindOf<Service[M]>]
    : never;
};

type Options = [] | [grpc.Metadata] | [grpc.CallOptions] | [grpc.Metadata, grpc.CallOptions];
type Callback<Response> = (error: grpc.ServiceError | null, response: Response) => void;

interface Calls<Request, Response> {
  unary(...args: [Request, ...Options, Callback<Response>]): grpc.ClientUnaryCall;
  clientStream(...args: [...Options, Callback<Response>]): grpc.ClientWritableStream<Request>;
  serverStream(...args: [Request, ...Options]): grpc.ClientReadableStream<Response>;
  duplex(...args: Options): grpc.ClientDuplexStream<Request, Response>;
}

/** A client of a service. */
export type ClientOf<Service> = grpc.Client & {
  [M in keyof Service]: Service[M] extends Codec<infer Request, infer Response>
    ? Calls<Request, Response>[KindOf<Service[M]>]
    : never;
};

/** The class of a service's clients. */
export interface ClientClass<Service, Client> {
  new (address: string, credentials: grpc.ChannelCredentials, options?: grpc.ClientOptions): Client;
  service: Service;
  serviceName: string;
}
