import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { startBrowser, startDashboard } from "../../../tools/src/dashboard.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../../src/clients/cli.ts";
import { type PreviewResult, tracesOfStack, upPreview } from "../../src/clients/previews.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { copyDjango, djangoImages } from "../../src/images/django.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { ask, type Question, siteAuthority } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const MARKER = "production-marker";
const [STAGING, PRODUCTION] = ["https://staging.notes.internal", "https://notes.internal"];

async function visit(lab: Lab, url: string, question: Question = {}): Promise<Record<string, unknown>> {
  const ca = await siteAuthority(lab);
  const answer = () => ask(lab.node("node1").address, url, { ca, ...question });
  return await eventually(
    `${url} answers`,
    async () => {
      const { status, body } = await answer();
      assert.equal(status, 200, body);
      return JSON.parse(body);
    },
    300_000,
  );
}

function upload(lab: Lab, site: string, text: string): Promise<unknown> {
  const body = `--b\r\nContent-Disposition: form-data; name="file"; filename="note.txt"\r\n\r\n${text}\r\n--b--\r\n`;
  const headers = {
    "content-type": "multipart/form-data; boundary=b",
    "content-length": String(body.length),
  };
  return visit(lab, `${site}/upload`, { method: "POST", headers, body });
}

/**
 * The total seconds that the database, the migration and the site took to start in sequence, according to their own
 * logs.
 */
async function secondsOfPrograms(lab: Lab, stack: string): Promise<number> {
  type Container = { Id: string; Names: string[] };
  const containers = await lab.rest("node1").get<Container[]>("/containers/json?all=1");
  const lasted = async (key: string, ready?: RegExp): Promise<number> => {
    const { Id } =
      containers.find(({ Names }) => Names[0]?.startsWith(`/${stack}_${key}.`)) ?? assert.fail(key);
    const { State } = await lab
      .rest("node1")
      .get<{ State: Record<string, string> }>(`/containers/${Id}/json`);
    const { stdout, stderr } = await creel(lab).run(["logs", "-t", Id]);
    const line = ready && `${stdout}\n${stderr}`.split("\n").find((each) => ready.test(each));
    return Date.parse(line?.split(" ")[0] ?? State.FinishedAt ?? "") - Date.parse(State.StartedAt ?? "");
  };
  const all = await Promise.all([lasted("db", /ready to accept/), lasted("migrate"), lasted("web", /GET /)]);
  return all.reduce((sum, ms) => sum + ms) / 1000;
}

