// The stages that only the long tier has: the files of e2e/release, and the acceptance suite.
import { AREAS, LAB_NEEDS, LONG_NEEDS } from "./areas.ts";
import { MOCHA, node } from "./commands.ts";
import type { PackageName } from "./packages.ts";
import type { Stage } from "./stage.ts";

interface ReleaseArea {
  /** Files of e2e/release, without `.test.ts`. Each is a stage. */
  files: string[];
  needs?: PackageName[];
  /** It needs both cores, or builds into a cache that another stage would change. */
  alone?: boolean;
}

const quickNeeds = (...areas: string[]): PackageName[] => areas.flatMap((area) => AREAS[area]?.needs ?? []);

const RELEASE_AREAS: Record<string, ReleaseArea> = {
  arm64: {
    files: ["arm64"],
    needs: [
      ...LAB_NEEDS,
      "debian-archive",
      "mmdebstrap",
      "xz",
      "qemu-system-aarch64",
      "aarch64-linux-gnu-gcc",
      "rust-arm64",
      "go",
    ],
  },
  npm: { files: ["npm"] },
  "git-install": { files: ["install"], needs: [...LAB_NEEDS, ...quickNeeds("install")], alone: true },
  upgrades: {
    files: ["upgrade", "systemd", "applications", "stacks", "moves", "failover", "too-old"],
    needs: [
      ...LAB_NEEDS,
      ...LONG_NEEDS,
      ...quickNeeds("data", "databases", "docker", "routes", "trees"),
      "containerd",
      "ssh",
      "debian-12-server",
      "debian-13-server",
    ],
    alone: true,
  },
  "vm-cluster": {
    files: ["vm", "vm-upgrade", "bare-vm"],
    needs: [
      ...LAB_NEEDS,
      "debian-archive",
      "mmdebstrap",
      "qemu-system-x86_64",
      "ssh",
      "xz",
      "rsync",
      "go",
      "redis-cli",
    ],
    alone: true,
  },
  "fresh-machine": { files: ["fresh-machine"], needs: ["debian-archive", "mmdebstrap"], alone: true },
};

/** Makes one stage per Debian version, since each takes most of an hour. */
function splitFreshMachines(stage: Stage): Stage[] {
  if (stage.area !== "fresh-machine") return [stage];
  return [12, 13].map((version) => ({
    ...stage,
    name: `${stage.name}-debian-${version}`,
    command: [...stage.command, "--fgrep", `on a fresh Debian ${version}`],
  }));
}

const ACCEPTANCE: Stage = {
  name: "e2e: the acceptance suite",
  area: "acceptance-suite",
  command: ["sh", "-c", 'exec "$@" --seed "$CREEL_TEST_SEED"', "sh", ...node("e2e/acceptance/main.ts")],
  needs: [...LAB_NEEDS, ...LONG_NEEDS, ...quickNeeds("acceptance"), ...(AREAS.acceptance?.longNeeds ?? [])],
  root: true,
  // Alerts about an overloaded node count as failures.
  alone: true,
};

/** `found` are the test files in e2e/release. Throws if one is in no area, so that no file is left out unnoticed. */
export function releaseStages(found: string[]): Stage[] {
  const stages = Object.entries(RELEASE_AREAS).flatMap(([area, { files, ...settings }]) =>
    files.map((file) => ({
      name: `e2e: release/${file}`,
      area,
      command: MOCHA,
      files: [`e2e/release/${file}.test.ts`],
      root: true,
      ...settings,
    })),
  );
  const stray = found.find((file) => !stages.some(({ files }) => files.includes(`e2e/release/${file}`)));
  if (stray)
    throw new Error(`e2e/release/${stray} is in no stage: add it to tools/src/testing/release-stages.ts`);
  return [...stages.flatMap(splitFreshMachines), ACCEPTANCE];
}
