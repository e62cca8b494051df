import assert from "node:assert/strict";
import type { Application, BadRelease } from "../application.ts";
import { mariadbImage } from "../images/mariadb.ts";
import { nginxImage } from "../images/nginx.ts";
import { wordpressImage } from "../images/wordpress.ts";
import type { Visitor } from "../visitor.ts";

const USER = "ada";
const PASSWORD = "correct-horse-battery";
const API = "/?rest_route=/wp/v2";
const PLUGIN = "mu-plugins/site.php";

/** The nonce that the REST API requires with each visitor's cookie. */
const nonces = new WeakMap<Visitor, string>();
let lastLogin: Promise<unknown> = Promise.resolve();

/** Serializes logins: WordPress keeps a user's sessions in one row, so one of two concurrent logins would be lost. */
function inTurn<T>(logIn: () => Promise<T>): Promise<T> {
  const login = lastLogin.then(logIn, logIn);
  lastLogin = login;
  return login;
}

const withCode = (code: string): BadRelease => ({
  apply: (checkout) => checkout.write("mu-plugins/new.php", `<?php\n${code}\n`),
});

async function postTitles(visitor: Visitor): Promise<string[]> {
  const titles: string[] = [];
  for (;;) {
    const query = `_fields=title&orderby=id&order=asc&per_page=100&offset=${titles.length}`;
    const { text } = await visitor.request(`${API}/posts&${query}`);
    const posts = JSON.parse(text) as { title: { rendered: string } }[];
    // WordPress typesets 2x3 with a multiplication sign.
    for (const { title } of posts) titles.push(title.rendered.replaceAll("&#215;", "x"));
    if (posts.length < 100) return titles;
  }
}

/** nginx, php-fpm and MariaDB. A release changes only php-fpm, which has no route. */
export const wordpress: Application = {
  name: "wordpress",
  files: ["compose.yaml"],
  variables: (environment) => ({ DB_PASSWORD: "for-the-database", LOGIN_KEY: `for-${environment}` }),
  images: () => Promise.all([nginxImage(), wordpressImage(), mariadbImage()]),
  release: (checkout, version) => checkout.replace(PLUGIN, "RELEASE = 1", `RELEASE = ${version}`),
  badReleases: {
    "wrong-password": {
      apply: (checkout) => checkout.replace("compose.yaml", /(?<=WORDPRESS_DB_PASSWORD: ).*/, "outdated"),
    },
    "wrong-port": {
      apply: (checkout) =>
        checkout.replace(
          "compose.yaml",
          "image: wordpress:fpm",
          `image: wordpress:fpm
    command: sh -c "sed -i s/9000/9001/ /etc/php/8.2/fpm/php-fpm.conf && exec php-fpm"
    deploy: {update_config: {order: start-first}}`,
        ),
    },
    "nginx-config": { apply: (checkout) => checkout.replace("nginx.conf", "listen 80;", "listen 80") },
    "redirect-loop": withCode(
      "add_action('template_redirect', fn () => wp_redirect(home_url('/')) && exit);",
    ),
    "broken-login": withCode(`
      add_action('template_redirect', fn () => is_user_logged_in() || auth_redirect());
      add_action('login_init', 'no_such_function');`),
    "wrong-table-prefix": {
      apply: (checkout) =>
        checkout.replace("compose.yaml", "DB_HOST: db", "DB_HOST: db\n      WORDPRESS_TABLE_PREFIX: blog_"),
      warning: /install\.php/,
    },
  },
  stopsFirst: true,
  async setUp(site) {
    const visitor = site.visitor();
    const body = new URLSearchParams({
      weblog_title: "Blog",
      user_name: USER,
      admin_password: PASSWORD,
      admin_password2: PASSWORD,
      admin_email: "ada@wordpress.internal",
      blog_public: "0",
    });
    const { text } = await visitor
      .request("/wp-admin/install.php?step=2", { body })
      .finally(() => visitor.close());
    assert.match(text, /Success!|Already Installed/);
  },

  async logIn(visitor) {
    await visitor.page("/wp-login.php");
    const body = new URLSearchParams({ log: USER, pwd: PASSWORD, testcookie: "1", redirect_to: "/" });
    const { url } = await inTurn(() => visitor.request("/wp-login.php", { body }));
    assert.equal(url.pathname, "/", `the login ended at ${url.pathname}`);
    nonces.set(visitor, (await visitor.request("/wp-admin/admin-ajax.php?action=rest-nonce")).text);
  },
  async view(visitor) {
    const { document, url } = await visitor.page("/");
    assert.ok(document.querySelector("#wp-admin-bar-logout"), `not logged in at ${url.pathname}`);
    return Number(document.querySelector("meta[name=release]")?.getAttribute("content"));
  },
  async write(visitor, token) {
    const headers = { "x-wp-nonce": nonces.get(visitor) ?? "" };
    const media = new FormData();
    media.set("file", new Blob([`The upload ${token}.\n`], { type: "text/plain" }), `${token}.txt`);
    const posts = new URLSearchParams({ title: token, status: "publish" });
    for (const [kind, body] of Object.entries({ media, posts })) {
      const { status, url } = await visitor.request(`${API}/${kind}&_fields=id`, { headers, body });
      assert.equal(status, 201, `a write ended with ${status} at ${url.pathname}`);
    }
  },
  async read(site) {
    const visitor = site.visitor();
    const db = await postTitles(visitor).finally(() => visitor.close());
    const uploads = await site.exec(
      "nginx",
      "sh",
      "-c",
      "find /var/www/html/wp-content -path '*/uploads/*.txt' | xargs -r cat",
    );
    return { db, html: uploads.match(/(?<=^The upload )\w+(?=\.$)/gm) ?? [] };
  },
  async browse(page, site) {
    await page.goto(`${site.origin}/wp-admin/edit.php`);
    // The form moves the focus shortly after it has loaded.
    await page.locator("#user_login:focus").fill(USER);
    await page.locator("#user_pass").fill(PASSWORD);
    await inTurn(async () => {
      await page.locator("#wp-submit").click();
      await page.waitForURL("**/wp-admin/edit.php");
    });
    const post = page.locator("#the-list > tr").first();
    await post.hover();
    await post.locator("button.editinline").click();
    return async () => {
      const editor = page.locator("#the-list .inline-editor");
      await editor.getByRole("button", { name: "Update" }).click();
      await editor.waitFor({ state: "detached" });
    };
  },

  databases: [{ service: "db", volume: "db", process: /^mariadbd/ }],
  secret: { name: "login_key", service: "wordpress", loggedOut: /^not logged in|^POST \/: status 403/ },
};
