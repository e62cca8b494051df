// The environment variables that the programs read. tools/tidy refuses one in the code that is not here.

/** Of `creel`, with their meanings. */
export const CLIENT_VARIABLES: Record<string, string> = {
  CREEL_HOST: "The address of the daemon, as for `-H`. It overrides `DOCKER_HOST` and the current context.",
  CREEL_PROBATION:
    "How long Creel monitors a [new version](../deploy/zero-downtime.md) before the deployment succeeds, as for `creel up --probation`.",
  CREEL_RELEASE_KEY:
    "The public key that a [release](../getting-started/install.md#verify-the-download) must be signed with. It overrides the key built into the client.",
  CREEL_RELEASE_URL:
    "The URL of the [release](../getting-started/install.md) to install on machines. It overrides the URL built into the client.",
  DOCKER_HOST: "The same as `CREEL_HOST`, shared with `docker`.",
  DOCKER_CONTEXT: "The context to use instead of the current one.",
  DOCKER_CONFIG: "The directory for contexts, credentials and `config.json`, instead of `~/.docker`.",
  DOCKER_TLS_VERIFY: "Any value: use TLS, and verify the daemon's certificate.",
  DOCKER_TLS: "Any value: use TLS without verifying.",
  DOCKER_CERT_PATH: "The folder with `ca.pem`, `cert.pem` and `key.pem`.",
  COMPOSE_FILE: "The compose files, separated by `:` (on Windows by `;`). It can also be in `.env`.",
  COMPOSE_PATH_SEPARATOR: "Another separator for `COMPOSE_FILE`.",
  COMPOSE_PROJECT_NAME: "The name of the stack, as for `--project`. It can also be in `.env`.",
  COMPOSE_PROFILES: "The active profiles, separated by commas. It can also be in `.env`.",
  COMPOSE_PROGRESS:
    "`plain`: `creel up` also shows cached build steps, as with `--progress plain` before the command.",
  BUILDKIT_PROGRESS: "Used if `COMPOSE_PROGRESS` is not set.",
  COMPOSE_ENV_FILES: "The env files to read instead of `.env`, separated by commas, as for `--env-file`.",
  COMPOSE_DISABLE_ENV_FILE: "`true`: `.env` is not read.",
  COMPOSE_REMOVE_ORPHANS:
    "`true`: `creel up` removes the services that the files no longer have, as with `--prune`.",
  COMPOSE_IGNORE_ORPHANS: "`true`: `creel up` does not warn about orphaned services.",
  SSH_AUTH_SOCK: "The SSH agent that a build gets with `--ssh default`.",
  BROWSER: "The browser that `creel dashboard` opens.",
  NODE_COMPILE_CACHE:
    "Where `creel` caches its compiled code. Default: `creel` in `$XDG_CACHE_HOME`, `%LOCALAPPDATA%` or `~/.cache`.",
  NODE_DISABLE_COMPILE_CACHE: "Any value: no such cache.",
  NO_COLOR: "Any value: no colours.",
  TERM: "`dumb`: no colours, and no lines that change in place.",
};

/** Of creeld. */
export const DAEMON_VARIABLES: Record<string, string> = {
  HTTP_PROXY: "The default of `proxies.http-proxy`. The lowercase name works too.",
  HTTPS_PROXY: "The same for `proxies.https-proxy`.",
  NO_PROXY: "The same for `proxies.no-proxy`.",
  CREEL_WATCHDOG:
    "`1`: a [hung creeld](failure-handling.md#a-hung-creeld-or-engine) is killed, for its service manager to restart it.",
};

/** What the system sets for every program, and what only the pipelines of `creel init` read. */
export const OTHER_VARIABLES = [
  ...[
    "HOME",
    "USERPROFILE",
    "XDG_CACHE_HOME",
    "LOCALAPPDATA",
    "PATH",
    "SUDO_UID",
    "SUDO_USER",
    "SSH_CONNECTION",
    "LISTEN_PID",
    "LISTEN_FDS",
    "NOTIFY_SOCKET",
    "STATE_DIRECTORY",
    "MALLOC_ARENA_MAX",
  ],
  ...["CREEL_CLIENT"],
];
