import { execFile } from "node:child_process";
import { createReadStream, existsSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { invalid } from "@creel/shared/errors";
import { readAll } from "@creel/shared/streams";
import type { Command } from "commander";
import { collect } from "../options/values.ts";
import { type Package, readPackage } from "./package.ts";

/** Packages are held in memory. */
const MAX_BYTES = 1 << 30;
const DOWNLOAD_MS = 30 * 60_000;

/** Adds `--package`. */
export function packageOption(command: Command): Command {
  return command.option(
    "--package <file|url>",
    "Creel's .deb or .tgz; once for each architecture (default: that of this checkout or installation)",
    collect,
  );
}

/** Loads the packages that `--package` names, or else this client's own. */
export async function loadPackages(given: string[] | undefined): Promise<Package[]> {
  const packages: Package[] = [];
  for (const source of given ?? []) {
    const isUrl = /^https?:\/\//.test(source);
    // The rest of a URL may have a password or a signature.
    const name = isUrl ? source.replace(/\/\/[^/]*@/, "//").replace(/\?.*/, "") : source;
    const data = await (isUrl ? download(source) : readWhole(createReadStream(source))).catch(
      (error: Error) => {
        throw invalid(
          `cannot read the package ${name}: ${((error.cause as Error) ?? error).message.replace(source, name)}`,
        );
      },
    );
    packages.push(await readPackage(name, data));
  }
  return given ? packages : await ownPackages();
}

async function download(url: string): Promise<Buffer> {
  const response = await fetch(url, { signal: AbortSignal.timeout(DOWNLOAD_MS) });
  if (!response.ok || !response.body) throw invalid(`the server answers with status ${response.status}`);
  return await readWhole(response.body);
}

const readWhole = (stream: AsyncIterable<Uint8Array>): Promise<Buffer> =>
  readAll(stream, MAX_BYTES, invalid("it has more than 1 GiB"));

/** Those that `npm run package` has made in a checkout, or a copy of a full installation. The client alone has none. */
async function ownPackages(): Promise<Package[]> {
  // The relative path is the same from `cli/src/main.ts` and from `build/creel/main.cjs`.
  const root = join(dirname(realpathSync(process.argv[1]!)), "../..");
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
    throw invalid(`${dir} has no package: run npm run package, or give one with --package`);
  return await loadPackages(names.map((name) => join(dir, name)));
}
