import { TestBuilds } from "../../src/images/builds.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { COMMANDS } from "./rows/commands.ts";
import { CONFIG } from "./rows/config.ts";
import { FILES } from "./rows/files.ts";
import { testRows } from "./rows/row.ts";

describe("instructions of a Dockerfile", () => {
  const fixture = useSharedEngine();
  let builds: TestBuilds;

  before(async () => {
    builds = await TestBuilds.create(fixture.lab);
    builds.serve(fixture.lab);
  });

  testRows([...FILES, ...COMMANDS, ...CONFIG], () => builds);
});
