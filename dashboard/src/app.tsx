import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { href, usePath } from "./address.ts";
import { isShared } from "./api.ts";
import { cluster, isLive, lost, unconfirmed, useCluster } from "./cluster.ts";
import { count } from "./format.ts";
import { LogoutButton } from "./login/logout-button.tsx";
import { OpenDialog } from "./parts/action.tsx";
import { Empty, Page } from "./parts/basics.tsx";
import { FreshnessBadge, FreshnessBanner } from "./parts/freshness.tsx";
import { Icon, type IconName } from "./parts/icon.tsx";
import { DeploymentView } from "./views/deployment.tsx";
import { DeploymentsView } from "./views/deployments.tsx";
import { EventsView } from "./views/events.tsx";
import { JobsView } from "./views/jobs.tsx";
import { NodesView, NodeView } from "./views/nodes.tsx";
import { OverviewView } from "./views/overview.tsx";
import { RoutesView } from "./views/routes.tsx";
import { ServicesView, ServiceView } from "./views/services.tsx";
import { StacksView, StackView, stacks } from "./views/stacks.tsx";
import { TasksView, TaskView } from "./views/tasks.tsx";
import { VolumesView } from "./views/volumes.tsx";

interface Section {
  /** The first path segment of its URLs, and the name of its icon. */
  name: IconName;
  title: string;
  /** The keyboard shortcut, pressed after `g`. */
  key: string;
  count?(): number;
  view(rest: string[]): ComponentChildren;
}

const SECTIONS: Section[] = [
  { name: "overview", title: "Overview", key: "o", view: () => <OverviewView /> },
  {
    name: "stacks",
    title: "Stacks",
    key: "k",
    count: () => stacks().length,
    view: ([name]) => (name ? <StackView name={name} /> : <StacksView />),
  },
  {
    name: "services",
    title: "Services",
    key: "s",
    count: () => cluster.services.size,
    view: ([name, tab]) => (name ? <ServiceView name={name} tab={tab} /> : <ServicesView />),
  },
  {
    name: "tasks",
    title: "Tasks",
    key: "t",
    count: () => cluster.tasks.size,
    view: ([id]) => (id ? <TaskView id={id} /> : <TasksView />),
  },
  {
    name: "nodes",
    title: "Nodes",
    key: "n",
    count: () => cluster.nodes.size,
    view: ([id]) => (id ? <NodeView id={id} /> : <NodesView />),
  },
  { name: "routes", title: "Routes", key: "r", view: () => <RoutesView /> },
  { name: "jobs", title: "Jobs", key: "j", view: () => <JobsView /> },
  { name: "volumes", title: "Volumes", key: "v", view: () => <VolumesView /> },
  {
    name: "deployments",
    title: "Deployments",
    key: "d",
    view: ([stack, number]) =>
      stack ? <DeploymentView stack={stack} number={number} /> : <DeploymentsView />,
  },
  { name: "events", title: "Events", key: "e", view: () => <EventsView /> },
];

export function App() {
  useCluster();
  const path = usePath();
  const [first, ...rest] = path;
  const section = SECTIONS.find(({ name }) => name === (first || "overview"));
  const main = useRef<HTMLElement>(null);
  const isFirst = useRef(true);
  useLayoutEffect(listenToKeys, []);
  useLayoutEffect(() => {
    scrollTo(0, 0);
    if (!isFirst.current) main.current?.focus({ preventScroll: true });
    isFirst.current = false;
  }, [path.join("/")]);
  return (
    <>
      <Sidebar current={section} skip={() => main.current?.focus()} />
      <main ref={main} tabIndex={-1}>
        <div role="alert">
          <FreshnessBanner />
        </div>
        <div key={path.slice(0, 2).join("/")} class={isLive() ? "view" : "view stale"}>
          <Content section={section} rest={rest} />
        </div>
      </main>
      <OpenDialog path={path.join("/")} />
    </>
  );
}

function Content({ section, rest }: { section: Section | undefined; rest: string[] }) {
  if (lost?.status === 401 && !isShared) {
    return (
      <Page title="No access">
        <Empty title="This page needs an access token" command="creel dashboard">
          Open the full URL that this command prints.
        </Empty>
      </Page>
    );
  }
  if (!cluster.status) return <Page title={unconfirmed ? "The cluster's state is unknown" : "Connecting…"} />;
  return section ? section.view(rest) : <Page title="Page not found" />;
}

function Sidebar({ current, skip }: { current: Section | undefined; skip(): void }) {
  const { status, caller } = cluster;
  const problems = status?.Problems.filter(({ Severity }) => Severity !== "pending").length ?? 0;
  // on a phone, the menu is behind a button
  const [isOpen, setOpen] = useState(false);
  return (
    <header class="sidebar">
      <button type="button" class="skip" onClick={skip}>
        Skip to the content
      </button>
      <p class="brand">
        <img src="/icon.svg" alt="" width="28" height="28" />
        <strong>Creel</strong>
        {status?.Name !== "default" && <span>{status?.Name}</span>}
      </p>
      <button type="button" class="menu" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        Menu
        {problems > 0 && <span class="count bad">{count(problems)}</span>}
      </button>
      <nav aria-label="Views">
        {SECTIONS.map((section) => (
          <a
            key={section.name}
            href={href(section.name === "overview" ? "" : section.name)}
            title={`g, then ${section.key}`}
            aria-current={section === current ? "page" : undefined}
            onClick={() => setOpen(false)}
          >
            <Icon name={section.name} />
            {section.title}
            {section.name === "overview" && problems > 0 && <span class="count bad">{count(problems)}</span>}
            {status && section.count && <span class="count">{count(section.count())}</span>}
          </a>
        ))}
      </nav>
      <div class="session">
        <FreshnessBadge />
        <span class="muted who">{[caller?.Name, caller?.Role].filter(Boolean).join(" · ")}</span>
        {isShared && <LogoutButton />}
        <ThemeButton />
      </div>
    </header>
  );
}

function ThemeButton() {
  const [theme, setTheme] = useState(localStorage.getItem("creel-theme") ?? "");
  document.documentElement.style.colorScheme = theme;
  const toggle = () => {
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    const next = theme !== "" && theme !== system ? "" : system === "dark" ? "light" : "dark";
    localStorage.setItem("creel-theme", next);
    setTheme(next);
  };
  return (
    <button type="button" class="plain" aria-label="Switch between light and dark" onClick={toggle}>
      <Icon name="theme" />
    </button>
  );
}

/** Keyboard shortcuts: `/` focuses the search field, and `g` followed by a letter opens a view. */
function listenToKeys(): void {
  let previous = "";
  addEventListener("keydown", (event) => {
    const isTyping = (event.target as Element).closest?.("input, dialog");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    const section = previous === "g" && SECTIONS.find(({ key }) => key === event.key);
    const search = event.key === "/" && document.querySelector<HTMLElement>("input[type=search]");
    previous = event.key;
    if (section) location.hash = href(section.name === "overview" ? "" : section.name);
    if (search) search.focus();
    if (section || search) event.preventDefault();
  });
}
