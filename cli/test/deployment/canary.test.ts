import assert from "node:assert/strict";
import type { Canary } from "@creel/shared/api/canaries";
import { Command } from "commander";
import { stackCommand } from "../../src/commands/stack/report/canary.ts";
import { isLive } from "../../src/commands/stack/report/live.ts";
import { up } from "../../src/commands/stack/up/command.ts";
import type { UpOptions } from "../../src/commands/stack/up/options.ts";
import { runUp } from "../../src/commands/stack/up/stages.ts";
import type { Context } from "../../src/context.ts";
import { parseShare } from "../../src/options/share.ts";
import { canaryLines } from "../../src/output/canary.ts";
import type { StackEnvironment } from "../../src/stack-environment.ts";
import { canary, deployment, step } from "./support.ts";

describe("a canary in the command line", () => {
  const lines = (more: Partial<Canary>): string[] =>
    canaryLines("s", 2, canary(more)).map((line) => line.trim().replace(/ {2,}/g, " | "));

  it("takes a share only with its sign", () => {
    assert.deepEqual(["0%", "0.25%", "10%", "100%"].map(parseShare), [0, 0.25, 10, 100]);
    for (const text of ["", "%", "10", "0.1", "-1%", "100.5%", "1e1%", "0.001%", "10 %", "production"])
      assert.throws(() => parseShare(text), /from 0% to 100%/, text);
  });

  it("has both versions' figures, and does not show unknown ones or a rare error as zero", () => {
    const Old = { Requests: 90_000, Errors: 1, MedianMs: 0.42, P95Ms: 1_260 };
    const Services = [
      { Name: "web", Replicas: 1, Old, New: { Requests: 0, Errors: 0 } },
      { Name: "api", Replicas: 1 },
    ];
    assert.deepEqual(lines({ Services }).slice(3, 7), [
      "web | old | 90000 | 1 (0.0011%) | 0.42ms | 1.3s",
      "web | new | 0 | - | - | -",
      "api | old | unknown | unknown | unknown | unknown",
      "api | new | unknown | unknown | unknown | unknown",
    ]);
  });

  it("names the share that is served, not the one that was asked for", () => {
    const head = (more: Partial<Canary>) => lines(more)[0]?.replace("The canary of s, deployment 2, ", "");
    assert.equal(head({ State: "starting", Percent: 50 }), "gets 10% of the visitors, and will get 50%");
    assert.equal(head({ Percent: 0, ServedPercent: 0 }), "gets 0% of the visitors");
    assert.equal(head({ State: "ended", ServedPercent: undefined }), "ended before it had visitors");
    assert.equal(
      head({ State: "promoted", PromotedBy: "ana" }),
      "was promoted by ana at 10% of the visitors",
    );
  });

  it("is refused with the options that contradict it", async () => {
    for (const option of ["--now", "--until-live", "--from-docker"]) {
      const command = new Command("up").exitOverride().configureOutput({ writeErr: () => {} });
      up(command, () => async () => {});
      await assert.rejects(
        command.parseAsync(["--canary=10%", option], { from: "user" }),
        new RegExp(`--canary.* cannot be used with option '${option}`),
      );
    }
    const context = { environment: { preview: "fix" } } as unknown as Context;
    await assert.rejects(runUp(context, [], { canary: 0 } as UpOptions), /cannot be combined with --preview/);
  });

  it("is not live before its promotion", () => {
    const at = (State: Canary["State"]) =>
      isLive(deployment([step("running", { Ready: true })], { Canary: canary({ State }) }));
    assert.deepEqual([at("starting"), at("holding"), at("promoted")], [false, false, true]);
  });

  it("suggests commands that reach the same stack and cluster", () => {
    const of = (environment?: Partial<StackEnvironment>) =>
      stackCommand(
        { globalOptions: { context: "prod" }, environment: environment as StackEnvironment },
        "promote",
        "s",
      );
    assert.equal(of(), "creel --context prod stack promote s");
    assert.equal(of({ name: "live", context: "prod" }), "creel stack promote -e live");
    assert.equal(of({ name: "live" }), "creel --context prod stack promote -e live");
  });
});
