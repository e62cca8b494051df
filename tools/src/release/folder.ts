import { copyFileSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { PUBLISHER_FILE, type Publisher } from "../../../shared/src/release/release.ts";
import { packClient } from "../package/client.ts";
import { clientComponents, distinct, nodeComponents } from "../package/components.ts";
import { packDebian } from "../package/debian.ts";
import type { NativeBuild } from "../package/native-build.ts";
import { NOTICES, noticesOf } from "../package/notices.ts";
import { packNpm } from "../package/npm.ts";
import { resticComponent } from "../package/restic.ts";
import { version, writeTree } from "../package/tree.ts";
import { root } from "../root.ts";
import { billOfMaterials } from "./sbom.ts";
import { writeInstaller } from "./signing.ts";

function packForNodes(dir: string, build: NativeBuild, publisher: Publisher, compression: number): void {
  const tree = join(dir, "tree");
  try {
    writeTree(tree, build, { restic: true });
    writeFileSync(join(tree, PUBLISHER_FILE), JSON.stringify(publisher));
    renameSync(packNpm(tree, dir, compression), join(dir, `creel_${version}_${build.architecture}.tgz`));
    packDebian(tree, dir, compression);
  } finally {
    removeTreeSync(tree);
  }
}

/**
 * Writes all files of a release but the checksums and their signature. The layout is flat, since release pages
 * cannot serve folders.
 */
export function writeRelease(
  dir: string,
  builds: NativeBuild[],
  publisher: Publisher,
  compression: number,
): void {
  mkdirSync(dir, { recursive: true });
  for (const build of builds) packForNodes(dir, build, publisher, compression);
  packClient(dir, publisher);
  writeInstaller(dir, publisher);
  const components = distinct([
    ...clientComponents(),
    ...builds.flatMap((each) => nodeComponents(each.architecture)),
    ...builds.map((each) => resticComponent(each.architecture)),
  ]);
  writeFileSync(join(dir, `creel-${version}.cdx.json`), billOfMaterials(components));
  writeFileSync(join(dir, NOTICES), noticesOf(components));
  copyFileSync(join(root, "LICENSE"), join(dir, "LICENSE"));
  writeFileSync(join(dir, "release-key.pub"), `${publisher.key}\n`);
}
