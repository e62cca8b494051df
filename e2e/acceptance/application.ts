import type { Page } from "playwright-core";
import type { Visitor } from "./visitor.ts";

/** One deployed copy of an application: production, staging or a preview. */
export interface Site {
  /** Such as `https://notes.internal`. */
  origin: string;
  /** A new client without cookies. */
  visitor(): Visitor;
  /** The IP address of a running node, for published ports. */
  address(): string;
  /** Runs `creel stack exec SERVICE ...command` and returns its output. Rejects if it fails. */
  exec(service: string, ...command: string[]): Promise<string>;
}

/** A copy of the project's folder. Paths are relative to it. */
export interface Checkout {
  dir: string;
  write(path: string, content: string): void;
  /** Throws if the file does not contain `from`. */
  replace(path: string, from: string | RegExp, to: string): void;
}

/** A mistake in a release. It is applied after {@link Application.release}. */
export interface BadRelease {
  /** `running` is the version that production has. */
  apply(checkout: Checkout, running: number): void;
  /** If set, `creel up` must fail and print this instead of rolling back, and the site may be down until the team reverts. */
  stops?: RegExp;
  /** If set, `creel up` may succeed, but must print this warning. Otherwise it must fail, and the old version must serve. */
  warning?: RegExp;
  /** Why the manual allows visitors to see this release's errors until it is rolled back. */
  disruption?: string;
}

/** The suite's interface to an application. Methods reject when a visitor would see an error, and never retry. */
export interface Application {
  /** Its folder in deploy/examples, and the name of production's stack. */
  name: string;
  /** Deploys another example with `service create`. It is reached at a published port, and has its own events. */
  withoutStack?: { example: string; port: number; healthPath: string };
  /** The compose files. They take the route's host from `${HOST}`. */
  files: string[];
  /** Other variables of the compose files. Environments do not read `.env`, and must not share a published port. */
  variables(environment: "production" | "staging" | "previews"): Record<string, string>;
  /** The secret files and env files of production that previews may read. */
  sharedWithPreviews?: string[];
  /** Archives for `creel load` of the images that the project would pull. Installs their contents first. */
  images(): Promise<Buffer[]>;
  /** Turns a fresh copy of the example into good release number `version`: 1, 2, 3 and so on. */
  release(checkout: Checkout, version: number): void;
  /** Additional images that a release would pull, such as the next tag of a third-party image. */
  releaseImages?(version: number): Promise<Buffer[]>;
  /** What {@link Application.view} returns for a release, if that is not its number. */
  shownVersion?(version: number): number;
  badReleases: Record<string, BadRelease>;
  /** Whether the manual allows a bad release to cause downtime, because the old task must stop first. */
  stopsFirst?: boolean;
  /** What the owner does once after the first deployment, such as running the installer. */
  setUp?(site: Site): Promise<void>;

  /** Called before a visitor's first page view, and again after an error. */
  logIn?(visitor: Visitor): Promise<void>;
  /** Loads a page with its assets, checks that the visitor is still logged in, and returns the version that served it. */
  view(visitor: Visitor): Promise<number>;
  /** Stores `token` (lowercase letters and digits) in a row, and in an upload if there are any. Resolves once acknowledged. */
  write(visitor: Visitor, token: string): Promise<void>;
  /** The stored tokens, by the volume that holds them (its name in the compose file). An upload counts only if it is intact. */
  read(site: Site): Promise<Record<string, string[]>>;
  /**
   * Opens the site in Chromium before a release. The returned function continues in the same page, without a reload, when the
   * new version first serves. The suite itself watches for script errors and failed assets. An API has no pages.
   */
  browse?(page: Page, site: Site): Promise<() => Promise<void>>;
  /** Starts a background job. The returned function tells whether it has finished successfully. */
  startJob?(site: Site, seconds: number): Promise<() => Promise<boolean>>;

  /** The servers that must never run twice on one volume. `process` matches the command line of a process in the container. */
  databases: {
    service: string;
    volume: string;
    process: RegExp;
    hasContinuousBackup?: boolean;
    servesSite?: boolean;
  }[];
  /**
   * A compose secret that accepts any new value, and a service that mounts it in /run/secrets. If it signs
   * sessions, `loggedOut` matches the errors that visitors get when it changes. `use` rejects unless the site
   * accepts the value.
   */
  secret: {
    name: string;
    service: string;
    loggedOut?: RegExp;
    use?(visitor: Visitor, value: string): Promise<unknown>;
  };
}
