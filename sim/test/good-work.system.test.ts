// Real projects pass the checks for losses and dropped isolation without a question: the real client deploys them to a simulated cluster.
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { deploymentsOf } from "@creel/shared/kinds/deployment";
import type { Checkout } from "../../e2e/acceptance/application.ts";
import { APPLICATIONS } from "../../e2e/acceptance/apps/all.ts";
import { shopFiles } from "../../e2e/test/docker/parity/project.ts";
import { Cluster } from "./histories/cluster.ts";

const EXAMPLES = join(import.meta.dirname, "../../deploy/examples");

interface Project {
  name: string;
  files: string[];
  env: Record<string, string>;
  /** Writes a release to the folder. */
  release(checkout: Checkout, version: number): void;
}

const examples = readdirSync(EXAMPLES, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }): Project => {
    const application = APPLICATIONS.find((each) => each.name === name);
    return {
      name,
      files: application?.files ?? ["compose.yaml"],
      env: {
        HOST: `${name}.internal`,
        ...(application?.variables("production") ?? { POSTGRES_PASSWORD: "secret" }),
      },
      release(checkout, version) {
        cpSync(join(EXAMPLES, name), checkout.dir, { recursive: true });
        application?.release(checkout, version);
      },
    };
  });

const parity: Project = {
  name: "parity",
  files: ["compose.yaml"],
  env: {},
  release(checkout, version) {
    for (const [path, text] of Object.entries(shopFiles({ version }))) checkout.write(path, text);
  },
};

function checkoutIn(dir: string): Checkout {
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  };
  const replace: Checkout["replace"] = (path, from, to) =>
    write(path, readFileSync(join(dir, path), "utf8").replace(from, to));
  return { dir, write, replace };
}

describe("good work needs no acceptance", function () {
  this.timeout(300_000);
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "creel-project-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  for (const { name, files, env, release } of [...examples, parity])
    it(`${name}: a first deployment, the same again, and an update`, async () => {
      const stackTags = { add: async () => {}, forget: async () => {}, has: async () => true };
      using cluster = new Cluster(1, { managers: 1, workers: name === "patroni" ? 2 : 0 }, { stackTags });
      const { world } = cluster;
      await world.setUp();
      for (const { engine } of world.machines) {
        const { onStart } = engine;
        // The one job that a deployment waits for.
        engine.onStart = (container) => {
          onStart(container);
          if (container.name.startsWith(`${name}_migrate.`))
            world.time.after(1_000, () => engine.exit(container.id, 0));
        };
      }
      const folder = join(root, name);
      const creel = async (...args: string[]): Promise<{ exitCode: number; output: string }> => {
        const workstation = {
          env,
          folder,
          commitOf: async () => undefined,
          repositoryOf: () => "git.example/team/app",
          treeOf: () => undefined,
        };
        const outcome = await world.waitFor(cluster.creel(args, workstation), 600_000);
        return outcome ?? assert.fail(world.failure ?? "the command does not end");
      };
      const up = [
        "up",
        "--no-build",
        "--pull=always",
        "--now",
        ...files.flatMap((file) => ["-f", join(folder, file)]),
      ];
      const deploy = async (version: number): Promise<void> => {
        release(checkoutIn(folder), version);
        const { exitCode, output } = await creel(...up);
        assert.equal(exitCode, 0, output);
      };
      const history = () => deploymentsOf(world.view()!, name);
      await deploy(1);
      await deploy(1);
      // Every image has a new version. The registry stands in for builds.
      for (const { spec } of world.view()!.services())
        await cluster.prepare({
          actor: "registry",
          isBackground: false,
          words: ["push", spec.task.container.image.replace(/@.*/, "")],
        });
      await deploy(2);
      assert.ok(
        history()
          .at(-1)
          ?.changes.some(({ kind, action }) => kind === "service" && action === "update"),
      );
      assert.deepEqual(
        history().flatMap(({ losses }) => losses),
        [],
      );
    });
});
