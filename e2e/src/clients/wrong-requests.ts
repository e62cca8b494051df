import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";

/** A request that is valid except for one value. */
export interface WrongRequest {
  /** `POST /containers/{id}/update` */
  route: string;
  /** The field or parameter, and what is wrong with it. */
  what: string;
  /** Numbers are the likeliest to be missed, so they are always sent. */
  isNumber: boolean;
  query: string;
  body(): string;
}

/** Creel's own routes and fields, in the format of Docker's. */
const OWN = `
POST /creel/plan
  Requests[].Method:string Requests[].Path:string Requests[].Query.*:string Requests[].Body:object

POST /creel/rebalance
  Max:integer DryRun:boolean

POST /creel/images/push
  Name:string NodeLabels.*:string

POST /creel/secrets/{id}/rotate
  Data:string

POST /creel/configs/{id}/rotate
  Data:string

POST /creel/restore
  ?listenAddr:string ?advertiseAddr:string ?dataPathAddr:string

GET /creel/why
  ?service:string ?task:string ?node:string ?endpoint:string

GET /debug/profile
  ?seconds:integer

POST /swarm/update
  ?tokenTTL:integer ServiceConfig.AllowHostAccess:boolean

POST /services/create
  TaskTemplate.ContainerSpec.ShmSize:integer TaskTemplate.ContainerSpec.PidMode:string EndpointSpec.Ports[].HostIP:string
`;

/** A closed port of the node itself. */
const NOWHERE = "127.0.0.1:1";
/** These fields name other hosts. They are not varied, so that no request leaves the node. */
const ADDRESSES = /^(?:\?(?:fromImage|fromSrc|remote|term)|serveraddress|RemoteAddrs\[\])$/;
const CONTAINER = { Image: `${NOWHERE}/x` };
const SERVICE = {
  Name: "probe",
  TaskTemplate: { ContainerSpec: CONTAINER },
  Mode: { Replicated: { Replicas: 0 } },
};

/** What a body or a part of it needs besides the wrong value. */
const NEEDED: Record<string, object> = {
  "POST /auth": { username: "x", serveraddress: NOWHERE },
  "POST /containers/create": { Image: "whoami" },
  "POST /containers/{id}/exec": { Cmd: ["/whoami", "--help"] },
  "POST /networks/create": { Name: "new" },
  "POST /networks/{id}/connect": { Container: "probe" },
  "POST /networks/{id}/disconnect": { Container: "probe" },
  "POST /services/create": { ...SERVICE, Name: "new" },
  "POST /services/{id}/update": SERVICE,
  "POST /secrets/create": { Name: "new", Data: "eA==" },
  "POST /configs/create": { Name: "new", Data: "eA==" },
  "POST /secrets/{id}/update": { Name: "probe" },
  "POST /configs/{id}/update": { Name: "probe" },
  "POST /nodes/{id}/update": { Role: "manager", Availability: "drain" },
  "POST /swarm/join": { RemoteAddrs: [NOWHERE] },
  "POST /creel/images/push": { Name: "missing" },
  "POST /creel/rebalance": { Max: 1 },
  "Requests[]": { Method: "POST", Path: "/networks/create" },
  TaskTemplate: { ContainerSpec: CONTAINER },
  ContainerSpec: CONTAINER,
  "Mounts[]": { Type: "volume", Source: "x", Target: "/x" },
  "Ulimits[]": { Name: "nofile" },
  "Ports[]": { TargetPort: 80 },
  "Devices[]": { PathOnHost: "/dev/null" },
  DiscreteResourceSpec: { Kind: "x", Value: 1 },
  NamedResourceSpec: { Kind: "x", Value: "x" },
  RestartPolicy: { Name: "on-failure" },
  Healthcheck: { Test: ["CMD", "x"] },
  HealthCheck: { Test: ["CMD", "x"] },
};
const TMPFS = { Type: "tmpfs", Target: "/x" };

