import { existsSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { invalid, messageOf } from "@creel/shared";
import { jsonOf, nearest } from "@creel/shared/text";
import { poolFlag } from "./bridge-settings.ts";
import { dockerdKey } from "./dockerd-keys.ts";

type Kind = "string" | "boolean" | "number" | "strings" | "programs" | "values" | "ulimits" | "pools";

/** Descriptions of the kinds, for error messages. */
const KINDS: Record<Kind, string> = {
  string: "a string",
  boolean: "a boolean",
  number: "a number",
  strings: "a list of strings",
  programs: 'an object like {"NAME": {"path": "PATH"}}',
  values: 'an object like {"NAME": "VALUE"}',
  ulimits: 'an object like {"nofile": {"Name": "nofile", "Soft": 64000, "Hard": 64000}}',
  pools: 'a list like [{"base": "10.200.0.0/16", "size": 24}]',
};

/** The keys of the configuration file, each with its flag and kind. Keys inside of `proxies` follow a dot. */
const KEYS: Record<string, { option: string; kind: Kind }> = {
  "allow-insecure-builds": { option: "allowInsecureBuilds", kind: "boolean" },
  "authorization-plugins": { option: "authorizationPlugin", kind: "strings" },
  "build-cache-size": { option: "buildCacheSize", kind: "string" },
  bip: { option: "bip", kind: "string" },
  "default-address-pools": { option: "defaultAddressPool", kind: "pools" },
  mtu: { option: "mtu", kind: "number" },
  "data-root": { option: "dataRoot", kind: "string" },
  "exec-root": { option: "execRoot", kind: "string" },
  hosts: { option: "host", kind: "strings" },
  pidfile: { option: "pidfile", kind: "string" },
  group: { option: "group", kind: "string" },
  "log-driver": { option: "logDriver", kind: "string" },
  "log-level": { option: "logLevel", kind: "string" },
  "log-opts": { option: "logOpt", kind: "values" },
  debug: { option: "debug", kind: "boolean" },
  "default-shm-size": { option: "defaultShmSize", kind: "string" },
  "default-ulimits": { option: "defaultUlimit", kind: "ulimits" },
  dns: { option: "dns", kind: "strings" },
  "dns-opts": { option: "dnsOpt", kind: "strings" },
  "dns-search": { option: "dnsSearch", kind: "strings" },
  "no-new-privileges": { option: "noNewPrivileges", kind: "boolean" },
  "kept-logs-days": { option: "keptLogsDays", kind: "number" },
  "kept-logs-size": { option: "keptLogsSize", kind: "string" },
  labels: { option: "label", kind: "strings" },
  "node-generic-resources": { option: "nodeGenericResource", kind: "strings" },
  "storage-driver": { option: "storageDriver", kind: "string" },
  "engine-socket": { option: "engineSocket", kind: "string" },
  "engine-binary": { option: "engineBinary", kind: "string" },
  "cdi-spec-dirs": { option: "cdiSpecDir", kind: "strings" },
  "cgroup-parent": { option: "cgroupParent", kind: "string" },
  runtimes: { option: "addRuntime", kind: "programs" },
  bus: { option: "bus", kind: "string" },
  "bus-opts": { option: "busOpt", kind: "values" },
  "image-gc": { option: "imageGc", kind: "values" },
  init: { option: "init", kind: "boolean" },
  "userns-remap": { option: "usernsRemap", kind: "string" },
  "default-runtime": { option: "defaultRuntime", kind: "string" },
  tls: { option: "tls", kind: "boolean" },
  tlsverify: { option: "tlsverify", kind: "boolean" },
  tlscacert: { option: "tlscacert", kind: "string" },
  tlscert: { option: "tlscert", kind: "string" },
  tlskey: { option: "tlskey", kind: "string" },
  "metrics-addr": { option: "metricsAddr", kind: "string" },
  "insecure-tcp": { option: "insecureTcp", kind: "boolean" },
  "registry-mirrors": { option: "registryMirror", kind: "strings" },
  "insecure-registries": { option: "insecureRegistry", kind: "strings" },
  "max-concurrent-downloads": { option: "maxConcurrentDownloads", kind: "number" },
  "max-concurrent-uploads": { option: "maxConcurrentUploads", kind: "number" },
  "max-download-attempts": { option: "maxDownloadAttempts", kind: "number" },
  proxies: { option: "proxies", kind: "values" },
  "proxies.http-proxy": { option: "httpProxy", kind: "string" },
  "proxies.https-proxy": { option: "httpsProxy", kind: "string" },
  "proxies.no-proxy": { option: "noProxy", kind: "string" },
};

/** What a configuration file contains: values by the names of the flags, and remarks on keys without effect. */
export interface ConfigFile {
  settings: Record<string, unknown>;
  notices: string[];
}

/** Reads a configuration file, creeld's or dockerd's. Throws for keys that are unknown, refused or also given as flags. */
export function readConfigFile(path: string, required: boolean, flags: Record<string, unknown>): ConfigFile {
  if (!required && !existsSync(path)) return { settings: {}, notices: [] };
  const invalidFile = (message: string, cause?: unknown) =>
    invalid(`unable to configure the daemon with file ${path}: ${message}`, cause);
  let parsed: unknown;
  try {
    parsed = jsonOf(readFileSync(path), basename(path));
  } catch (error) {
    throw invalidFile(messageOf(error), error);
  }
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed))
    throw invalidFile("it does not contain a JSON object");
  const settings: Record<string, unknown> = {};
  const notices: string[] = [];
  for (const [name, value] of Object.entries(parsed).flatMap(expandProxies)) {
    const key = KEYS[name];
    if (!key) {
      const foreign = dockerdKey(name, value);
      if (foreign === undefined) {
        const similar = nearest(name, Object.keys(KEYS));
        const hint = similar === undefined ? "" : ` (did you mean ${similar}?)`;
        throw invalidFile(`the following directives don't match any configuration option: ${name}${hint}`);
      }
      if (foreign.refused) throw invalidFile(foreign.text);
      if (foreign.text !== "") notices.push(foreign.text);
      continue;
    }
    const setting = settingOf(key.kind, value);
    if (setting === undefined) throw invalidFile(`${name} must be ${KINDS[key.kind]}`);
    if (flags[key.option] !== undefined) {
      throw invalidFile(
        `the following directives are specified both as a flag and in the configuration file: ${name}`,
      );
    }
    settings[key.option] = setting;
  }
  return { settings, notices };
}

