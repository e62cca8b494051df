// Django with PostgreSQL, Redis and a worker: deploy/examples/notes.
import assert from "node:assert/strict";
import { djangoImages } from "../../src/images/django.ts";
import { until } from "../../src/wait.ts";
import type { Application, BadRelease, Site } from "../application.ts";

const ACCOUNT = { username: "ann", password: "correct-horse" };

const migration = (after: string, sql: string): string => `from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("app", "${after}")]
    operations = [migrations.RunSQL("${sql}")]
`;

const edit = (path: string, from: string, to: string): BadRelease => ({
  apply: (checkout) => checkout.replace(path, from, to),
});

const python = (site: Site, code: string): Promise<string> =>
  site.exec("web", "python", "manage.py", "shell", "-c", code);

export const notes: Application = {
  name: "notes",
  files: ["compose.yaml", "compose.prod.yaml", "compose.backup.yaml"],
  variables: () => ({ POSTGRES_PASSWORD: "dev-password" }),
  images: djangoImages,
  databases: [{ service: "db", volume: "pgdata", process: /^postgres$/, hasContinuousBackup: true }],
  sharedWithPreviews: ["./.env", "./secrets/django_key"],
  secret: { name: "django_key", service: "web", loggedOut: /^not logged in/ },

  release(checkout, version) {
    checkout.replace("app/views.py", '"v1"', `"v${version}"`);
    for (let n = 2; n <= version; n++) {
      const after = n === 2 ? "0001_initial" : `v${n - 1}`;
      checkout.write(`app/migrations/v${n}.py`, migration(after, `ALTER TABLE app_note ADD v${n} integer`));
    }
  },

  badReleases: {
    crash: edit("config/wsgi.py", "import os", "import os, not_installed"),
    "server-error": edit(
      "app/views.py",
      "@login_required\ndef home(request):",
      "def home(request):\n    1 / 0",
    ),
    migration: {
      apply: (checkout) =>
        checkout.write("app/migrations/conflict.py", migration("0001_initial", "SELECT 1")),
    },
    "redirect-loop": edit("config/settings.py", 'LOGIN_URL = "/login"', 'LOGIN_URL = "/"'),
    "broken-login": edit("app/templates/login.html", "{% csrf_token %}", "{% csrf_tokn %}"),
  },

  async setUp(site) {
    const { username, password } = ACCOUNT;
    await python(
      site,
      `from django.contrib.auth.models import User; User.objects.create_user("${username}", password="${password}")`,
    );
  },

  async logIn(visitor) {
    const { url, document } = await visitor.page("/");
    if (url.pathname === "/") return;
    const csrfmiddlewaretoken = document.querySelector("[name=csrfmiddlewaretoken]")?.attributes.value ?? "";
    const body = new URLSearchParams({ ...ACCOUNT, csrfmiddlewaretoken });
    await visitor.request(url.href, { body, headers: { origin: visitor.origin } });
  },

  async view(visitor) {
    const { url, text } = await visitor.page("/");
    assert.ok(url.pathname === "/", "not logged in");
    return Number(/<footer>v(\d+)/.exec(text)?.[1] ?? assert.fail("the page is incomplete"));
  },

  async write(visitor, token) {
    const body = new FormData();
    body.set("file", new Blob([`${token}\n`]), token);
    const { text } = await visitor.request("/upload", { body });
    assert.ok(JSON.parse(text).id, "the upload was not acknowledged");
  },

  async read(site) {
    const rows = await site.exec("db", "psql", "-U", "notes", "-Atc", "SELECT substr(file, 7) FROM app_note");
    const files = await site.exec("web", "grep", "-r", "", "/app/media");
    return {
      pgdata: rows.split("\n"),
      media: [...files.matchAll(/\/(\w+):\1$/gm)].map(([, token = ""]) => token),
    };
  },

  async browse(page, site) {
    await page.goto(site.origin);
    await page.getByLabel("Username").fill(ACCOUNT.username);
    await page.getByLabel("Password").fill(ACCOUNT.password);
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByLabel("File").waitFor();
    await page.waitForLoadState();
    return async () => {
      await page
        .getByLabel("File")
        .setInputFiles({ name: "note.txt", mimeType: "text/plain", buffer: Buffer.from("two words") });
      await page.getByRole("button", { name: "Upload" }).click();
      await page.getByText(/^Saved as note \d+/).waitFor();
    };
  },

  async startJob(site, seconds) {
    const queue = (call: string): Promise<string> =>
      python(site, `from app.views import queue; print(queue().${call})`);
    const id = await queue(`enqueue("time.sleep", ${seconds}, job_timeout=900, result_ttl=3600).id`);
    const is = async (state: string): Promise<boolean> =>
      (await site.exec("redis", "redis-cli", "hget", `rq:job:${id}`, "status")) === state;
    await until("the job starts", () => is("started"), 300_000, 2000);
    return () => is("finished");
  },
};
