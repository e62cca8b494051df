// The login page of the shared address. Its fragment is a link's token, or the view to open afterwards.
import { browserSupportsWebAuthn, startAuthentication, startRegistration } from "@simplewebauthn/browser";

const element = (selector: string) => document.querySelector<HTMLElement>(selector)!;
const button = element("button") as HTMLButtonElement;
const Link = /^#link=([\w.-]+)/.exec(location.hash)?.[1];
const view = Link === undefined ? location.hash : "";

async function post(path: string, body: object) {
  const response = await fetch(path, { method: "POST", body: JSON.stringify(body) });
  const text = await response.text();
  // the proxy's own errors are plain text
  if (!response.headers.get("content-type")?.includes("json")) throw new Error(text);
  if (!response.ok) throw new Error(JSON.parse(text).message);
  return JSON.parse(text);
}

async function register(): Promise<void> {
  const optionsJSON = await post("/api/register/options", { Link });
  await post("/api/register", { Link, Response: await startRegistration({ optionsJSON }) });
}

async function logIn(): Promise<void> {
  const optionsJSON = await post("/api/login/options", {});
  await post("/api/login", { Response: await startAuthentication({ optionsJSON }) });
}

function showError({ name, message }: Error): void {
  const text =
    name === "NotAllowedError"
      ? "No passkey was used. If you did not cancel, check that the browser trusts this site's certificate."
      : message;
  element("[role=alert]").textContent = text.charAt(0).toUpperCase() + text.slice(1);
}

async function prepare(): Promise<void> {
  if (!browserSupportsWebAuthn()) throw new Error("this browser does not support passkeys");
  if (Link !== undefined) {
    element("h1").textContent = "Create a passkey";
    element("#help").textContent = "";
    const { user } = await post("/api/register/options", { Link });
    element("#help").textContent = `It will log you in as ${user.name}.`;
    button.textContent = "Create a passkey";
  }
  button.hidden = false;
}

button.addEventListener("click", () => {
  button.disabled = true;
  element("[role=alert]").textContent = "";
  (Link === undefined ? logIn() : register())
    .then(() => location.replace(`/${view}`), showError)
    .finally(() => (button.disabled = false));
});
// reloads when a link is pasted into this tab
addEventListener("hashchange", () => location.reload());
document.documentElement.style.colorScheme = localStorage.getItem("creel-theme") ?? "";
prepare().catch(showError);
