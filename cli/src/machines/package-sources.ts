import { execFile } from "node:child_process";
import { existsSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { collect } from "../options/values.ts";
import { MAX_BYTES, readSource, redactSource } from "./download.ts";
import { type Package, type PackageSource, packageFor, readPackage } from "./package.ts";
import { openRelease, publisherOf } from "./release.ts";

/** Adds `--package`. */
export function packageOption(command: Command): Command {
  return command.option(
    "--package <file|url>",
    "Creel .deb or .tgz package, one per architecture (default: from CREEL_RELEASE_URL or this client's release, otherwise this checkout or installation)",
    collect,
  );
}

/** The packages that `--package` names, else those of a release, else this client's own. */
export async function packageSource(given: string[] | undefined): Promise<PackageSource> {
  // The relative path is the same from `cli/src/main.ts` and from `build/creel/main.cjs`.
  const root = join(dirname(realpathSync(process.argv[1]!)), "../..");
  const publisher = publisherOf(root);
  if (!given && publisher.url) return await openRelease(publisher);
  const packages = await (given ? loadPackages(given) : ownPackages(root));
  return async (name, facts) => packageFor(name, facts, packages);
}

async function loadPackages(sources: string[]): Promise<Package[]> {
  const packages: Package[] = [];
  for (const source of sources)
    packages.push(await readPackage(redactSource(source), await readSource("the package", source)));
  return packages;
}

/**
 * The packages that `npm run package` built in this checkout, or an archive of this installation. A client-only installation
 * has none.
 */
async function ownPackages(root: string): Promise<Package[]> {
  if (existsSync(join(root, "bin/creeld-setup"))) {
    const args = [
      "--create",
      "--use-compress-program=gzip -1",
      "--transform=s,^[.],package,",
      "-C",
      root,
      ".",
    ];
    const { stdout } = await promisify(execFile)("tar", args, { encoding: "buffer", maxBuffer: MAX_BYTES });
    return [await readPackage("this installation", stdout)];
  }
  if (!existsSync(join(root, "tools/setup.mjs"))) return [];
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  const dir = join(root, "build/packages");
  const names = (existsSync(dir) ? readdirSync(dir) : []).filter(
    (name) => name.startsWith(`creel_${version}_`) || name === `creel-${version}.tgz`,
  );
  if (names.length === 0)
    throw invalid(`${dir} has no package: run npm run package, or specify one with --package`);
  return await loadPackages(names.map((name) => join(dir, name)));
}
