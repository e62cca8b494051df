// Opens a dispatcher session with a node's certificate and a given protocol version, and prints why it is rejected.
// It is a separate program, because managers accept a node's sessions only from that node's address.
// Arguments: the manager's host:port, the manager's identity file, the node's identity file, the version.
import { readFileSync } from "node:fs";
import { Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";

const [manager, trusted, own, protocol] = process.argv.slice(2);
const identity = (path: string): { root: string; certificate: string; keys: { tls: string } } =>
  JSON.parse(readFileSync(path, "utf8"));
const { certificate, keys } = identity(own!);
const pem = (text: string) => Buffer.from(text);
const ssl = credentials.createSsl(pem(identity(trusted!).root), pem(keys.tls), pem(certificate), {
  checkServerIdentity: () => undefined,
});
const client = new Client(manager!, ssl, { "grpc.ssl_target_name_override": "node.creel" });
const same = (bytes: Buffer) => bytes;
const path = "/creel.cluster.v1.Dispatcher/Session";
const deadline = Date.now() + 10_000;
const stream = client.makeBidiStreamRequest(path, same, same, new Metadata(), { deadline });
stream.on("data", () => {
  console.log("the session was welcomed");
  process.exit(1);
});
stream.on("error", ({ details }: ServiceError) => {
  console.log(details);
  client.close();
});
// AgentMessage { hello: { protocol } }
stream.write(Buffer.from([0x0a, 0x02, 0x08, Number(protocol)]));
