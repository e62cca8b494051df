import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { type Dashboard, startBrowser, startDashboard } from "../../../tools/src/dashboard.ts";
import { useLab } from "../lab/fixture.ts";

const AXE = new URL(import.meta.resolve("axe-core/axe.min.js"));

/** Set CREEL_TEST_SCREENSHOTS to a folder to look at the pages. */
export async function screenshot(page: Page, name: string): Promise<void> {
  const folder = process.env.CREEL_TEST_SCREENSHOTS;
  if (folder)
    await page.screenshot({ path: join(folder, `${name.replace(/\W+/g, "-")}.png`), fullPage: true });
}

/**
 * Registers mocha hooks that start a lab, by default of one node, and open its dashboard in Chromium. An error in any page, or a
 * request to another origin, fails the test.
 */
export function useDashboard(options: Parameters<typeof useLab>[0] = { nodes: 1 }) {
  const now = {} as { browser: Browser; served: Dashboard; page: Page };
  const started: Dashboard[] = [];
  const complaints: string[] = [];
  // runs before the lab's own hook, which checks for leaked processes
  globalThis.after(async () => {
    await now.browser?.close();
    for (const each of started) await each.stop();
  });
  const fixture = useLab(options);

  /** Starts `creel dashboard`. `words` are options that select a daemon other than the node's. */
  async function start(words?: string[], env?: NodeJS.ProcessEnv): Promise<Dashboard> {
    const host = words ?? ["-H", `unix://${fixture.lab.socket("node1")}`];
    started.push(await startDashboard([...host, "dashboard", ...(env?.BROWSER ? [] : ["--no-open"])], env));
    return started.at(-1)!;
  }

  async function open({ address, origin }: Dashboard): Promise<Page> {
    const page = await now.browser.newPage();
    page.setDefaultTimeout(90_000);
    page.on("pageerror", (error) => complaints.push(String(error.stack)));
    page.on("dialog", (dialog) => complaints.push(`a dialog: ${dialog.message()}`));
    page.on("request", (sent) => sent.url().startsWith(`${origin}/`) || complaints.push(sent.url()));
    await page.goto(address);
    await page.locator("h1").waitFor();
    return page;
  }

  globalThis.before(async function () {
    this.timeout(180_000);
    now.browser = await startBrowser();
    now.served = await start();
    now.page = await open(now.served);
  });
  globalThis.afterEach(() => assert.deepEqual(complaints.splice(0), []));

  const press = (name: string) => now.page.getByRole("button", { name, exact: true }).click();
  return {
    fixture,
    now,
    start,
    open,
    press,
    view: (address: string) => now.page.goto(`${now.served.origin}/#/${address}`),
    shows: (text: string | RegExp, page = now.page) => page.getByText(text).first().waitFor(),
    /** Waits for the open dialog to show the plan, and presses its button. */
    async confirm(name: string, plan: string | RegExp): Promise<void> {
      await now.page.getByRole("dialog").getByText(plan).first().waitFor();
      await press(name);
      await now.page.getByRole("dialog").waitFor({ state: "detached" });
    },
    /** As `confirm`, for an action whose dialog follows it: waits for its success, and opens the result. */
    async complete(name: string, plan: string | RegExp): Promise<void> {
      const dialog = now.page.getByRole("dialog");
      await dialog.getByText(plan).first().waitFor();
      await press(name);
      await dialog
        .locator(".failure, .state:text-matches('^(succeeded|failed)$')")
        .waitFor({ timeout: 300_000 });
      assert.match(String(await dialog.locator(".plan").textContent()), /^succeeded/);
      await screenshot(now.page, `${name} succeeded`);
      await dialog.getByRole("link").click();
      await dialog.waitFor({ state: "detached" });
    },
    async assertAccessible(): Promise<void> {
      const { page } = now;
      if (await page.evaluate("typeof axe === 'undefined'")) await page.evaluate(readFileSync(AXE, "utf8"));
      const found =
        "axe.run().then((result) => result.violations.map((each) => [each.id, each.nodes[0].html]))";
      assert.deepEqual(await page.evaluate(found), [], page.url());
    },
  };
}
