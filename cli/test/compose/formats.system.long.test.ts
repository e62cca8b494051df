import { posix } from "node:path";
import {
  compareWithReference,
  type Grammar,
  oneOf,
  sequence,
  some,
} from "../../../shared/test/support/formats.ts";
import type { Service } from "../../src/compose/model.ts";
import { bytes, nanoseconds } from "../../src/compose/read/values.ts";
import { parseDevice } from "../../src/options/security.ts";
import { load } from "./support.ts";

const list = (...items: Grammar[]): Grammar => sequence("[", some(2, sequence(oneOf(...items), ", ")), "]");
const quoted = (...parts: Grammar[]): Grammar => sequence('"', ...parts, '"');
const maybeQuoted = (value: Grammar): Grammar => oneOf(value, quoted(value));
const maybe = (...parts: Grammar[]): Grammar => oneOf("", sequence(...parts));

const size = maybeQuoted(sequence(oneOf("64", "1.5", "2048"), oneOf("", "b", "k", "M", "gb", " MiB")));
const duration = some(2, sequence(oneOf("1", "90", "0.5"), oneOf("us", "ms", "s", "m", "h", "d", "w")));
const count = maybeQuoted(oneOf("3", "65536", "+7", "0x10", "1_000", "010"));
const mode = maybeQuoted(oneOf("0440", "0o400", "0644", "256"));
const address = oneOf("192.0.2.1", "2001:db8::1", "[::1]", "host-gateway");
const pairs = oneOf(
  list(quoted(oneOf("a", "b.c"), oneOf("=", "=1", "=x=y", "= z"))),
  sequence("{", oneOf("a", "b.c"), ": ", oneOf("1", "1.5", "true", "yes", '""', "x y"), "}"),
);

const KEYS: Record<string, Grammar> = {
  mem_limit: size,
  shm_size: size,
  cpus: maybeQuoted(oneOf("1", "0.5", ".25", "2.", "1e0")),
  pids_limit: oneOf(count, "-1"),
  read_only: maybeQuoted(oneOf("true", "False", "yes", "OFF", "y")),
  stop_grace_period: duration,
  healthcheck: sequence(
    "{",
    maybe("test: ", oneOf("a || b", "[CMD, a, b c]", "[NONE]"), ", "),
    maybe("interval: ", duration, ", "),
    maybe("retries: ", count),
    "}",
  ),
  build: oneOf(".", "../b", "/c", "https://a.test/r.git#v1:d", sequence("{context: d, args: ", pairs, "}")),
  dns: oneOf("192.0.2.1", list("192.0.2.1", "192.0.2.2")),
  extra_hosts: oneOf(
    list(quoted(oneOf("a", "b"), oneOf(":", "="), address, maybe(",192.0.2.2"))),
    sequence("{a: ", oneOf(quoted(address), list(quoted(address))), "}"),
  ),
  expose: list("80", '"80"', "53/udp", "90-92"),
  tmpfs: oneOf("/t", list("/t", "/u:size=1m", "/u:size=2m", '"/v:mode=1777,uid=1"')),
  labels: pairs,
  sysctls: pairs,
  logging: sequence(
    "{",
    maybe("driver: ", oneOf("local", "syslog"), ", "),
    maybe("options: ", oneOf("{a: 1}", "{b: c}")),
    "}",
  ),
  ulimits: sequence(
    "{",
    oneOf("nofile", "nproc"),
    ": ",
    oneOf(count, "-1", sequence("{soft: 1, hard: ", count, "}")),
    "}",
  ),
  depends_on: oneOf(
    "[b]",
    sequence("{b: {condition: service_", oneOf("started", "healthy"), maybe(", required: false"), "}}"),
  ),
  networks: oneOf(
    list("front", "default"),
    "{front: }",
    sequence("{front: {aliases: ", list("p", "q"), "}}"),
  ),
  devices: list(
    quoted(oneOf("/dev/a", "/dev/b"), maybe(oneOf(":/dev/a", ":/dev/c"), maybe(oneOf(":r", ":rwm")))),
    "vendor.test/gpu=0",
    "{source: /dev/b, target: /dev/c, permissions: rw}",
  ),
  secrets: list(
    "s",
    sequence(
      "{source: ",
      oneOf("s", "t"),
      maybe(", target: ", oneOf("u", "/run/secrets/s")),
      ", mode: ",
      mode,
      "}",
    ),
  ),
  ports: list(
    quoted(oneOf("", "127.0.0.1:", "[::1]:"), "81:80"),
    sequence(
      "{target: ",
      maybeQuoted("80"),
      maybe(", published: ", oneOf("82", '"83"', '""')),
      maybe(", protocol: udp"),
      "}",
    ),
  ),
  volumes: list(
    "/anonymous",
    quoted("data:", oneOf("/a", "/a b"), ":", oneOf("nocopy", "nocopy,z")),
    quoted(oneOf(".", "./b", "../c", ".env", "/d"), ":/b", maybe(":", oneOf("rw", "ro,rw", "cached"))),
    quoted("/e:/e/:ro,", oneOf("rshared", "slave")),
    sequence(
      "{type: tmpfs, target: /t, tmpfs: {size: ",
      size,
      ", mode: ",
      oneOf("01777", "0o700", "1023"),
      "}}",
    ),
  ),
};

