import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { crc32 } from "node:zlib";
import type { Application, Checkout } from "../application.ts";
import { giteaImage } from "../images/gitea.ts";
import type { Visitor } from "../visitor.ts";
import { fetchSubjects, publicKey, pushBranch } from "./git-client.ts";

const USER = "ada";
const PASSWORD = "correct-horse-battery";
const REPOSITORY = `${USER}/ledger`;
const SSH_PORTS = { production: "2222", staging: "2223", previews: "2224" };

/** Releases alternate between two versions with the same database schema, so each one changes the image. */
const tagOf = (release: number): string => (release % 2 === 1 ? "1.25.4" : "1.25.5");

/** Every token becomes an issue. A push starts Gitea's program three times, so only some also become a commit. */
const isPushed = (token: string): boolean => crc32(token) % 8 === 0;

/** Previews publish no ports. */
const hasSsh = ({ origin }: Visitor): boolean => !origin.startsWith("https://pr-");

function mistypeDatabase(checkout: Checkout, tag: string): void {
  checkout.replace("compose.yaml", /(?<=gitea\/gitea:).*/, tag);
  checkout.replace("compose.yaml", "DB_TYPE: sqlite3", "DB_TYPE: sqlite");
}

async function get<T>(visitor: Visitor, path: string): Promise<T> {
  return JSON.parse((await visitor.request(`/api/v1/${path}`)).text) as T;
}

async function create(visitor: Visitor, path: string, object: object): Promise<void> {
  const headers = {
    authorization: `Basic ${btoa(`${USER}:${PASSWORD}`)}`,
    "content-type": "application/json",
  };
  const { status } = await visitor.request(`/api/v1/${path}`, { headers, body: JSON.stringify(object) });
  assert.equal(status, 201);
}

/** The clone URL that Gitea shows, with a node's address for the host name. */
async function sshUrl(visitor: Visitor): Promise<string> {
  const url = new URL((await get<{ ssh_url: string }>(visitor, `repos/${REPOSITORY}`)).ssh_url);
  url.hostname = visitor.address();
  return url.href;
}

async function storedTokens(visitor: Visitor): Promise<string[]> {
  const commits = hasSsh(visitor) ? new Set(await fetchSubjects(await sshUrl(visitor))) : undefined;
  const titles = new Set<string>();
  // The newest come first, so a concurrently created issue causes a duplicate, never a gap.
  for (let page = 1; ; page++) {
    const issues = await get<{ title: string }[]>(
      visitor,
      `repos/${REPOSITORY}/issues?limit=50&page=${page}`,
    );
    for (const { title } of issues) titles.add(title);
    if (issues.length < 50)
      return [...titles].filter((token) => !commits || !isPushed(token) || commits.has(token));
  }
}

/** Gitea with SQLite, an SSH port and a sidecar that mounts its volume. */
export const gitea: Application = {
  name: "gitea",
  files: ["compose.yaml"],
  variables: (environment) => ({ SSH_PORT: SSH_PORTS[environment], METRICS_TOKEN: `for-${environment}` }),
  images: () => Promise.all([giteaImage(tagOf(1)), giteaImage(tagOf(2))]),
  release(checkout, version) {
    checkout.replace("compose.yaml", tagOf(1), tagOf(version));
    checkout.replace("compose.yaml", "Our code", `Release ${version}`);
  },
  badReleases: {
    "wrong-database": { apply: (checkout, running) => mistypeDatabase(checkout, tagOf(running)) },
    "failed-upgrade": {
      apply: (checkout, running) => mistypeDatabase(checkout, tagOf(running + 1)),
      stops: /may have converted the data/,
    },
  },
  stopsFirst: true,
  async setUp(site) {
    const account = `--username ${USER} --password ${PASSWORD} --email ada@gitea.internal`;
    await site.exec("gitea", "su", "git", "-c", `gitea admin user create --admin ${account}`);
    const visitor = site.visitor();
    try {
      await create(visitor, "user/keys", { title: "laptop", key: await publicKey() });
      await create(visitor, "user/repos", { name: "ledger", auto_init: true });
    } finally {
      visitor.close();
    }
  },

  async logIn(visitor) {
    const { document } = await visitor.page("/user/login");
    const _csrf = document.querySelector("input[name=_csrf]")?.getAttribute("value") ?? "";
    const body = new URLSearchParams({ _csrf, user_name: USER, password: PASSWORD });
    const { url } = await visitor.request("/user/login", { body });
    assert.notEqual(url.pathname, "/user/login", "the login was refused");
  },
  async view(visitor) {
    const { text } = await visitor.page(`/${REPOSITORY}/issues`);
    assert.ok(text.includes("/user/logout"), "not logged in");
    const release = Number(/Release (\d+)<\/title>/.exec(text)?.[1]);
    assert.ok(
      text.includes(`index.js?v=${tagOf(release)}`),
      `release ${release} is not Gitea ${tagOf(release)}`,
    );
    return release;
  },
  async write(visitor, token) {
    if (hasSsh(visitor) && isPushed(token)) await pushBranch(await sshUrl(visitor), token);
    await create(visitor, `repos/${REPOSITORY}/issues`, { title: token });
  },
  async read(site) {
    const visitor = site.visitor();
    return { data: await storedTokens(visitor).finally(() => visitor.close()) };
  },
  async browse(page, site) {
    const title = randomUUID();
    await page.goto(`${site.origin}/${REPOSITORY}/issues/new`);
    await page.locator("#user_name").fill(USER);
    await page.locator("#password").fill(PASSWORD);
    await page.getByRole("button", { name: "Sign In", exact: true }).click();
    await page.waitForURL("**/issues/new");
    await page.locator("#issue_title").fill(title);
    return async () => {
      await page.getByRole("button", { name: "Create Issue" }).click();
      await page.getByRole("heading", { name: title }).waitFor();
    };
  },

  databases: [{ service: "gitea", volume: "data", process: /^\/app\/gitea\/gitea web/, servesSite: true }],
  secret: {
    name: "metrics_token",
    service: "gitea",
    use: (visitor, token) => visitor.request("/metrics", { headers: { authorization: `Bearer ${token}` } }),
  },
};
