import { execFileSync } from "node:child_process";
import { request } from "node:https";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";
import { type Cli, cliWithConfig, creel } from "./cli.ts";

/** The port on which managers serve users. */
export const USERS_PORT = 2378;

/** A response of the API. */
export interface Answer {
  status: number;
  text: string;
}

/** A user of a lab's cluster, with their clients. */
export interface TestUser {
  file: string;
  docker: Cli;
  creel: Cli;
  tls: Pick<ConnectionOptions, "ca" | "cert" | "key">;
  /** A request to the first manager, with a body of JSON. */
  call(method: string, path: string, body?: unknown): Promise<Answer>;
}

/** Adds a user, and uses the docker client to import their context file as `name` into the folder `config`. */
export async function addUser(
  lab: Lab,
  config: string,
  name: string,
  ...options: string[]
): Promise<TestUser> {
  const file = join(config, `${name}.context`);
  await creel(lab).ok("user", "add", name, "--output", file, ...options);
  await cliWithConfig("docker", config).run(["context", "rm", name]);
  await cliWithConfig("docker", config).ok("context", "import", name, file);
  const [ca, cert, key] = ["ca", "cert", "key"].map((part) =>
    execFileSync("tar", ["-xOf", file, `tls/docker/${part}.pem`]),
  );
  const tls = { ca, cert, key };
  const { address } = lab.node("node1");
  const call: TestUser["call"] = (method, path, body) => callOverTls(address, tls, method, path, body);
  await until(
    "the users' port",
    () =>
      call("GET", "/_ping").then(
        () => true,
        () => false,
      ),
    60_000,
  );
  return {
    file,
    docker: cliWithConfig("docker", config, name),
    creel: cliWithConfig("creel", config, name),
    tls,
    call,
  };
}

/** A request to a manager's port for users. */
export function callOverTls(
  host: string,
  tls: TestUser["tls"],
  method: string,
  path: string,
  body?: unknown,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request({ host, port: USERS_PORT, ...tls, method, path, agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (part) => (text += part));
      response.on("end", () => resolve({ status: response.statusCode!, text })).on("error", reject);
    });
    sent.on("error", reject);
    if (body !== undefined) sent.setHeader("content-type", "application/json");
    sent.end(body === undefined ? undefined : JSON.stringify(body));
  });
}
