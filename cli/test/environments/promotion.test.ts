import assert from "node:assert/strict";
import type { Deployment } from "@creel/shared/api/stacks";
import type { Model } from "../../src/compose/model.ts";
import { buildDifferences } from "../../src/environments/build-differences.ts";
import {
  checkOneRelease,
  chooseImages,
  type PromotedImages,
  withoutUndoneCanaries,
} from "../../src/environments/promotion.ts";

const RUNNING = {
  test_web: "test_web:latest@sha256:1",
  test_db: "postgres:17@sha256:2",
  test_mail: "mailpit:latest@sha256:3",
  test_loose: "redis:7",
};

function choose(services: Model["services"]): PromotedImages {
  const source = { name: "staging", stack: "test", images: new Map(Object.entries(RUNNING)) };
  return chooseImages(source, "prod", { services } as Model, Object.keys(services));
}

describe("a promotion", () => {
  const build = { context: "/app" };
  it("gives services the images that they run in the other environment", () => {
    const { built, named, warnings } = choose({
      web: { build, image: "app" },
      nightly: { build },
      worker: { image: "app:latest" },
      db: { image: "postgres:17" },
      replica: { image: "postgres:17" },
    });
    const [web, db] = [RUNNING.test_web, RUNNING.test_db];
    assert.deepEqual(Object.fromEntries(built), { web, nightly: web, worker: web });
    assert.deepEqual(Object.fromEntries(named), { db, replica: db });
    assert.deepEqual(warnings, []);
  });
  it("names the build settings that differ", () => {
    const stack = (name: string) => {
      const args = { API_URL: name, SAME: "1", BARE: null };
      const services: Model["services"] = { web: { build: { ...build, args, target: name, tags: [name] } } };
      return { model: { services } as Model, lookup: () => name };
    };
    assert.deepEqual(buildDifferences(stack("a"), stack("a"), ["web"]), []);
    assert.deepEqual(buildDifferences(stack("a"), stack("b"), ["web"]), [
      "web.build.args.API_URL",
      "web.build.args.BARE",
      "web.build.target",
    ]);
    assert.deepEqual(buildDifferences(stack("a"), stack("b"), ["web"], ["BARE", "API", "target"]), [
      "web.build.args.API_URL",
      "web.build.target",
    ]);
  });
  it("does not promote an image from a different repository", () => {
    const { named, warnings } = choose({ mail: { image: "postfix" } });
    assert.equal(named.size, 0);
    assert.match(warnings.join(), /staging does not run postfix:latest/);
  });
  it("refuses to build, to change a tag, and an image that has no digest", () => {
    assert.throws(() => choose({ web: { build }, api: { build: { context: "/api" } } }), /no image for api/);
    assert.throws(() => choose({ db: { image: "postgres:16" } }), /runs postgres:17 as db/);
    assert.throws(() => choose({ loose: { image: "redis:7" } }), /without a digest/);
  });
});

describe("the source of a promotion", () => {
  const completed = { State: "completed" };
  const failed = { State: "failed" };
  const mixed = { ...completed, Skipped: ["test_web"] };
  function check(...oldestFirst: object[]): void {
    const history = oldestFirst.map((each, i) => ({ ...each, Number: i + 1 }) as Deployment).reverse();
    checkOneRelease("staging", history, history[0]);
  }

  it("must not have a service that a rollback has skipped", () => {
    assert.throws(() => check(completed, mixed), /has skipped test_web, .* creel up -e staging$/);
    check(mixed, completed);
  });

  it("is its earlier release after a canary was rolled back, without that canary's jobs", () => {
    const services = [
      { Spec: { Name: "web", Mode: { Replicated: {} } } },
      { Spec: { Name: "migrate", Mode: { ReplicatedJob: {} } } },
    ] as Parameters<typeof withoutUndoneCanaries>[1];
    const after = (web: string, State = "ended") => {
      const canary = {
        Number: 2,
        State: "failed",
        Canary: { State },
        Changes: ["migrate", "web"].map((Name) => ({ Kind: "service", Name })),
        Steps: [
          { Service: "migrate", State: "done" },
          { Service: "web", State: web },
        ],
      };
      const history = [canary, { Number: 1, State: "completed" }] as Parameters<
        typeof withoutUndoneCanaries
      >[0];
      const left = withoutUndoneCanaries(history, services);
      return [left.history[0]?.Number, ...left.services.map(({ Spec }) => Spec.Name)];
    };
    assert.deepEqual(after("undone"), [1, "web"]);
    assert.deepEqual(after("failed"), [2, "web", "migrate"]);
    assert.deepEqual(after("undone", "promoted"), [2, "web", "migrate"]);
  });

  it("must not have a canary", () => {
    const running = { State: "running", Canary: { State: "holding" } };
    assert.throws(() => check(completed, running), /deployment 2 of staging is a canary/);
    check(completed, { ...completed, Canary: { State: "promoted" } });
  });

  it("gets a rollback with a target as advice after a failure, if that leads to one release", () => {
    assert.throws(() => check(completed, completed, failed, failed), /creel stack rollback -e staging 2$/);
    assert.throws(() => check(failed), /has failed.* creel up -e staging$/);
    assert.throws(() => check(completed, mixed, failed), /has failed.* creel up -e staging$/);
  });
});
