import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type Browser, chromium } from "playwright-core";
import { root } from "./root.ts";

/** Host names that the browser resolves to `address`, and the public keys that it trusts for them (SHA-256, base64). */
export interface BrowserSites {
  pattern: string;
  address: string;
  trustedKeys: string[];
}

/** Starts Debian's Chromium headless. It resolves only the names in `sites`, so it reaches only the given addresses. */
export function startBrowser(sites?: BrowserSites): Promise<Browser> {
  const mapped = sites ? `MAP ${sites.pattern} ${sites.address}, ` : "";
  return chromium.launch({
    executablePath: "/usr/bin/chromium",
    env: { ...process.env, LD_PRELOAD: compileWithoutNetlink() },
    args: [
      `--host-resolver-rules=${mapped}MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
      ...(sites ? [`--ignore-certificate-errors-spki-list=${sites.trustedKeys}`] : []),
      "--no-proxy-server",
      "--disable-gpu",
    ],
    timeout: 120_000,
  });
}

/** Returns the path of the library, which is deleted when this process exits. */
function compileWithoutNetlink(): string {
  const library = join(root, `build/without-netlink-${randomUUID()}.so`);
  process.once("exit", () => rmSync(library, { force: true }));
  execFileSync("cc", ["-shared", "-fPIC", "-o", library, join(import.meta.dirname, "without-netlink.c")]);
  return library;
}

/** A running `creel dashboard`. */
export interface Dashboard {
  /** The URL as printed, including the token. */
  address: string;
  origin: string;
  stop(): Promise<void>;
}

/** Starts `creel` with these arguments, which include `dashboard`, and resolves once it has printed its address. */
export async function startDashboard(words: string[], env: NodeJS.ProcessEnv = {}): Promise<Dashboard> {
  const child = spawn(join(root, "bin/creel"), words, { env: { ...process.env, ...env } });
  const ended = once(child, "close");
  let errors = "";
  child.stderr.on("data", (text) => (errors += text));
  for await (const address of createInterface(child.stdout)) {
    const stop = async () => {
      child.kill();
      await ended;
    };
    return { address, origin: new URL(address).origin, stop };
  }
  await ended;
  throw new Error(`creel dashboard has ended: ${errors}`);
}
