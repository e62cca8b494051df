import assert from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import type { Browser, Page } from "playwright-core";
import { startBrowser } from "../../../tools/src/dashboard.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { ask } from "../sites/sites.ts";
import { until } from "../wait.ts";
import { creel } from "./cli.ts";

export const HOST = "creel.team.internal";
export const ORIGIN = `https://${HOST}`;
export const PHONE = { width: 360, height: 740 };

/** Starts Chromium, which reaches all sites below team.internal through the node, and trusts the certificates of `hosts`. */
export async function browserFor(address: string, ca: string, hosts: string[]): Promise<Browser> {
  const keyOf = async (host: string) => {
    const { certificate } = await until(`${host} has a certificate`, () =>
      ask(address, `https://${host}/`, { ca }),
    );
    const key = new X509Certificate(certificate!.raw).publicKey.export({ type: "spki", format: "der" });
    return createHash("sha256").update(key).digest("base64");
  };
  return await startBrowser({
    pattern: "*.team.internal",
    address,
    trustedKeys: await Promise.all(hosts.map(keyOf)),
  });
}

/** A separate browser profile with a virtual WebAuthn authenticator. */
export class Device {
  readonly page: Page;
  /** Uncaught errors, dialogs, and violations of the content security policy. */
  readonly complaints: string[] = [];

  private constructor(page: Page) {
    this.page = page;
    page.setDefaultTimeout(90_000);
    page.on("pageerror", (error) => this.complaints.push(String(error.stack)));
    page.on("dialog", (dialog) => this.complaints.push(`a dialog: ${dialog.message()}`));
    page.on("console", (line) => /Content Security/.test(line.text()) && this.complaints.push(line.text()));
  }

  static async create(browser: Browser, viewport = { width: 1280, height: 800 }): Promise<Device> {
    const page = await (await browser.newContext({ viewport })).newPage();
    const session = await page.context().newCDPSession(page);
    await session.send("WebAuthn.enable");
    const abilities = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
    await session.send("WebAuthn.addVirtualAuthenticator", {
      options: { protocol: "ctap2", transport: "internal", ...abilities },
    });
    return new Device(page);
  }

  press(name: string): Promise<void> {
    return this.page.getByRole("button", { name, exact: true }).click();
  }

  shows(text: string | RegExp): Promise<void> {
    return this.page.getByText(text).first().waitFor();
  }

  /** Creates an invitation link, registers a passkey with it, and returns the link. */
  async register(lab: Lab, user: string): Promise<string> {
    const link = (await creel(lab).ok("dashboard", "invite", user)).trim();
    await this.page.goto(link);
    await this.shows(`It will log you in as ${user}.`);
    await this.#enter("Create a passkey");
    return link;
  }

  logIn(): Promise<void> {
    return this.#enter("Log in with a passkey");
  }

  /** Presses a login button. If the login fails, the assertion shows the page's error. */
  async #enter(button: string): Promise<void> {
    await this.press(button);
    const outcome = this.page.locator(".session .good, p[role=alert]:not(:empty)").first();
    await outcome.waitFor({ state: "attached" });
    assert.equal(await outcome.textContent(), "Live");
  }

  /** The header `Cookie` of its session. */
  async cookie(): Promise<string> {
    const [session, ...others] = await this.page.context().cookies(ORIGIN);
    assert.ok(session && others.length === 0);
    return `${session.name}=${session.value}`;
  }
}
