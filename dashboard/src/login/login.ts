// The login page of the shared address. Its fragment is a link's token, or the view to open afterwards.
import { browserSupportsWebAuthn, startAuthentication, startRegistration } from "@simplewebauthn/browser";

const element = (selector: string) => document.querySelector<HTMLElement>(selector)!;
const button = element("button") as HTMLButtonElement;
const view = location.hash.startsWith("#link=") ? "" : location.hash;
/** Undefined if the button logs in. */
let Link = /^#link=([\w.-]+)/.exec(location.hash)?.[1];

/** The `cause` of an error is the response's status. */
async function post(path: string, body: object) {
  const response = await fetch(path, { method: "POST", body: JSON.stringify(body) }).catch(() => {
    throw new Error("the dashboard's address cannot be reached: check your connection, and try again");
  });
  const text = await response.text();
  // the proxy's own errors are plain text
  if (!response.headers.get("content-type")?.includes("json")) throw new Error(text);
  if (!response.ok) throw new Error(JSON.parse(text).message, { cause: response.status });
  return JSON.parse(text);
}

function offer(title: string, label: string, help: string): void {
  element("h1").textContent = title;
  element("#help").textContent = help;
  button.textContent = label;
}

function offerLogin(help: string): void {
  Link = undefined;
  offer("Log in to Creel", "Log in with a passkey", help);
}

function registrationOptions() {
  return post("/api/register/options", { Link }).catch((error: Error) => {
    if (error.cause === 403) offerLogin("If you have created a passkey already, log in with it.");
    throw error;
  });
}

async function register(): Promise<void> {
  const Response = await startRegistration({ optionsJSON: await registrationOptions() }).catch(
    (error: Error) => {
      if (error.name !== "InvalidStateError") throw error;
      offerLogin("The link still works on another device.");
      throw new Error("this device has a working passkey already: log in with it");
    },
  );
  await post("/api/register", { Link, Response });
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
  try {
    if (Link === undefined) return;
    offer("Create a passkey", "Create a passkey", "");
    const { user } = await registrationOptions();
    element("#help").textContent = `It will log you in as ${user.name}.`;
  } finally {
    button.hidden = false;
  }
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
