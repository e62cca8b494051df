// A setting that Creel drops is isolation if the container gets more access without it than its compose file declares.

import { invalid } from "../errors/error.ts";
import type { DroppedSetting, StackService } from "../gen/creel/cluster/v1/stacks.ts";

interface Restriction {
  /** The values that restrict. One that could not be read is passed as empty, and may have been meant to. */
  values: RegExp;
  /** What to do instead of removing the setting. */
  instead?: string;
  /** Release 0.7.0 drops it without a warning, so its records do not tell whether a service has it. */
  isUnrecorded?: boolean;
}

const ANY = /^/;
const OFF = /^(0|f|false)$/i;
const APPLY = "Make the setting take effect";
const SEPARATE = "Use separate networks, internal: true or an address in ports instead of the option";
const BRIDGE = "com.docker.network.bridge.";

/**
 * The compose keys and bridge options that restrict a container, of those that can be dropped. The others grant access, such as
 * `devices` or a shared `pid` or `ipc`, or have nothing to do with it, such as `storage_opt`.
 */
const RESTRICTIONS = new Map<string, Restriction>([
  ["network_mode", { values: ANY, instead: "Correct network_mode, deploy the service that it names first" }],
  // The nvidia runtime adds GPUs to an ordinary container.
  ["runtime", { values: /^(?!nvidia$)/, instead: APPLY }],
  ["cgroup_parent", { values: ANY, instead: APPLY }],
  ["security_opt", { values: /^label[=:](?!(disable|nested|type:(spc|unconfined)_t)$)/, isUnrecorded: true }],
  [
    "userns_mode",
    { values: /^(?!host$)/, instead: "Set userns-remap on the nodes in its place", isUnrecorded: true },
  ],
  ["bind.recursive", { values: ANY, instead: APPLY, isUnrecorded: true }],
  [`${BRIDGE}enable_icc`, { values: OFF, instead: SEPARATE }],
  [`${BRIDGE}enable_ip_masquerade`, { values: OFF, instead: SEPARATE }],
  [`${BRIDGE}host_binding_ipv4`, { values: /^(?!0\.0\.0\.0$)./, instead: SEPARATE }],
  [`${BRIDGE}gateway_mode_ipv4`, { values: /^isolated$/i, instead: SEPARATE }],
  [`${BRIDGE}gateway_mode_ipv6`, { values: /^isolated$/i, instead: SEPARATE }],
]);

/** The key of a network's option is `NETWORK OPTION`. */
const restrictionOf = (key: string): Restriction | undefined => RESTRICTIONS.get(key.split(" ").at(-1) ?? "");

/** Whether dropping this value of a key gives the container more access. */
export function isolates(key: string, value = ""): boolean {
  return restrictionOf(key)?.values.test(value) ?? false;
}

type Report = Pick<StackService, "ignored" | "droppedIsolation">;

/** The warnings of release 0.7.0, whose clients and records have nothing else. */
const WARNINGS = [
  /(?<!\S)services\.\S+\.(?<key>network_mode) is ignored/,
  /(?:^|\.)(?<key>runtime|cgroup_parent)(?: (?<value>\S+))? is ignored/,
  /^network (?<network>\S+): the option (?<key>[^\s=]+)=(?<value>\S+) has no effect/,
];

/** The isolation that a deployment has dropped from a service. */
export function droppedBy({ droppedIsolation, ignored }: Report): DroppedSetting[] {
  if (droppedIsolation) return droppedIsolation.settings;
  return ignored.flatMap((warning) =>
    WARNINGS.flatMap((pattern) => {
      const { network, key = "", value } = pattern.exec(warning)?.groups ?? {};
      return isolates(key, value) ? { key: network ? `${network} ${key}` : key, warning } : [];
    }),
  );
}

export interface ChangedService {
  service: string;
  wanted: DroppedSetting[];
  /** The records of the versions that may be running. Empty for a new service. */
  running: Report[];
}

/** Throws if a service would newly run without an isolating setting. */
export function refuseDroppedIsolation(services: ChangedService[]): void {
  const mayHave = (report: Report, key: string): boolean =>
    droppedBy(report).some((each) => each.key === key) ||
    (!report.droppedIsolation && restrictionOf(key)?.isUnrecorded === true);
  const found = services.flatMap(({ service, wanted, running }) =>
    wanted
      .filter(({ key }) => !running.some((report) => mayHave(report, key)))
      .map(({ key, warning }) => ({ line: `  service ${service}: ${warning}`, ...restrictionOf(key) })),
  );
  if (found.length === 0) return;
  throw invalid(
    [
      "nothing was deployed, because services would run without their isolation:",
      ...found.map(({ line }) => line),
      ...new Set(
        found.map(
          ({ instead }) => `${instead ? `${instead}, or remove` : "Remove"} it to run without this isolation`,
        ),
      ),
    ].join("\n"),
  );
}
