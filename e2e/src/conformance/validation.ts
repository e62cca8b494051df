import { copyFileSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { type Build, compiled } from "./go.ts";

const MODULE = "github.com/opencontainers/runtime-tools";

/**
 * Builds the OCI validation suite, or only the named tests of it, with Go, once for each version. Returns its folder, which
 * may have more tests.
 */
export function validationSuite(tests?: string[]): string {
  const build: Build = (go, folder) => {
    mkdirSync(join(folder, "tests"));
    const packages = (tests ?? ["..."]).map((name) => `${MODULE}/validation/${name}`);
    go(["build", "-o", join(folder, "tests/"), ...packages]);
    go(["build", "-o", join(folder, "runtimetest"), `${MODULE}/cmd/runtimetest`], { CGO_ENABLED: "0" });
    const module = go(["list", "-m", "-f", "{{.Dir}}", MODULE]);
    for (const name of readdirSync(module).filter((name) => name.startsWith("rootfs-")))
      copyFileSync(join(module, name), join(folder, name));
  };
  return compiled("oci", join(root, "e2e/oci"), build, tests?.join("-"));
}
