// Downloads packages from a release directory (`npm run release`). The server is untrusted, so the signing key never comes from
// it.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { invalid } from "@creel/shared/errors";
import {
  CHECKSUMS,
  PUBLISHER_FILE,
  type Publisher,
  SIGNATURE,
  SIGNATURE_NAMESPACE,
} from "@creel/shared/release";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { VERSION } from "@creel/shared/version";
import { compareNatural } from "../output/natural-order.ts";
import { readSource, redactSource } from "./download.ts";
import { kindsFor, type Package, type PackageSource, packageFor, readPackage } from "./package.ts";

const MAX_LIST_BYTES = 1 << 20;
const VERIFY_MS = 60_000;
const LISTED_PACKAGE = /^([0-9a-f]{64}) {2}(creel_([\w.+-]+)_(\w+)\.(deb|tgz))$/gm;

/** The release URL and public key from the environment, or else from the client installed in `root`. Either may be empty. */
export function publisherOf(root: string): Publisher {
  const file = join(root, PUBLISHER_FILE);
  const own: Publisher = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : { url: "", key: "" };
  const url = process.env.CREEL_RELEASE_URL || own.url;
  return { url: url.replace(/\/+$/, ""), key: (process.env.CREEL_RELEASE_KEY || own.key).trim() };
}

function verify({ url, key }: Publisher, checksums: Buffer, signature: Buffer): void {
  const dir = mkdtempSync(join(tmpdir(), "creel-release-"));
  try {
    writeFileSync(join(dir, "signers"), `creel ${key}\n`);
    writeFileSync(join(dir, "signature"), signature);
    const args = [
      "-Y",
      "verify",
      "-f",
      "signers",
      "-I",
      "creel",
      "-n",
      SIGNATURE_NAMESPACE,
      "-s",
      "signature",
    ];
    const { status, error } = spawnSync("ssh-keygen", args, {
      cwd: dir,
      input: checksums,
      timeout: VERIFY_MS,
    });
    if (status === null)
      throw invalid(
        `cannot verify the release signature (${error?.message}): install the OpenSSH client, 8.1 or newer`,
      );
    if (status !== 0)
      throw invalid(
        `the signature of ${redactSource(url)}/${CHECKSUMS} is invalid: the file was modified, or not signed with ${key}`,
      );
  } finally {
    removeTreeSync(dir);
  }
}

/** Checks the release's signature. Each package is downloaded when the first machine needs it. */
export async function openRelease(publisher: Publisher): Promise<PackageSource> {
  const { url, key } = publisher;
  if (!/^\S+ [A-Za-z0-9+/=]+( .*)?$/.test(key))
    throw invalid(
      `this client has no key to verify the release at ${redactSource(url)}: set CREEL_RELEASE_KEY to its publisher's public key, such as "ssh-ed25519 AAAA…"`,
    );
  const checksums = await readSource("the release's checksums", `${url}/${CHECKSUMS}`, MAX_LIST_BYTES);
  verify(
    publisher,
    checksums,
    await readSource("the release's signature", `${url}/${SIGNATURE}`, MAX_LIST_BYTES),
  );
  const listed = [...checksums.toString().matchAll(LISTED_PACKAGE)].map(
    ([, digest = "", file = "", version = "", architecture, kind]) => ({
      digest,
      file,
      version,
      architecture,
      kind,
    }),
  );
  // Prevent downgrades: an old release has a valid signature too, but may have known bugs.
  const old = listed.find(({ version }) => compareNatural(version, VERSION) < 0);
  if (old)
    throw invalid(
      `the release at ${redactSource(url)} is ${old.version}, older than this client (${VERSION}): use a newer one, or specify its package with --package`,
    );
  const load = async (file: string, digest: string): Promise<Package> => {
    const data = await readSource("the package", `${url}/${file}`);
    if (createHash("sha256").update(data).digest("hex") !== digest)
      throw invalid(
        `the checksum of ${redactSource(url)}/${file} does not match: the file is corrupt, or was modified after the release was signed`,
      );
    return await readPackage(`${redactSource(url)}/${file}`, data);
  };
  const loading = new Map<string, Promise<Package>>();
  return async (name, facts, report) => {
    const kinds = kindsFor(name, facts);
    const fitting = listed.filter(({ architecture }) => architecture === facts.architecture);
    const [chosen] = kinds.flatMap((kind) => fitting.filter((each) => each.kind === kind));
    if (chosen === undefined)
      throw invalid(
        `${name} is an ${facts.architecture} machine, and the release at ${redactSource(url)} has no .${kinds.join(" or .")} for it: specify one with --package`,
      );
    report(`downloading ${chosen.file}`);
    const loaded = loading.get(chosen.file) ?? load(chosen.file, chosen.digest);
    loading.set(chosen.file, loaded);
    return packageFor(name, facts, [await loaded]);
  };
}
