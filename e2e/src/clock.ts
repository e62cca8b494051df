import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { root } from "../../tools/src/root.ts";

/** Restarts the node with libfaketime and an offset such as `+1d`: hosts of a lab share the kernel's clock. */
export async function setClock(lab: Lab, node: string, offset: string): Promise<void> {
  const installation = join(lab.dir, `clock${offset}`);
  const preload = `LD_PRELOAD='/usr/$LIB/faketime/libfaketimeMT.so.1' FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1`;
  const script = `#!/bin/sh\n${preload} FAKETIME=${offset} exec "${root}/bin/creeld" "$@"\n`;
  mkdirSync(join(installation, "bin"), { recursive: true });
  if (!existsSync(join(installation, "bin/creeld")))
    writeFileSync(join(installation, "bin/creeld"), script, { mode: 0o755 });
  lab.install(node, installation);
  await lab.restart(node);
}