/** Expands `proxies` to one entry for each of its settings; returns other settings unchanged. */
function expandProxies([name, value]: [string, unknown]): [string, unknown][] {
  if (name !== "proxies" || typeof value !== "object" || value === null) return [[name, value]];
  return Object.entries(value).map(([inner, each]) => [`${name}.${inner}`, each]);
}

/** Converts a value of the file to that of a flag; undefined if it is of another kind. */
function settingOf(kind: Kind, value: unknown): unknown {
  const strings = (list: unknown): list is string[] =>
    Array.isArray(list) && list.every((item) => typeof item === "string");
  if (kind === "strings") return strings(value) ? value : undefined;
  if (kind === "pools") return Array.isArray(value) ? value.map(poolFlag) : undefined;
  if (kind === "string" || kind === "boolean" || kind === "number")
    return typeof value === kind ? value : undefined;
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  const inside = (each: unknown) => {
    if (kind === "programs") return (each as { path?: unknown } | null)?.path;
    if (kind !== "ulimits") return each;
    const { Soft, Hard } = (each ?? {}) as { Soft?: unknown; Hard?: unknown };
    return Number.isInteger(Soft) && Number.isInteger(Hard) ? `${Soft}:${Hard}` : undefined;
  };
  const entries = Object.entries(value).map(([name, each]) => [name, inside(each)] as const);
  return entries.every(([, text]) => typeof text === "string")
    ? entries.map(([name, text]) => `${name}=${text}`)
    : undefined;
}