describe("a team with a Django project", function () {
  this.timeout(1_800_000);
  const [test, prod] = [useLab({ nodes: 1 }), useLab({ nodes: 1 })];

  it("sets it up, promotes staging to another cluster, and gives branches previews", async () => {
    const config = join(test.lab.dir, "projects", ".docker");
    mkdirSync(config, { recursive: true });
    const images = await djangoImages();
    for (const { lab } of [test, prod]) takeOffline(lab);
    await Promise.all([test, prod].map(({ lab }) => loadEverywhere(lab, images)));
    const deployer = ["--role", "deployer", "--stack"];
    await addUser(test.lab, config, "test", ...deployer, "notes-staging");
    await addUser(test.lab, config, "ci", ...deployer, "notes-preview-*");
    await addUser(prod.lab, config, "prod", ...deployer, "notes");

    const notes = new Project(test.lab, "notes").write({ ".gitignore": ".env\nsecrets\n" });
    notes.node = undefined;
    copyDjango(notes.dir);
    const git = (...args: string[]) =>
      execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@example.org", ...args], {
        cwd: notes.dir,
      });
    const commit = (subject: string) => [git("add", "."), git("commit", "-qm", subject)];
    const edit = (file: string, from: RegExp, to: string) => {
      const text = readFileSync(join(notes.dir, file), "utf8");
      assert.match(text, from);
      notes.write({ [file]: text.replace(from, to) });
    };
    // otherwise each change to it below would trigger a new build
    edit(".dockerignore", /^media$/m, "media\ncreel.yaml");
    git("init", "-qb", "main");
    commit("Keep notes");
    await notes.ok(
      ...["init", "-y", "--hostname", "notes.internal", "--staging-hostname", "staging.notes.internal"],
      ...[
        "--preview-domain",
        "preview.internal",
        "--context",
        "prod",
        "--staging-context",
        "test",
        "--ci",
        "github",
      ],
    );
    // CI has its own deployer under the name of that context; here both are on one machine
    edit("creel.yaml", /^previews:\n {2}context: test/m, "previews:\n  context: ci\n  copy_from: staging");
    commit("Deploy with Creel");
    for (const name of ["production", "staging", "previews"]) {
      const [secret, greeting] = name === "production" ? [MARKER, MARKER] : ["for-tests", name];
      const values = `POSTGRES_PASSWORD=${secret}\nDJANGO_KEY=${secret}\nGREETING=${greeting}\nALLOWED_HOSTS=*\n`;
      await notes
        .write({ "../values.env": values })
        .ok("env", "set", "-e", name, "--from-file", "../values.env");
    }

    await notes.ok("up", "-e", "staging");
    assert.doesNotMatch(await notes.ok("up", "-e", "production", "--from", "staging"), /Building/);
    const digestIn = async (name: string) =>
      /@sha256:\w+/.exec(await notes.ok("-e", name, "service", "inspect", "web"))?.[0] ?? assert.fail(name);
    assert.equal(await digestIn("production"), await digestIn("staging"));
    await upload(test.lab, STAGING, "three staging words");
    for (let i = 0; i < 2; i++) await upload(prod.lab, PRODUCTION, MARKER);
    assert.equal((await visit(prod.lab, `${PRODUCTION}/about`)).greeting, MARKER);

    await new FolderRepository(test.lab).init();
    await creel(test.lab).ok("backup", "run", "notes-staging_pgdata", "notes-staging_media");
    const refused = await notes.run(["up", "--preview", "pr-1", "--json"]);
    assert.match(JSON.parse(refused.stdout).Error, /may not start from the backups of stack notes-staging/);
    await creel(test.lab).ok("preview", "update", "--allow-copy", "notes-preview=notes-staging");
    const first = await upPreview(notes, "pr-1");
    assert.equal(first.Address, "https://pr-1.preview.internal");
    assert.equal((await visit(test.lab, `${first.Address}/note/1`)).size, "three staging words".length);

    edit("creel.yaml", /^ {2}copy_from: staging\n/m, "");
    const began = Date.now();
    const newAddress = async () =>
      (await test.lab.rest("node1").get<{ Addresses: string[] }[]>("/creel/previews"))
        .flatMap(({ Addresses }) => Addresses)
        .find((address) => address !== first.Address);
    const [second, servedAt] = await Promise.all([
      upPreview(notes, "feature/Ünchanged build"),
      until("a second address", newAddress, 300_000, 500)
        .then((address) => visit(test.lab, `${address}/about`))
        .then(Date.now),
    ]);
    const seconds = [(servedAt - began) / 1000, await secondsOfPrograms(test.lab, second.Stack)];
    console.log(
      "      a second preview was served after %d s, of which its programs needed %d s",
      ...seconds,
    );
    edit("app/views.py", /"v1"/, '"v2"');
    commit("Say v2");
    const third = await upPreview(notes, "pr-3");

    const seen = async ({ Address }: PreviewResult) => {
      const { version, notes: count, greeting } = await visit(test.lab, `${Address}/about`);
      return [version, count, greeting];
    };
    await upload(test.lab, first.Address, "only here");
    assert.deepEqual(await Promise.all([first, second, third].map(seen)), [
      ["v1", 2, "previews"],
      ["v1", 0, "previews"],
      ["v2", 0, "previews"],
    ]);
    assert.equal((await visit(test.lab, `${STAGING}/about`)).notes, 1);
    for (const { Name } of [first, second, third]) {
      const all = await notes.ok(
        "stack",
        "exec",
        "--preview",
        Name,
        "web",
        "sh",
        "-c",
        "env; grep -rs '' /run/secrets /app/media",
      );
      assert.match(all, /django_key:for-tests/);
      assert.doesNotMatch(all, new RegExp(MARKER));
    }
    assert.doesNotMatch(await creel(test.lab).ok("job", "ls"), /notes-preview.*nightly/);
    assert.match(await notes.fails("-c", "ci", "service", "logs", "notes-staging_web"), /may not/);

    // all of it sleeps, and a request wakes it with its data
    edit("creel.yaml", /^previews:/m, "previews:\n  idle: 1s");
    edit("app/views.py", /"v2"/, '"v1"');
    await upPreview(notes, first.Name);
    const runs = async () =>
      (await creel(test.lab).ok("ps", "--format", "{{.Names}}")).includes(`${first.Stack}_`);
    await until("the first preview sleeps", async () => !(await runs()), 300_000, 1_000);
    assert.deepEqual(await seen(first), ["v1", 2, "previews"]);

    const dashboard = await startDashboard([
      "-H",
      `unix://${test.lab.socket("node1")}`,
      "dashboard",
      "--no-open",
    ]);
    const browser = await startBrowser();
    try {
      const page = await browser.newPage({ viewport: { width: 1400, height: 900 } });
      page.setDefaultTimeout(120_000);
      await page.goto(dashboard.address);
      await page
        .getByRole("link", { name: /^Stacks/ })
        .first()
        .click();
      const rows = page.getByLabel("Table of environments and previews of notes").locator("tbody tr");
      await rows.nth(3).waitFor();
      const texts = (await rows.allInnerTexts()).map((text) => text.replace(/\s+/g, " "));
      assert.match(
        texts[0] ?? "",
        /^staging environment .* staging.notes.internal \w{7,} Deploy with Creel .* ago/,
      );
      assert.match(texts[3] ?? "", /^pr-3 preview .* pr-3.preview.internal \w{7,} Say v2 .* in \d days$/);
    } finally {
      await browser.close();
      await dashboard.stop();
    }

    edit("app/views.py", /"v1"/, '"v2"');
    await notes.run(["up", "--preview", third.Name, "--expires", "1s"]);
    await until(
      "pr-3 has expired",
      async () => (await tracesOfStack(test.lab, third.Stack)).length === 0,
      300_000,
      1_000,
    );
    await notes.ok("down", "--preview", first.Name);
    await until("pr-1 is gone", async () => (await tracesOfStack(test.lab, first.Stack)).length === 0);
    assert.equal(await notes.ok("preview", "ls", "-q"), second.Name);
    assert.deepEqual(await seen(second), ["v1", 0, "previews"]);
    assert.equal((await visit(test.lab, `${STAGING}/about`)).notes, 1);
  });
});