const DECLARATIONS = `  b: {image: x}
volumes: {data: {}}
networks: {front: {}}
secrets: {s: {external: true}, t: {external: true}}
`;

/** The same lines as composeValues of the reference program. */
function valuesOf(service: Service): string[] {
  const lines = new Set<string>();
  const add = (...values: unknown[]) => lines.add(values.join(" ").trim());
  const { healthcheck = {}, build, dns, extra_hosts, expose, tmpfs, labels, sysctls, logging } = service;
  const { mem_limit = "0", shm_size = "0", cpus = 0, pids_limit = 0, read_only = false } = service;
  const grace = nanoseconds(service.stop_grace_period ?? "0");
  add("limits", bytes(mem_limit), bytes(shm_size), Number(cpus), pids_limit, read_only, grace);
  add(
    "health",
    healthcheck.test?.join("|"),
    nanoseconds(healthcheck.interval ?? "0"),
    healthcheck.retries ?? 0,
  );
  add("build", build?.context);
  for (const [key, items = []] of Object.entries({ dns, host: extra_hosts, expose, tmpfs }))
    for (const item of items) add(key, item);
  const mappings = { label: labels, sysctl: sysctls, arg: build?.args, log: logging?.options };
  for (const [key, mapping = {}] of Object.entries(mappings))
    for (const [name, value] of Object.entries(mapping)) add(key, name, value);
  for (const [name, { soft, hard }] of Object.entries(service.ulimits ?? {})) add("ulimit", name, soft, hard);
  for (const [name, { condition, required }] of Object.entries(service.depends_on ?? {}))
    add("depends", name, condition ?? "service_started", required ?? true);
  for (const [name, { aliases }] of Object.entries(service.networks ?? { default: {} }))
    add("network", name, [...new Set(aliases)]);
  for (const device of (service.devices ?? []).map(parseDevice))
    add("device", device.PathOnHost, device.PathInContainer, device.CgroupPermissions);
  for (const { source, target = source, mode = 0 } of service.secrets ?? [])
    add("secret", source, posix.basename(target), mode);
  for (const port of service.ports ?? [])
    add("port", port.host_ip, port.published, port.target, port.protocol);
  for (const { type, source, target, read_only = false, volume, bind, tmpfs } of service.volumes ?? []) {
    const options = [
      read_only,
      volume?.nocopy ?? false,
      bind?.propagation,
      tmpfs?.size ?? 0,
      tmpfs?.mode ?? 0,
    ];
    add("mount", type, source, posix.resolve(target), ...options);
  }
  return [...lines].sort();
}

/** The intended differences that docs/contributors/formats.md lists. */
const INTENDED = [
  /(?:size|limit): 1\.5[,\n]/,
  /mode: "256"/,
  /ro,rw/,
  /81:80.*81:80/,
  /mode: .*---.*secrets: .*[[ ]s, (?!mode|target)/,
  /condition.*---.*\[b\]/,
  /---.*\["(a|b\.c)=[^"]*", "\1=/,
  /[[ ](?<entry>\{[^}]*\}|"[^"]*"|\S+), .*---.*, \k<entry>, \]/,
];
const skipped = new RegExp(INTENDED.map(({ source }) => source).join("|"), "s");

describe("values in compose files, compared with compose-go:", () => {
  const files = Object.entries(KEYS).map(([key, value]) =>
    sequence(`services:\n  a:\n    image: x\n    ${key}: `, value, "\n"),
  );
  const parse = (text: string): string[] => {
    const [first = "", second] = text.split("---\n");
    return valuesOf(load({ "a.yaml": first, ...(second && { "b.yaml": second }) }).model.services.a ?? {});
  };

  it("in one file", () => {
    compareWithReference("compose-values", sequence(oneOf(...files), DECLARATIONS), parse, skipped);
  });

  it("overridden by a second file", () => {
    const merged = files.map((file) => sequence(file, DECLARATIONS, "---\n", file));
    compareWithReference("compose-values", oneOf(...merged), parse, skipped);
  });
});
