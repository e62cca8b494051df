/** Options of Docker or Docker Compose that Creel ignores or rejects. */
export interface ForeignOptions {
  /** Command paths, without a leading `container`, `image`, `builder` or `plan`. */
  commands: string[];
  flags: string[];
  why: string;
  /** Set if ignoring them would change the result. */
  refused?: boolean;
}

const UP = ["up", "compose up"];
const DOWN = ["down", "compose down"];
const stack = (verb: string): string[] => [`stack ${verb}`, `compose ${verb}`];
const ignored = (commands: string[], ...flags: string[]): ForeignOptions => ({
  commands,
  flags,
  why: "it does not affect the result",
});
const rejected = (commands: string[], flags: string[], why: string): ForeignOptions => ({
  commands,
  flags,
  why,
  refused: true,
});

/** The advice that replaces Compose's shutdown timeout option. */
export const GRACE_PERIOD = "set stop_grace_period in the Compose file";

/** The options of Docker Compose that Creel's commands do not define. The help omits them. */
export const COMPOSE_FLAGS: ForeignOptions[] = [
  ignored(UP, "--no-color", "--no-log-prefix", "--timestamps", "--menu", "--no-attach <service>"),
  ignored([...UP, ...stack("run")], "--quiet-pull", "--quiet-build"),
  ignored(stack("run"), "-q, --quiet"),
  ignored(stack("ls"), "-a, --all"),
  ignored(["compose ps"], "--orphans"),
  ignored(["compose stats"], "--no-trunc"),
  ignored(["scale", "compose scale"], "--no-deps"),
  rejected(
    UP,
    ["--abort-on-container-exit", "--abort-on-container-failure", "--exit-code-from <service>"],
    "use creel stack run SERVICE, which returns the container's exit code",
  ),
  rejected(UP, ["--attach <service>", "--attach-dependencies"], "run creel logs -f after the deployment"),
  rejected(UP, ["--always-recreate-deps"], "use --force-recreate, and name the dependencies too"),
  rejected(UP, ["--no-recreate"], "to deploy only new services, use creel up --no-deps SERVICE"),
  rejected(UP, ["--no-start"], "use --dry-run, or --scale SERVICE=0"),
  rejected(UP, ["-V, --renew-anon-volumes"], "use creel down SERVICE, then creel volume rm VOLUME"),
  rejected(
    [...UP, "compose start"],
    ["--wait-timeout <seconds>"],
    "use --timeout with a duration, such as 60s",
  ),
  rejected(UP, ["-w, --watch"], "run creel up after each change"),
  rejected([...UP, ...stack("restart"), "compose stop"], ["-t <seconds>"], GRACE_PERIOD),
  rejected(DOWN, ["-t, --timeout <seconds>"], GRACE_PERIOD),
  rejected(DOWN, ["--rmi <type>"], "use creel image rm afterwards"),
  rejected([...stack("logs"), "compose cp"], ["--index <n>"], "name the replica, such as web.2"),
  rejected(["compose cp"], ["--all"], "copy to each replica, such as web.1 and web.2"),
  rejected(["compose ps"], ["--status <status>"], "use --filter desired-state=running, or --all"),
  rejected(["compose stats"], ["-a, --all"], "use creel compose ps --all to list stopped tasks"),
  rejected(stack("ls"), ["--filter <filter>"], "use creel stack services STACK for one stack"),
  rejected(
    stack("run"),
    ["--cap-add <name>", "--cap-drop <name>", "-l, --label <label>"],
    "set it on the service in the Compose file",
  ),
  rejected(
    stack("run"),
    ["--name <name>", "--use-aliases"],
    "one-off tasks have generated names; use creel up SERVICE for a fixed one",
  ),
  rejected(stack("run"), ["--remove-orphans"], "use creel up --prune"),
  rejected(stack("config"), ["-o, --output <path>"], "redirect the output with >"),
  rejected(
    stack("config"),
    ["--hash <services>", "--resolve-image-digests", "--lock-image-digests"],
    "use creel up --dry-run to resolve images and show what has changed",
  ),
  rejected(
    stack("config"),
    ["--no-consistency", "--no-env-resolution", "--no-normalize", "--no-path-resolution"],
    "the closest option is --no-interpolate",
  ),
];
