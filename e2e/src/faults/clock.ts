import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";

const PRELOAD = `LD_PRELOAD='/usr/$LIB/faketime/libfaketimeMT.so.1' FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1`;

/** Restarts the node with libfaketime and an offset such as `+1d`: hosts of a lab share the kernel's clock. */
export async function setClock(lab: Lab, node: string, offset: string): Promise<void> {
  const installation = join(lab.dir, `clock${offset}`);
  const script = `#!/bin/sh\n${PRELOAD} FAKETIME=${offset} exec "${root}/bin/creeld" "$@"\n`;
  mkdirSync(join(installation, "bin"), { recursive: true });
  if (!existsSync(join(installation, "bin/creeld")))
    writeFileSync(join(installation, "bin/creeld"), script, { mode: 0o755 });
  lab.install(node, installation);
  await lab.restart(node);
}

/** Like {@link setClock}, but returns a function that steps the clock of the running creeld. */
export async function bootWithClock(
  lab: Lab,
  node: string,
  offset: string,
): Promise<(offset: string) => void> {
  const installation = join(lab.dir, `stepped-${node}`);
  const file = join(installation, "offset");
  const script = `#!/bin/sh\n${PRELOAD} FAKETIME_TIMESTAMP_FILE=${file} FAKETIME_CACHE_DURATION=1 exec "${root}/bin/creeld" "$@"\n`;
  mkdirSync(join(installation, "bin"), { recursive: true });
  writeFileSync(join(installation, "bin/creeld"), script, { mode: 0o755 });
  writeFileSync(file, offset);
  lab.install(node, installation);
  await lab.restart(node);
  return (next) => writeFileSync(file, next);
}
