// Recognizes the ignored settings without which a service would be less isolated than its compose file says.

import { invalid } from "../errors/error.ts";

const REMOVE = "remove it to run without this isolation";

/**
 * A deployment records its ignored settings only as warnings, so each pattern must match those of all releases. Its group names
 * the setting. `pid` and `ipc` are absent, because a task that does not join another gets namespaces of its own.
 */
const ISOLATING: { pattern: RegExp; remedy: string }[] = [
  {
    pattern: /\bservices\.\S+\.(network_mode) is ignored/,
    remedy: `Correct network_mode, deploy the service that it names first, or ${REMOVE}`,
  },
  {
    // The nvidia runtime adds GPUs to an ordinary container.
    pattern: /(?:^|\.)(runtime|cgroup_parent)(?: (?!nvidia )\S+)? is ignored/,
    remedy: `Make the setting take effect, or ${REMOVE}`,
  },
  {
    pattern:
      /^(network \S+: the option com\.docker\.network\.bridge\.(?:enable_(?:icc|ip_masquerade)=(?:0|f|false)|host_binding_ipv4=(?!0\.0\.0\.0 )\S+|gateway_mode_ipv[46]=isolated)) has no effect/i,
    remedy: `Use separate networks, internal: true or an address in ports instead of the option, or ${REMOVE}`,
  },
];

/** A service's warnings about ignored settings: those of a deployment, and those that it runs with already. */
export interface IgnoredSettings {
  service: string;
  wanted: string[];
  running: string[];
}

/** Throws if a service would newly run without an isolating setting. */
export function refuseDroppedIsolation(services: IgnoredSettings[]): void {
  const found = services.flatMap(({ service, wanted, running }) =>
    ISOLATING.flatMap(({ pattern, remedy }) => {
      const settingOf = (text: string): string | undefined => pattern.exec(text)?.[1];
      return wanted
        .filter((text) => settingOf(text) && !running.some((old) => settingOf(old) === settingOf(text)))
        .map((text) => ({ line: `  service ${service}: ${text}`, remedy }));
    }),
  );
  if (found.length === 0) return;
  throw invalid(
    [
      "nothing was deployed, because services would run without their isolation:",
      ...found.map(({ line }) => line),
      ...new Set(found.map(({ remedy }) => remedy)),
    ].join("\n"),
  );
}
