import type { ConfigFile } from "./files.ts";

/** The variables for each key of `proxies` in docker's configuration file. */
const VARIABLES = {
  httpProxy: "HTTP_PROXY",
  httpsProxy: "HTTPS_PROXY",
  ftpProxy: "FTP_PROXY",
  noProxy: "NO_PROXY",
  allProxy: "ALL_PROXY",
};

type Proxies = Partial<Record<keyof typeof VARIABLES, string>>;

/** A daemon's (or the default) proxy settings from docker's config.json, as upper- and lowercase environment variables. */
export function proxyVariables(config: ConfigFile, daemon: string): Record<string, string> {
  const byDaemon = (config.proxies ?? {}) as Record<string, Proxies | undefined>;
  const proxies = byDaemon[daemon] ?? byDaemon.default ?? {};
  return Object.fromEntries(
    Object.entries(VARIABLES).flatMap(([key, name]) => {
      const value = proxies[key as keyof Proxies];
      return value
        ? [
            [name, value],
            [name.toLowerCase(), value],
          ]
        : [];
    }),
  );
}
