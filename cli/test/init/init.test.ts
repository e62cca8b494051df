import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { parse } from "yaml";
import type { Model } from "../../src/compose/model.ts";
import { environmentNamed, previewNamed } from "../../src/environments/file.ts";
import { loadEnvironment } from "../../src/environments/load.ts";
import { portEntries } from "../../src/environments/ports.ts";
import type { InitOptions, Prompter } from "../../src/init/answers.ts";
import { type InitPlan, planInit } from "../../src/init/plan.ts";

const DOCKERFILE = { Dockerfile: "FROM busybox\nEXPOSE 8000\n" };
const ALL = {
  hostname: "shop.example",
  stagingHostname: "staging.example",
  previewDomain: "preview.example",
};

describe("creel init", () => {
  let root = "";
  let folder = "";
  beforeEach(() => {
    root = realpathSync(mkdtempSync(join(tmpdir(), "creel-init-")));
    folder = join(root, "shop");
  });
  afterEach(() => rmSync(root, { recursive: true }));

  function write(files: Record<string, string>): void {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
  }
  async function init(o: InitOptions, ask?: Prompter): Promise<InitPlan> {
    const plan = await planInit(folder, o, undefined, ask);
    write(Object.fromEntries(plan.files));
    return plan;
  }
  const modelOf = (name: string, ...values: string[]): Model =>
    loadEnvironment(environmentNamed(name, folder), { clusterValues: new Set(values) }, { env: {}, folder })
      .model;

  it("warns about hosts that production would lose, and asks for a review of the copy for staging", async () => {
    write({
      "compose.yaml": `services:
  web: {image: x, env_file: .env, labels: {creel.http.hosts: "shop.example,www.shop.example", creel.http.port: "80"}}`,
      "compose.prod.yaml": "services: {web: {environment: {DATABASE: production}}}",
    });
    const { notes, steps } = await init({ ...ALL, ci: "none" });
    assert.match(notes.join("\n"), /Production will not serve www.shop.example unless/);
    assert.match(notes.join("\n"), /\.env is missing: store its variables/);
    assert.match(steps.join("\n"), /Check that compose.staging.yaml, a copy of compose.prod.yaml/);
  });

  it("creates a site from a Dockerfile interactively", async () => {
    write(DOCKERFILE);
    const lines = [
      "",
      "prod",
      "no host",
      "shop.example",
      "",
      "staging.example",
      "preview.example",
      "test",
      "gitlab",
      "",
    ];
    const questions: string[] = [];
    const { files } = await init(
      {},
      async (question) => lines[questions.push(question) - 1] ?? assert.fail(question),
    );
    assert.equal(questions.length, lines.length);
    assert.match(questions[3] ?? "", /^"no host" is not a hostname/);
    assert.deepEqual(
      [...files.keys()],
      [
        "compose.yaml",
        "compose.creel.yaml",
        "compose.creel-staging.yaml",
        "creel.yaml",
        ".dockerignore",
        ".gitlab-ci.yml",
      ],
    );
    const labels = (hosts: string) => ({ "creel.http.hosts": hosts, "creel.http.port": "8000" });
    assert.deepEqual(modelOf("production").services.web?.deploy?.labels, labels("shop.example"));
    assert.deepEqual(modelOf("staging").services.web?.deploy?.labels, labels("staging.example"));
    const { stack, context, variables } = previewNamed("pr-1", folder);
    assert.deepEqual(
      [stack, context, variables],
      ["shop-preview-pr-1", "test", { SITE_HOST: "pr-1.preview.example" }],
    );
  });

  it("replaces the files that CI lacks by the cluster's values, and copies none", async () => {
    write({
      "docker-compose.yml": `services:
  app: {image: "app:$TAG", ports: ["80:3000", "2222:22"], env_file: [public.env, .env], secrets: [api-key]}
  db: {image: postgres, ports: ["5432:5432"], environment: {PASSWORD: "$DB_PASSWORD"}}
secrets: {api-key: {file: key.txt}}`,
      "docker-compose.override.yml": "services: {laptop: {image: x}}",
      ".env": "COMPOSE_PROJECT_NAME=running\nDB_PASSWORD=marker\nTAG=marker\nEMPTY=",
      "public.env": "COLOUR=red",
      "key.txt": "marker",
    });
    execFileSync("git", ["init", "-q"], { cwd: folder });
    execFileSync("git", ["add", "public.env"], { cwd: folder });
    const plan = await init({ ...ALL, publish: "app:22" });
    assert.doesNotMatch(JSON.stringify([...plan.files, plan]), /marker/);
    const steps = plan.steps.join("\n");
    assert.match(
      steps,
      /Add TAG under variables[\s\S]*values of API_KEY, DB_PASSWORD in[\s\S]*use port 2222 of app:/,
    );

    for (const name of [".env", "key.txt"]) rmSync(join(folder, name));
    write({
      "creel.yaml": plan.files.get("creel.yaml")?.replace("variables:", "variables:\n      TAG: v1") ?? "",
    });
    const { services, secrets } = modelOf("production", "DB_PASSWORD", "API_KEY");
    assert.equal(environmentNamed("production", folder).stack, "running");
    assert.deepEqual(Object.keys(services), ["app", "db"]);
    assert.deepEqual(services.app?.environment, {
      COLOUR: "red",
      DB_PASSWORD: placeholderFor("DB_PASSWORD"),
      TAG: "v1",
      EMPTY: "",
    });
    assert.deepEqual(
      services.app?.ports?.map(({ published }) => published),
      [2222],
    );
    assert.equal(services.app?.deploy?.labels?.["creel.http.port"], "3000");
    assert.deepEqual(secrets, { "api-key": { environment: "API_KEY" } });
  });

  it("keeps different values of one name apart, and the order of env files", async () => {
    write({
      "compose.yaml": `services:
  web: {image: x, env_file: [web.env, public.env], environment: {LEVEL: "\${MODE:-info}"}, secrets: [url]}
  worker: {image: x, env_file: worker.env}
secrets: {url: {file: url.txt}}`,
      ".env": "DOMAIN=marker",
      "web.env": "URL=marker1\nSAME=marker\nCOLOUR=marker",
      "worker.env": "URL=marker2\nSAME=marker\nMODE=marker\nnode.name=marker",
      "public.env": "COLOUR=red\nMAIL=a@$DOMAIN",
      "url.txt": "marker3",
    });
    execFileSync("git", ["init", "-q"], { cwd: folder });
    execFileSync("git", ["add", "public.env"], { cwd: folder });
    const plan = await init({});
    assert.doesNotMatch(JSON.stringify([...plan.files, plan]), /marker|WARNING/);
    assert.match(plan.notes.join(), /URL of worker.env is called WORKER_URL/);
    const names = ["DOMAIN", "SAME", "SECRET_URL", "URL", "WORKER_MODE", "WORKER_NODE_NAME", "WORKER_URL"];
    assert.match(plan.steps.join(), new RegExp(`values of ${names.join(", ")} in`));
    const { web, worker } = modelOf("production", ...names).services;
    assert.deepEqual(
      [web?.environment?.URL, worker?.environment?.URL, web?.environment?.COLOUR, web?.environment?.LEVEL],
      [placeholderFor("URL"), placeholderFor("WORKER_URL"), "red", "info"],
    );
  });

  const DEVELOPMENT = `services:
  web: {build: ., image: acme/shop, ports: ["8000:8000", "9229:9229"]}
  db: {image: redis, ports: ["6379:6379"]}
  mail: {image: mail, ports: ["25:25"]}`;
  const production = { "compose.prod.yaml": 'services: {mail: {ports: ["25:25"]}}' };
  const site = { hostname: "shop.example" };
  const choices: [string, InitOptions, Record<string, string>, string[]][] = [
    ["nothing beside a route", site, {}, []],
    ["the site's port without a route", {}, {}, ["web:8000"]],
    ["the ports of a production file", site, production, ["mail:25"]],
    [
      "the ports that the user chose",
      { ...site, publish: "db, web:9229" },
      production,
      ["web:9229", "db:6379"],
    ],
    ["nothing if the user says so", { publish: "none" }, production, []],
  ];
  for (const [title, o, files, published] of choices)
    it(`publishes ${title}, also after a port is added for development`, async () => {
      write({ "compose.yaml": DEVELOPMENT, ...files });
      await init(o);
      write({ "compose.yaml": `${DEVELOPMENT}\n  search: {image: search, ports: ["9200:9200"]}` });
      const model = modelOf("production");
      assert.deepEqual(portEntries(model), published);
      assert.equal(model.services.search?.restart, "always");
    });

  it("asks which ports are public, builds from the commit, and keeps the login from previews", async () => {
    write({ "compose.yaml": DEVELOPMENT });
    const lines = ["db:5432", "mail:25"];
    const asked: string[] = [];
    await init(
      ALL,
      async (question) => (/Ports to open/.test(question) && lines[asked.push(question) - 1]) || "",
    );
    assert.match(asked[0] ?? "", /\(web:9229, db:6379, mail:25\) \[none\]/);
    assert.match(asked[1] ?? "", /^"db:5432" is not a list of the published ports/);
    const { publish, sendsLogin } = environmentNamed("production", folder);
    assert.deepEqual(
      [publish, sendsLogin, previewNamed("a", folder).sendsLogin],
      [["mail:25"], true, undefined],
    );
    assert.equal(modelOf("production").services.web?.pull_policy, "build");
  });

  it("warns of the open ports of a file from an earlier release, and of entries that match no port", async () => {
    write({ "compose.yaml": DEVELOPMENT.replace('"25:', '"127.0.0.1:25:') });
    const text = (await init({})).files.get("creel.yaml") ?? "";
    const loadWith = (line: string) => {
      write({ "creel.yaml": text.replace(/publish: .*/, line) });
      const { model, warnings } = loadEnvironment(
        environmentNamed("production", folder),
        {},
        { env: {}, folder },
      );
      return [portEntries(model).length, warnings.join()].join(" ");
    };
    assert.match(loadWith(""), /^4 .* opens web:8000, web:9229, db:6379 to anyone .* publish: \[\]$/);
    assert.match(loadWith("publish: [web:80, db]"), /^1 .* has web:80, which matches no/);
    assert.equal(loadWith("publish:"), "0 ");
    assert.throws(() => loadWith("publish: ['80:80/tcp']"), /must be a service/);
  });

  it("passes later variables to the readers of .env, but no secret and no value of another file", async () => {
    write({
      "compose.yaml": `services:
  web: {image: x, env_file: .env, environment: {MODE: fixed}}
  db: {image: x, env_file: db.env, secrets: [key]}
secrets: {key: {environment: KEY}}`,
      ".env": "URL=1",
      "db.env": "ROOT_PASSWORD=2\nURL=3",
    });
    await init({});
    const { web, db } = modelOf(
      "production",
      "URL",
      "DB_URL",
      "ROOT_PASSWORD",
      "KEY",
      "MODE",
      "NEW",
    ).services;
    assert.deepEqual(web?.environment, {
      MODE: "fixed",
      URL: placeholderFor("URL"),
      NEW: placeholderFor("NEW"),
    });
    assert.deepEqual(Object.keys(db?.environment ?? {}), ["ROOT_PASSWORD", "URL"]);
  });

  it("keeps the profiles of .env", async () => {
    write({
      "compose.yaml":
        "services: {web: {image: x}, a: {image: x, profiles: [a]}, b: {image: x, profiles: [b]}}",
      ".env": "COMPOSE_PROFILES=a",
    });
    await init(ALL);
    assert.deepEqual(Object.keys(modelOf("production").services), ["web", "a"]);
    assert.deepEqual(previewNamed("pr-1", folder).profiles, ["a"]);
  });

  it("stops if the project would resolve differently", async () => {
    write({
      "compose.yaml": "include: [db/compose.yaml]",
      "db/compose.yaml": `services: {db: {image: "postgres:\${MAJOR:-17}"}}`,
      "db/.env": "MAJOR=15",
    });
    await assert.rejects(init({}), /would change services\.db\.image\./);
    write({ ".env": "COMPOSE_FILE=db/compose.yaml" });
    await assert.rejects(init({}), /COMPOSE_FILE selects/);
  });

  for (const name of ["notes", "board", "wordpress", "gitea"])
    it(`finds no difference in the example ${name}`, async () => {
      cpSync(join(import.meta.dirname, "../../../deploy/examples", name), folder, { recursive: true });
      assert.doesNotMatch((await init({ ...ALL, ci: "github" })).notes.join("\n"), /WARNING|cannot be read/);
    });

  const withArgument = (argument: string): string => `web: {build: {args: [${argument}]}}`;
  for (const [what, staging, production, source] of [
    ["equal builds", withArgument("A=1"), withArgument("A=1"), "--from staging"],
    ["different arguments", withArgument("A=1"), withArgument("A=2"), "--build"],
    ["an argument with the host", withArgument("A=$SITE_HOST"), withArgument("A=$SITE_HOST"), "--build"],
    ["an argument without a value yet", withArgument("A"), withArgument("A"), "--build"],
    ["a further service with the same build", "", "job: {build: .}", "--from staging"],
    ["a further build", "", "job: {build: ./job}", "--build"],
    ["different tags", "db: {image: 'db:2'}", "db: {image: 'db:1'}", "--build"],
  ])
    it(`deploys production with ${source} for ${what}`, async () => {
      write({
        "compose.yaml": `services: {web: {build: ., image: "acme/shop:\${TAG:-latest}"}}`,
        "compose.staging.yaml": `services: {${staging}}`,
        "compose.prod.yaml": `services: {${production}}`,
      });
      const { files, steps } = await init({ ...ALL, ci: "gitlab" });
      assert.deepEqual(files.get(".gitlab-ci.yml")?.match(/creel up -e.*/g), [
        "creel up -e staging --build --prune --strict",
        `creel up -e production ${source} --prune --strict`,
      ]);
      assert.match(steps.join(), /--stack shop-staging --image acme\/shop --output/);
    });

  it("adds no merge request pipeline that would lack the project's tests, and inherits no script", async () => {
    write(DOCKERFILE);
    const own = (await init({ ...ALL, ci: "gitlab" })).files.get(".gitlab-ci.yml") ?? "";
    assert.match(JSON.stringify(parse(own).workflow.rules), /merge_request_event/);
    const rule = `if: '$CI_PIPELINE_SOURCE == "merge_request_event"'`;
    for (const [existing, hasThem] of [
      ["before_script: [bundle install]\ntest: {script: [rake]}", false],
      [`workflow: {rules: [{${rule}, when: never}, {when: always}]}`, false],
      [`workflow: {rules: [{${rule}}]}`, true],
    ] as const) {
      write({ ".gitlab-ci.yml": existing });
      const text = (await planInit(folder, {}, undefined, undefined)).files.get(".gitlab/creel.yml") ?? "";
      assert.equal(text.includes("merge_request_event"), hasThem, existing);
      for (const job of Object.values<{ inherit: { default: string[] } }>(parse(text)))
        assert.deepEqual(job.inherit.default, ["tags"]);
    }
  });

  it("reuses an existing route", async () => {
    const site = (hosts: string) => `services: {web: {labels: {creel.http.hosts: "${hosts}"}}}`;
    write({ "compose.yaml": "services: {web: {image: x}}", "compose.prod.yaml": site("$HOST") });
    await assert.rejects(init({}), /--hostname: a value is required/);
    assert.deepEqual([...(await init(ALL)).files.keys()], ["compose.staging.yaml", "creel.yaml"]);
    assert.equal(modelOf("staging").services.web?.labels?.["creel.http.hosts"], "staging.example");

    for (const name of ["creel.yaml", "compose.staging.yaml"]) rmSync(join(folder, name));
    write({ "compose.prod.yaml": site("old.example") });
    await init({ stagingHostname: "staging.example" });
    const hosts = ["production", "staging"].map(
      (name) => modelOf(name).services.web?.deploy?.labels?.["creel.http.hosts"],
    );
    assert.deepEqual(hosts, ["old.example", "staging.example"]);
  });

  it("overwrites nothing, and adds what is missing later", async () => {
    const own = {
      "compose.creel.yaml": "mine",
      ".gitlab-ci.yml": "mine",
      ".github/workflows/creel.yml": "mine",
    };
    write({ ...DOCKERFILE, ...own });
    const first = await init({ ...ALL, ci: "github" });
    assert.deepEqual(
      [...first.files.keys()],
      ["compose.yaml", "compose.creel-2.yaml", "compose.creel-staging.yaml", "creel.yaml", ".dockerignore"],
    );
    const second = await init({ ci: "gitlab" });
    assert.deepEqual([[...second.files.keys()], second.kept], [[".gitlab/creel.yml"], ["creel.yaml"]]);
    assert.equal((await init({ ...ALL, ci: "gitlab" })).files.size, 0);
    for (const name of Object.keys(own)) assert.equal(readFileSync(join(folder, name), "utf8"), "mine");
  });

  it("rejects invalid or ambiguous input", async () => {
    write({ "notes.txt": "" });
    await assert.rejects(init({}), /no Compose file or Dockerfile/);
    write({ "compose.yaml": "services: {a: {image: x}, b: {image: x}}" });
    await assert.rejects(init({ hostname: "shop.example" }), /--service: a value is required/);
    await assert.rejects(init({ previewDomain: "preview.example" }), /with --hostname/);
    for (const o of [
      { stack: "a b" },
      { context: "$(id)" },
      { hostname: "https://a" },
      { ci: "x" },
      { ci: "github", branch: 'a"b' },
    ])
      await assert.rejects(init(o), new RegExp(`--${Object.keys(o).at(-1)}: `));
  });

  it("keeps branch-controlled text out of commands, and gives previews only their own secret", async () => {
    write(DOCKERFILE);
    const { files } = await init({ ...ALL, ci: "github" });
    const github = parse(files.get(".github/workflows/creel.yml") ?? "").jobs;
    const gitlab = parse((await init({ ci: "gitlab" })).files.get(".gitlab-ci.yml") ?? "");
    const steps = Object.values<{ steps: { run?: string }[] }>(github).flatMap((job) => job.steps);
    assert.doesNotMatch(steps.map(({ run }) => run).join(), /\$\{\{/);
    assert.doesNotMatch(
      JSON.stringify([github, gitlab]),
      /head_ref|head\.ref|ref_name|REF_NAME|SOURCE_BRANCH|title/,
    );
    const previews = JSON.stringify([
      github.preview,
      github["remove-preview"],
      gitlab["preview-shop"],
      gitlab["remove-preview-shop"],
    ]);
    assert.deepEqual(new Set(previews.match(/CREEL_\w+/g)), new Set(["CREEL_CLIENT", "CREEL_PREVIEWS"]));
  });

  it("writes workflows that actionlint accepts [long]", async () => {
    assert.equal(
      spawnSync("actionlint", ["-version"]).status,
      0,
      "actionlint is missing: npm run test:long fetches it with micromamba",
    );
    execFileSync("git", ["init", "-q"], { cwd: root });
    const variants = {
      plain: {},
      all: ALL,
      two: { ...ALL, context: "prod", stagingContext: "test", branch: "1.0" },
    };
    for (const [name, o] of Object.entries(variants)) {
      folder = join(root, name);
      write(DOCKERFILE);
      await init({ ...o, ci: "github" });
      const { status, stdout, stderr } = spawnSync("actionlint", [`.github/workflows/creel-${name}.yml`], {
        cwd: root,
        encoding: "utf8",
      });
      assert.equal(status, 0, stdout + stderr);
    }
  });
});
