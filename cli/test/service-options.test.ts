import assert from "node:assert/strict";
import { SERVICE_OPTIONS, type ServiceOption } from "@creel/shared/api/service-options";
import { Command } from "commander";
import { flagOf } from "../src/commands/service/option-flags.ts";
import { stackSpecs } from "../src/compose/convert/stack.ts";
import { IGNORED } from "../src/compose/read/service.ts";
import { loadOne } from "./compose/support.ts";

const IN_COMPOSE = { flag: "true", bytes: "1m", text: "a", numbers: "0-1", devices: "[/dev/fuse]" };

describe("the table of a service's options", () => {
  for (const { name, type, composeKey, choice } of SERVICE_OPTIONS)
    it(`takes ${composeKey} from a compose file`, () => {
      assert.ok(!IGNORED.includes(composeKey), `remove ${composeKey} from IGNORED`);
      const stack = loadOne(
        `services: {web: {image: a, ${composeKey}: ${choice?.values[0] ?? IN_COMPOSE[type]}}}`,
      );
      assert.ok(stackSpecs("shop", stack).services[0]?.TaskTemplate.ContainerSpec[name]);
    });

  it("leaves a --no-* flag off by default", () => {
    const row = { ...SERVICE_OPTIONS[0], type: "flag", flag: ["no-swap", "", "never swap"] } as ServiceOption;
    const valueAfter = (...args: string[]): unknown =>
      new Command().addOption(flagOf(row)).parse(args, { from: "user" }).opts()[flagOf(row).attributeName()];
    assert.deepEqual([valueAfter(), valueAfter("--no-swap")], [undefined, true]);
  });
});
