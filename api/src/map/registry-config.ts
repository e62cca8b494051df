import type { Info } from "@creel/shared/api/system";
import type { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";

const HUB = "docker.io";
/** Registries on this machine never need a valid certificate. */
const LOOPBACK = ["::1/128", "127.0.0.0/8"];

/** `RegistryConfig` of GET /info. */
export function toRegistryConfig({ mirrors, insecure }: RegistryOptions): Info["RegistryConfig"] {
  const entry = (Name: string, Mirrors: string[], Secure: boolean) => {
    return { Name, Mirrors, Secure, Official: Name === HUB };
  };
  const hosts = insecure.filter((name) => !name.includes("/"));
  return {
    InsecureRegistryCIDRs: [...insecure.filter((name) => name.includes("/")), ...LOOPBACK],
    IndexConfigs: {
      [HUB]: entry(HUB, mirrors, true),
      ...Object.fromEntries(hosts.map((name) => [name, entry(name, [], false)])),
    },
    Mirrors: mirrors,
  };
}

/** A proxy's address with its user and password masked. */
export function withoutUser(proxy: string): string {
  return proxy.replace(/^([^/]*:\/\/)?[^/]*@/, "$1xxxxx:xxxxx@");
}
