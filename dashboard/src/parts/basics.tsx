import type { ComponentChildren } from "preact";
import { href, parameter, setParameter } from "../address.ts";
import { cluster } from "../cluster.ts";
import { relative } from "../format.ts";

type Children = { children?: ComponentChildren };

interface PageProps extends Children {
  title: string;
  /** The list page that it belongs to. */
  parent?: string;
  state?: string;
  subtitle?: ComponentChildren;
  tools?: ComponentChildren;
}

export function Page({ title, parent, state, subtitle, tools, children }: PageProps) {
  document.title = `${cluster.status?.Healthy === false ? "⚠ " : ""}${title} · Creel`;
  return (
    <>
      <div class="heading">
        <div>
          {parent && (
            <a class="parent" href={href(parent.toLowerCase())}>
              {parent}
            </a>
          )}
          <div class="title">
            <h1>{title}</h1>
            {state && <State is={state} pill />}
          </div>
          {subtitle && <p class="muted">{subtitle}</p>}
        </div>
        <div class="tools">{tools}</div>
      </div>
      {children}
    </>
  );
}

export function Card({ title, tools, children }: Children & { title?: string; tools?: ComponentChildren }) {
  return (
    <section class="card">
      {title && (
        <div class="card-head">
          <h2>{title}</h2>
          {tools}
        </div>
      )}
      {children}
    </section>
  );
}

export function Empty({ title, command, children }: Children & { title: string; command?: string }) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children && <p class="muted">{children}</p>}
      {command && <code>{command}</code>}
    </div>
  );
}

/** A note that explains why a view is incomplete or stale. */
export function Note({ children }: Children) {
  return children ? <p class="note">{children}</p> : null;
}

const TONES: Record<string, string[]> = {
  good: ["running", "ready", "completed", "complete", "succeeded", "present", "serving"],
  bad: [
    "down",
    "failed",
    "rejected",
    "unhealthy",
    "timed out",
    "missing",
    "node down",
    "node removed",
    "expired",
  ],
  warn: [
    "degraded",
    "unknown",
    "drain",
    "pause",
    "orphaned",
    "missed",
    "skipped",
    "cancelled",
    "replaced",
    "rolled back",
    "interrupted",
  ],
  idle: ["stopped", "asleep", "shutdown", "stopping", "never run", "scheduled", "unchanged", "not started"],
};
const RANKS = ["bad", "warn", "busy", "good", "idle"];

function toneOf(state: string): string {
  return Object.entries(TONES).find(([, states]) => states.includes(state))?.[0] ?? "busy";
}

/** For sorting: the worst state has the lowest rank. */
export function rankOf(state: string): number {
  return RANKS.indexOf(toneOf(state));
}

export function State({ is, pill }: { is: string; pill?: boolean }) {
  return <span class={`state ${toneOf(is)}${pill ? " pill" : ""}`}>{is}</span>;
}

export function Time({ at }: { at: string | undefined }) {
  if (!at) return <span class="muted">–</span>;
  return (
    <time dateTime={at} title={new Date(at).toLocaleString()}>
      {relative(at)}
    </time>
  );
}

/** Says why a page has no buttons. */
export function ReadOnly() {
  return <span class="muted">Read-only for your role</span>;
}

/** A bar that shows a fraction next to its label. By default, `tone` warns when the bar is nearly full. */
export function Meter({ share, tone, children }: Children & { share: number; tone?: string }) {
  return (
    <span class="meter">
      <span class={`bar ${tone ?? (share >= 0.9 ? "bad" : share >= 0.8 ? "warn" : "busy")}`}>
        <span style={{ width: `${Math.min(100, 100 * share || 0)}%` }} />
      </span>
      {children}
    </span>
  );
}

export function Facts({ of }: { of: [name: string, value: ComponentChildren][] }) {
  return (
    <dl class="facts">
      {of
        .filter(([, value]) => value)
        .map(([name, value], i) => (
          <div key={`${i} ${name}`}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

export function labelList(labels: Record<string, string>): ComponentChildren {
  const pairs = Object.entries(labels)
    .filter(([name]) => !name.startsWith("com.docker.stack."))
    .map(([name, value]) => (value === "" ? name : `${name}=${value}`));
  return (
    pairs.length > 0 &&
    pairs.map((pair) => (
      <code key={pair} class="tag">
        {pair}
      </code>
    ))
  );
}

/** The view's search field, whose text is stored in the URL. */
export function Search({ label }: { label: string }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={`${label}  /`}
      value={parameter("q")}
      onInput={(event) => setParameter("q", event.currentTarget.value)}
    />
  );
}

/** Filters items to those whose text contains all words in the search field. */
export function filterBySearch<T>(items: Iterable<T>, textOf: (item: T) => string): T[] {
  const words = parameter("q").toLowerCase().split(" ").filter(Boolean);
  return [...items].filter((item) => words.every((word) => textOf(item).toLowerCase().includes(word)));
}