/** The parameters without which a request has no effect, does not end, or leaves the node. */
const PARAMETERS: Record<string, Record<string, string>> = {
  "GET /containers/{id}/logs": { stdout: "1" },
  "GET /services/{id}/logs": { stdout: "1" },
  "GET /events": { until: "1" },
  "GET /images/search": { term: `${NOWHERE}/x` },
  "GET /images/get": { names: "missing" },
  "POST /images/create": { fromSrc: "-" },
  "POST /images/{name}/tag": { repo: "new" },
  "POST /commit": { container: "probe", repo: "new" },
  "POST /services/create": { resolveImage: "never" },
  "POST /services/{id}/update": { resolveImage: "never" },
};

const nested = (levels: number) => `${'{"a":['.repeat(levels / 2)}1${"]}".repeat(levels / 2)}`;
const NUMBERS = [
  "-1",
  "2147483648",
  "4294967296",
  "-2147483649",
  "9007199254740991",
  "9223372036854775807",
  "1e300",
];
const LONG = 12_000;
const TEXTS = {
  "a long word": `${"a".repeat(LONG)}.`,
  "a long number": `${"9".repeat(400)}h`,
  "a large number": "99999999999",
  "control characters": "\u0000\n%/../${[(*\ufffd",
  "a deep template": `{{${"(".repeat(LONG)}}}`,
  "deep JSON": nested(8_000),
};

/** The wrong values for a type, by their description. Those for bodies are JSON. */
function valuesFor(type: string, isQuery: boolean): [string, string][] {
  const numbers =
    type === "integer" || type === "number" ? NUMBERS.map((each): [string, string] => [each, each]) : [];
  const texts = Object.entries(TEXTS);
  // any string is a valid boolean
  if (isQuery) return type === "boolean" ? [] : [...numbers, ...texts];
  const quoted = texts.map(([name, text]): [string, string] => [name, JSON.stringify(text)]);
  return [
    ...numbers,
    ...(type === "string" ? quoted : [["a text", '"x"'] as [string, string]]),
    ["deep nesting", nested(20_000)],
    ["a list", "[[1.5]]"],
  ];
}

const PLACEHOLDER = "<wrong>";

function bodyWith([step, ...rest]: string[]): unknown {
  if (step === undefined) return PLACEHOLDER;
  const name = step.replaceAll("[]", "");
  const needed =
    rest[0] === "TmpfsOptions" ? TMPFS : step.startsWith("Blkio") ? { Path: "/dev/null" } : NEEDED[step];
  let inner = rest.length === 0 ? PLACEHOLDER : ({ ...needed, ...(bodyWith(rest) as object) } as unknown);
  for (let i = name.length; i < step.length; i += 2) inner = [inner];
  return { [name === "*" ? "80" : name]: inner };
}

/** Wrong values for each parameter and field of each route. Objects are named `probe`. */
export function wrongRequests(): WrongRequest[] {
  const docker = readFileSync(join(root, "api/test/specification/v1.51.txt"), "utf8").replace(/^#.*\n/gm, "");
  return `${docker.trim()}\n${OWN}`
    .trim()
    .split("\n\n")
    .flatMap((part) => {
      const [route = "", ...lines] = part.split("\n");
      return lines
        .join(" ")
        .trim()
        .split(/\s+/)
        .flatMap((input) => {
          const [place = "", type = ""] = input.split(":");
          if (ADDRESSES.test(place)) return [];
          const isQuery = place.startsWith("?");
          const needed = NEEDED[route];
          return valuesFor(type, isQuery).map(([name, value]) => ({
            route,
            what: `${place}: ${name}`,
            isNumber: NUMBERS.includes(name),
            query: `${new URLSearchParams({ ...PARAMETERS[route], ...(isQuery && { [place.slice(1)]: value }) })}`,
            body: () =>
              isQuery
                ? (JSON.stringify(needed) ?? "")
                : JSON.stringify({ ...needed, ...(bodyWith(place.split(".")) as object) }).replace(
                    `"${PLACEHOLDER}"`,
                    () => value,
                  ),
          }));
        });
    });
}
