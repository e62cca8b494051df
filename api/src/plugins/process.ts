import { invalid } from "@creel/shared";
import type { PluginConfig, PluginSettings } from "@creel/shared/api/plugins";
import { ContainerSpec, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import type { PluginProcess } from "@creel/shared/gen/engine/v1/plugin.ts";
import { kindsOf } from "./config.ts";

/** A plugin's process: a container with only the host access that its configuration requests. */
export function processOf(
  name: string,
  config: PluginConfig,
  settings: PluginSettings,
  timeoutSeconds: number,
): PluginProcess {
  const cannotEnable = (why: string) => invalid(`cannot enable plugin ${name}: ${why}`);
  if (!config.Interface?.Socket) throw cannotEnable("its config.json has no interface.socket");
  const needed = (value: string | null | undefined, setting: string) => {
    if (!value) throw cannotEnable(`${setting} is not set: use creel plugin set ${name} ${setting}=PATH`);
    return value;
  };
  const toMount = ({ Name, Source, Destination, Type, Options }: PluginSettings["Mounts"][number]) => {
    const options = Options ?? [];
    const common = { target: Destination ?? "", readOnly: options.includes("ro") };
    if (Type === "tmpfs") return Mount.fromPartial({ ...common, type: "tmpfs", tmpfsOptions: options });
    if (Type !== "bind" && !options.some((option) => /^r?bind$/.test(option)))
      throw cannotEnable(`its mount of the type "${Type ?? ""}" is not supported, only bind and tmpfs`);
    return Mount.fromPartial({
      ...common,
      type: "bind",
      source: needed(Source, `${Name}.source`),
      nonRecursive: options.includes("bind") && !options.includes("rbind"),
      propagation: options.findLast((option) => /^r?(private|shared|slave)$/.test(option)) ?? "",
    });
  };
  const spec = ContainerSpec.fromPartial({
    entrypoint: config.Entrypoint ?? [],
    cmd: settings.Args,
    env: settings.Env,
    workingDir: config.WorkDir ?? "",
    mounts: settings.Mounts.map(toMount),
    devices: settings.Devices.map(({ Name, Path }) => ({ hostPath: needed(Path, `${Name}.path`) })),
    resources: { deviceCgroupRules: config.Linux?.AllowAllDevices ? ["a *:* rwm"] : [] },
    // AppArmor's default profile forbids mounting, whatever the capabilities
    security: { capAdd: config.Linux?.Capabilities ?? [], apparmor: "unconfined" },
    networkMode: config.Network?.Type === "host" ? "host" : "none",
    pidMode: config.PidHost ? "host" : "",
    ipcMode: config.IpcHost ? "host" : "private",
    usernsMode: "host",
    init: false,
  });
  return {
    spec,
    socket: config.Interface.Socket,
    kinds: kindsOf(config),
    propagatedMount: config.PropagatedMount ?? "",
    timeoutSeconds,
  };
}
