import { CreelError, invalid } from "@creel/shared";
import { type PluginConfig, PluginConfigSchema, type Privilege } from "@creel/shared/api/plugins";
import { SchemaViolation } from "@creel/shared/api/schema";

/**
 * Reads a plugin's config.json, and rejects a plugin that cannot run here. A plugin of an unknown kind runs,
 * but is never called.
 */
export function readConfig(name: string, json: string): PluginConfig {
  const invalidPlugin = (why: string) => invalid(`plugin ${name}: ${why}`);
  const config = PluginConfigSchema.read(parse(json));
  if (config instanceof SchemaViolation)
    throw invalidPlugin(`in its config.json, ${config.place || "the content"} ${config.text}`);
  const { Socket, ProtocolScheme } = config.Interface ?? {};
  const kinds = kindsOf(config);
  if (kinds.some((kind) => kind.startsWith("csi")))
    throw new CreelError("unsupported", {
      message: `plugin ${name} is for CSI's cluster volumes, which are not supported: use a volume plugin`,
    });
  if (ProtocolScheme && ProtocolScheme !== "moby.plugins.http/v1")
    throw invalidPlugin(`its protocol ${ProtocolScheme} is not supported`);
  if ((Socket || kinds.length > 0) && !/^\w[\w.-]{0,63}$/.test(Socket ?? ""))
    throw invalidPlugin("its interface.socket must be a file name, such as plugin.sock");
  if (config.PropagatedMount && !config.PropagatedMount.startsWith("/"))
    throw invalidPlugin("its propagatedMount must be an absolute path");
  return config;
}

/** Like readConfig without validation, for lists: an unreadable configuration is treated as empty. */
export function storedConfig(json: string): PluginConfig {
  const config = PluginConfigSchema.read(parse(json));
  return config instanceof SchemaViolation ? {} : config;
}

function parse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    // the caller rejects invalid JSON
    return undefined;
  }
}

/** `volumedriver` for the type `docker.volumedriver/1.0`. */
export function kindsOf(config: PluginConfig): string[] {
  return (config.Interface?.Types ?? []).flatMap(
    (type) => /^docker\.(\w+)\//.exec(type.toLowerCase())?.[1] ?? [],
  );
}

/** The privileges that a plugin requests, with Docker's descriptions. */
export function privilegesOf({ Network, IpcHost, PidHost, Mounts, Linux }: PluginConfig): Privilege[] {
  const network = Network?.Type ?? "";
  const all: [name: string, description: string, values: (string | null | undefined | false)[]][] = [
    ["network", "permissions to access a network", [!["", "null", "bridge"].includes(network) && network]],
    ["host ipc namespace", "allow access to host ipc namespace", [IpcHost && "true"]],
    ["host pid namespace", "allow access to host pid namespace", [PidHost && "true"]],
    ...(Mounts ?? []).map(({ Source }): (typeof all)[number] => ["mount", "host path to mount", [Source]]),
    ...(Linux?.Devices ?? []).map(({ Path }): (typeof all)[number] => [
      "device",
      "host device to access",
      [Path],
    ]),
    ["allow-all-devices", "allow 'rwm' access to all devices", [Linux?.AllowAllDevices && "true"]],
    ["capabilities", "list of additional capabilities required", Linux?.Capabilities ?? []],
  ];
  return all
    .map(([Name, Description, values]) => ({
      Name,
      Description,
      Value: values.filter((value) => typeof value === "string"),
    }))
    .filter(({ Value }) => Value.length > 0);
}

/** Throws unless the user has granted exactly the privileges that the plugin requests. */
export function checkGranted(
  name: string,
  config: PluginConfig,
  granted: { Name: string; Value?: string[] | null }[],
): void {
  const describe = (all: typeof granted) =>
    all
      .map(({ Name, Value }) => `${Name} ${JSON.stringify((Value ?? []).toSorted())}`)
      .sort()
      .join(", ");
  const needed = describe(privilegesOf(config));
  if (describe(granted) !== needed)
    throw invalid(`incorrect privileges: plugin ${name} asks for ${needed || "none"}`);
}
