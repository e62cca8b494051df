// Detects which DNS providers the installed lego supports.

import { execFile } from "node:child_process";
import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import { promisify } from "node:util";
import { invalid } from "@creel/shared";
import { findProgram } from "@creel/shared/local-files";
import { nearest } from "@creel/shared/text";

const TIMEOUT_MS = 30_000;
/** Characters carried over between chunks; longer than any provider's package path. */
const OVERLAP = 100;
/** Groups of aliases for one provider. lego's help lists only one code of each group. */
const SYNONYMS: string[][] = [
  ["acme-dns", "acmedns"],
  ["dnsupdate", "rfc2136"],
  ["domainnameshop", "domeneshop"],
  ["edgedns", "fastdns"],
  ["linode", "linodev4"],
  ["webnames", "webnamesru"],
];

export interface DnsProviders {
  /** The codes that `lego dnshelp` lists. */
  listed: string[];
  /** The provider packages compiled into the binary. Debian's build omits many providers but still lists them. */
  built: string[];
}

/** Returns undefined if lego is not installed. A list that cannot be determined is empty. */
export type FindDnsProviders = () => Promise<DnsProviders | undefined>;

/** Valid until the lego binary changes. */
let cached: { version: string; providers: DnsProviders } | undefined;

export const legoProviders: FindDnsProviders = async () => {
  const program = findProgram("lego");
  if (program === undefined) return undefined;
  const version = `${program} ${(await stat(program)).ctimeMs}`;
  if (cached?.version !== version) cached = { version, providers: await providersOf(program) };
  return cached.providers;
};

async function providersOf(program: string): Promise<DnsProviders> {
  const { stdout } = await promisify(execFile)(program, ["dnshelp"], { timeout: TIMEOUT_MS });
  const [, codes] = /^(?:All DNS codes|Supported DNS providers):\n(.*)/m.exec(stdout) ?? [];
  return { listed: codes?.match(/[\w-]+/g) ?? [], built: await packagesIn(program) };
}

/** Scans the binary for provider package paths. Go binaries contain their function names even when stripped. */
async function packagesIn(program: string): Promise<string[]> {
  const names = new Set<string>();
  let text = "";
  for await (const chunk of createReadStream(program, "latin1")) {
    text = text.slice(-OVERLAP) + chunk;
    for (const [, name = ""] of text.matchAll(/\/providers\/dns\/([a-z0-9]+)\./g)) names.add(name);
  }
  return [...names];
}

/** Rejects a provider that lego is known to lack. Returns warnings. */
export function checkDnsProvider(provider: string, known: DnsProviders | undefined): string[] {
  if (!known) return ["no certificate is ordered until every manager has the program lego: apt install lego"];
  const codes = SYNONYMS.find((each) => each.includes(provider)) ?? [provider];
  const lacks = (list: string[]): boolean => list.length > 0 && !codes.some((code) => list.includes(code));
  if (lacks(known.listed)) {
    const suggestion = nearest(provider, known.listed);
    const advice = suggestion
      ? `did you mean ${suggestion}?`
      : "lego dnshelp lists them, and a newer lego has more";
    throw invalid(`the manager's lego has no provider ${JSON.stringify(provider.slice(0, 50))}: ${advice}`);
  }
  if (lacks(known.built))
    throw invalid(
      `the manager's lego was built without the provider ${provider}, as Debian's is: install the upstream lego release on every manager`,
    );
  return [];
}
