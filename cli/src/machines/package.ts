import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { createGunzip } from "node:zlib";
import { invalid } from "@creel/shared/errors";
import { readTar } from "../archive/tar.ts";
import { binarySize } from "../output/format.ts";
import { compareNatural } from "../output/natural-order.ts";
import type { MachineFacts } from "./facts.ts";
import type { Report } from "./progress.ts";

/** A Creel node package: a .deb or an npm tarball. */
export interface Package {
  /** The file or URL, for messages. */
  source: string;
  kind: "deb" | "tgz";
  version: string;
  architecture: string;
  glibc: string;
  /** The disk space needed during installation. */
  neededBytes: number;
  data: Buffer;
  digest: string;
}

/** Gets the package to install on a machine. Throws if there is none that fits. */
export type PackageSource = (name: string, facts: MachineFacts, report: Report) => Promise<Package>;

type PackageMetadata = Omit<Package, "source" | "data" | "digest">;

const GLIBC = "2.34";

/** Parses a package's metadata. */
export async function readPackage(source: string, data: Buffer): Promise<Package> {
  const isDeb = data.toString("latin1", 0, 8) === "!<arch>\n";
  // Parse errors are reported below as an invalid package.
  const found = await (isDeb ? describeDeb(data) : describeArchive(data)).catch(() => undefined);
  if (found === undefined)
    throw invalid(
      `${source} is not a complete Creel node package: use creel_VERSION_ARCHITECTURE.deb or creel-VERSION.tgz from npm run package`,
    );
  return { ...found, source, data, digest: createHash("sha256").update(data).digest("hex") };
}

async function describeDeb(data: Buffer): Promise<PackageMetadata | undefined> {
  let control = "";
  let complete = false;
  // A member of an ar archive has a header of 60 bytes, and is padded to an even length.
  for (let at = 8; at + 60 <= data.length; ) {
    const name = data.toString("latin1", at, at + 16);
    const size = Number(/^\d+/.exec(data.toString("latin1", at + 48, at + 58))?.[0]);
    const content = data.subarray(at + 60, at + 60 + size);
    if (name.startsWith("control.tar")) control = (await readFileInTar(content, "./control")).text;
    if (name.startsWith("data.tar")) complete = content.length === size;
    at += 60 + size + (size % 2);
  }
  const field = (name: string): string => new RegExp(`^${name}: (.*)`, "m").exec(control)?.[1] ?? "";
  if (!complete || field("Package") !== "creel") return undefined;
  return {
    kind: "deb",
    version: field("Version"),
    architecture: field("Architecture"),
    glibc: /libc6 \(>= ([\d.]+)/.exec(field("Depends"))?.[1] ?? GLIBC,
    neededBytes: data.length + Number(field("Installed-Size")) * 1024,
  };
}

async function describeArchive(data: Buffer): Promise<PackageMetadata | undefined> {
  const { text, bytes } = await readFileInTar(data, "package/package.json");
  const { name, version, cpu } = JSON.parse(text) as { name: string; version: string; cpu: string[] };
  if (name !== "creel") return undefined;
  const architecture = cpu[0] === "x64" ? "amd64" : cpu[0]!;
  return { kind: "tgz", version, architecture, glibc: GLIBC, neededBytes: data.length + bytes };
}

/** Reads one file of a tar archive, and the total size of all files. */
async function readFileInTar(data: Buffer, name: string): Promise<{ text: string; bytes: number }> {
  const archive = data[0] === 0x1f ? createGunzip({ chunkSize: 1 << 20 }).end(data) : Readable.from([data]);
  const found = { text: "", bytes: 0 };
  for await (const [header, content] of readTar(archive)) {
    found.bytes += header.size ?? 0;
    if (header.name === name) found.text = await text(content);
  }
  return found;
}

/** The package formats that a machine accepts, best first. An existing installation keeps its format. */
export function kindsFor(name: string, facts: MachineFacts): Package["kind"][] {
  if (facts.installed === "checkout")
    throw invalid(
      `${name} runs a checkout of Creel in ${facts.root}: upgrade it there, with git pull and npm run build`,
    );
  if (facts.installed) return [facts.installed];
  return facts.apt ? ["deb", "tgz"] : ["tgz"];
}

/** The package to install on a machine. Throws if none fits. */
export function packageFor(name: string, facts: MachineFacts, packages: Package[]): Package {
  const [any] = packages;
  if (any === undefined)
    throw invalid(
      `this client has no Creel package to install on ${name}: specify a file or URL with --package, or set CREEL_RELEASE_URL`,
    );
  const fitting = packages.filter(({ architecture }) => architecture === facts.architecture);
  if (fitting.length === 0)
    throw invalid(
      `${name} is an ${facts.architecture} machine, and ${any.source} is for ${any.architecture}: add a package for ${facts.architecture} with --package`,
    );
  const kinds = kindsFor(name, facts);
  const [chosen] = kinds.flatMap((kind) => fitting.filter((each) => each.kind === kind));
  if (chosen === undefined)
    throw invalid(
      `${name} ${facts.installed ? `was installed from a .${facts.installed} file` : "has no apt"}: specify the .${kinds[0]} package with --package`,
    );
  if (compareNatural(facts.glibc, chosen.glibc) < 0)
    throw invalid(
      `${name} has ${facts.glibc ? `glibc ${facts.glibc}` : "no glibc"}, and the package needs ${chosen.glibc}: use a newer system, such as Debian 12`,
    );
  if (facts.freeBytes < chosen.neededBytes)
    throw invalid(
      `${name} has ${binarySize(facts.freeBytes)} free in /usr or /var/tmp, but the installation needs ${binarySize(chosen.neededBytes)}: free some disk space`,
    );
  return chosen;
}
