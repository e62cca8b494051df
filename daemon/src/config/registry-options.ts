import { isIP } from "node:net";
import { invalid } from "@creel/shared";
import { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";

/** The settings for registries from flags and configuration file, before validation. */
export interface RegistrySettings {
  registryMirror?: string[];
  insecureRegistry?: string[];
  maxConcurrentDownloads?: number;
  maxConcurrentUploads?: number;
  maxDownloadAttempts?: number;
  httpProxy?: string;
  httpsProxy?: string;
  noProxy?: string;
}

/**
 * Validates the settings for registries and converts them for requests to creel-engine. As in dockerd, proxies default to
 * those of the environment.
 */
export function registryOptions(
  settings: RegistrySettings,
  env: NodeJS.ProcessEnv = process.env,
): RegistryOptions {
  const fromEnvironment = (name: string) => env[name] || env[name.toLowerCase()] || "";
  return RegistryOptions.fromPartial({
    mirrors: (settings.registryMirror ?? []).map(checkMirror),
    insecure: (settings.insecureRegistry ?? []).map(checkInsecure),
    httpProxy: checkProxy("http-proxy", settings.httpProxy ?? fromEnvironment("HTTP_PROXY")),
    httpsProxy: checkProxy("https-proxy", settings.httpsProxy ?? fromEnvironment("HTTPS_PROXY")),
    noProxy: settings.noProxy ?? fromEnvironment("NO_PROXY"),
    maxConcurrentDownloads: checkCount("max-concurrent-downloads", settings.maxConcurrentDownloads) || 3,
    maxConcurrentUploads: checkCount("max-concurrent-uploads", settings.maxConcurrentUploads) || 5,
    maxDownloadAttempts: checkCount("max-download-attempts", settings.maxDownloadAttempts) || 5,
  });
}

/** Returns the mirror's URL with a slash at the end. */
function checkMirror(mirror: string): string {
  const url = URL.parse(mirror);
  const shown = withoutPassword(mirror);
  if (url === null || !["http:", "https:"].includes(url.protocol) || !/^https?:\/\//i.test(mirror))
    throw invalid(`invalid registry mirror "${shown}": use a URL, such as https://mirror.example.com`);
  if (url.username !== "" || url.password !== "")
    throw invalid(`invalid registry mirror "${shown}": a user name or password cannot be part of the URL`);
  if (url.search !== "" || url.hash !== "")
    throw invalid(`invalid registry mirror "${shown}": the URL cannot have a query or a fragment`);
  return mirror.replace(/(?<!\/)\/*$/, "/");
}

/** `HOST[:PORT]` or a CIDR. A scheme before the host is removed. */
function checkInsecure(registry: string): string {
  const name = registry.replace(/^https?:\/\//i, "").replace(/\/$/, "");
  if (isCidr(name)) return name;
  if (name.includes("/"))
    throw invalid(
      `invalid insecure registry "${registry}": "${name}" is neither a CIDR, such as 10.0.0.0/8, nor a host`,
    );
  const url = URL.parse(`http://${name}`);
  if (
    url === null ||
    url.host === "" ||
    url.username !== "" ||
    !/^[\w.:[\]-]+$/.test(name) ||
    /^-/.test(name)
  )
    throw invalid(`invalid insecure registry "${registry}": use HOST, HOST:PORT or a CIDR`);
  return name;
}

function isCidr(text: string): boolean {
  const [, address = "", bits = ""] = /^([^/]+)\/(\d{1,3})$/.exec(text) ?? [];
  const family = isIP(address);
  return family !== 0 && Number(bits) <= (family === 4 ? 32 : 128);
}

function checkProxy(name: string, proxy: string): string {
  if (proxy === "") return "";
  const url = URL.parse(proxy.includes("://") ? proxy : `http://${proxy}`);
  if (
    url === null ||
    !["http:", "https:", "socks5:", "socks5h:"].includes(url.protocol) ||
    url.hostname === ""
  )
    throw invalid(
      `invalid ${name} "${withoutPassword(proxy)}": use a URL, such as http://proxy.example.com:3128`,
    );
  return proxy;
}

function checkCount(name: string, count = 0): number {
  if (!Number.isInteger(count) || count < 0 || count > 1000)
    throw invalid(`invalid ${name} ${count}: use a whole number from 0 (the default) to 1000`);
  return count;
}

/** For error messages: replaces user name and password. */
function withoutPassword(url: string): string {
  return url.replace(/^([^/]*:\/\/)?[^/]*@/, "$1***@");
}
