import type { DefineCommand } from "./command.ts";

/** One command: its entry in lists of commands, and the file that defines it. */
export interface CommandEntry {
  name: string;
  summary: string;
  /** Other names, separated by spaces. */
  alias?: string;
  hidden?: boolean;
  /** It runs if its group is given no command that it knows. */
  isDefault?: boolean;
  load(): Promise<DefineCommand>;
}

export interface CommandGroup {
  name: string;
  summary: string;
  commands: (CommandEntry | CommandGroup)[];
}

const command = (
  name: string,
  summary: string,
  load: CommandEntry["load"],
  alias?: string,
): CommandEntry => ({
  name,
  summary,
  load,
  ...(alias !== undefined && { alias }),
});

const nearMiss = (name: string, example: string, advice: string): CommandEntry => ({
  ...command(name, advice, async () => (await import("./commands/near-misses.ts")).instead(example, advice)),
  hidden: true,
});

const container = {
  list: () => import("./commands/container/list.ts"),
  lifecycle: () => import("./commands/container/lifecycle.ts"),
  run: () => import("./commands/container/run.ts"),
  exec: () => import("./commands/container/exec.ts"),
  files: () => import("./commands/container/files.ts"),
  cp: () => import("./commands/container/cp/cp.ts"),
  stats: () => import("./commands/container/stats.ts"),
  top: () => import("./commands/container/top.ts"),
  update: () => import("./commands/container/update.ts"),
  logs: () => import("./commands/container/logs.ts"),
  inspect: () => import("./commands/container/inspect.ts"),
};
const image = {
  list: () => import("./commands/image/list.ts"),
  images: () => import("./commands/image/images.ts"),
  pull: () => import("./commands/image/pull.ts"),
  archive: () => import("./commands/image/archive.ts"),
};
const buildCommand = command(
  "build",
  "build an image from a Dockerfile",
  async () => (await import("./commands/build/build.ts")).build,
);
const buildCache = () => import("./commands/build/cache.ts");
const login = () => import("./commands/registry/login.ts");
const networks = () => import("./commands/network/networks.ts");
const volumes = () => import("./commands/volume/volumes.ts");
const nodes = () => import("./commands/node/nodes.ts");
const plugins = () => import("./commands/plugin/plugins.ts");
const pluginPulls = () => import("./commands/plugin/install.ts");
const services = () => import("./commands/service/services.ts");
const secretsAndConfigs = () => import("./commands/secrets-and-configs/commands.ts");
const swarm = () => import("./commands/swarm/swarm.ts");
const swarmCa = () => import("./commands/swarm/ca.ts");
const swarmLock = () => import("./commands/swarm/lock.ts");
const swarmSettings = () => import("./commands/swarm/settings.ts");
const planning = () => import("./commands/plan/planned.ts");
const grants = () => import("./commands/user/grants.ts");
const users = () => import("./commands/user/users.ts");
const why = () => import("./commands/why/why.ts");
const alerts = () => import("./commands/alert/alerts.ts");
const dnsDomains = () => import("./commands/route/dns.ts");
const routes = () => import("./commands/route/routes.ts");
const contexts = () => import("./commands/context/contexts.ts");
const contextFiles = () => import("./commands/context/transfer.ts");
const stacks = () => import("./commands/stack/stacks.ts");
const stackHistory = () => import("./commands/stack/history.ts");
const stackDeploy = () => import("./commands/stack/deploy.ts");
const backups = () => import("./commands/cluster/backup.ts");
const volumeBackups = () => import("./commands/backup/backups.ts");
const backupSettings = () => import("./commands/backup/settings.ts");
const operations = () => import("./commands/operation/operations.ts");
const jobList = () => import("./commands/job/list.ts");
const jobRun = () => import("./commands/job/run.ts");
const labs = () => import("./commands/cluster/labs.ts");

/** The commands of `creel secret` and `creel config`, which are the same. */
const secretOrConfigGroup = (name: "secret" | "config", summary: string): CommandGroup => ({
  name,
  summary,
  commands: [
    command("create", `make a ${name} of a file or of standard input`, async () =>
      (await secretsAndConfigs()).create(name),
    ),
    command("inspect", `show all that is known of ${name}s`, async () =>
      (await secretsAndConfigs()).inspect(name),
    ),
    command(
      "ls",
      `list ${name}s`,
      async () => (await import("./commands/secrets-and-configs/list.ts")).ls(name),
      "list",
    ),
    command(
      "rm",
      `remove ${name}s that no service names`,
      async () => (await secretsAndConfigs()).rm(name),
      "remove",
    ),
    command("rotate", `give a ${name} a new value, and update the services that use it`, async () =>
      (await import("./commands/secrets-and-configs/rotate.ts")).rotate(name),
    ),
    command("update", `change a ${name}'s labels`, async () => (await secretsAndConfigs()).update(name)),
  ],
});

/** Commands that exist at the top level and below `container`. */
const containerCommands: CommandEntry[] = [
  command(
    "attach",
    "attach to a running container's input and output",
    async () => (await container.run()).attach,
  ),
  command("commit", "create an image from a container", async () => (await container.files()).commit),
  command("cp", "copy files between a container and this machine", async () => (await container.cp()).cp),
  command("create", "create a container", async () => (await container.run()).create),
  command("diff", "list the files that a container has changed", async () => (await container.files()).diff),
  command("exec", "run a command in a running container", async () => (await container.exec()).exec),
  command(
    "export",
    "write a container's files to an archive",
    async () => (await container.files()).exportFiles,
  ),
  command("kill", "send a signal to containers", async () => (await container.lifecycle()).kill),
  command("logs", "show the logs of a container", async () => (await container.logs()).logs),
  command("pause", "pause all processes of containers", async () => (await container.lifecycle()).pause),
  command("port", "show the published ports of a container", async () => (await container.inspect()).port),
  command("rename", "rename a container", async () => (await container.lifecycle()).rename),
  command("restart", "restart containers", async () => (await container.lifecycle()).restart),
  command("rm", "remove containers", async () => (await container.lifecycle()).rm),
  command("run", "create and start a container", async () => (await container.run()).run),
  command("start", "start containers", async () => (await container.run()).start),
  command("stats", "show the resource usage of containers", async () => (await container.stats()).stats),
  command(
    "stop",
    "stop containers with their stop signal, then with SIGKILL",
    async () => (await container.lifecycle()).stop,
  ),
  command(
    "top",
    "list the processes of a container, or watch the whole cluster",
    async () => (await container.top()).top,
  ),
  command("unpause", "resume paused containers", async () => (await container.lifecycle()).unpause),
  command(
    "update",
    "change limits and restart policies of containers",
    async () => (await container.update()).update,
  ),
  command(
    "wait",
    "wait until containers exit, and print their exit codes",
    async () => (await container.lifecycle()).wait,
  ),
];
const imageCommands: CommandEntry[] = [
  buildCommand,
  command("history", "list the layers of an image", async () => (await image.list()).history),
  command(
    "import",
    "create an image from a tar archive of a file system",
    async () => (await image.archive()).importImage,
  ),
  command("load", "load images from an archive", async () => (await image.archive()).load),
  command("pull", "download an image from a registry", async () => (await image.pull()).pull),
  command("push", "upload an image to a registry", async () => (await image.pull()).push),
  command("save", "write images to an archive", async () => (await image.archive()).save),
  command("tag", "give an image another name", async () => (await image.images()).tag),
];
const info = command(
  "info",
  "show information about the daemon, its machine and its cluster",
  async () => (await import("./commands/system/info.ts")).info,
);
const events = command(
  "events",
  "show events as they happen",
  async () => (await import("./commands/system/events.ts")).events,
);

/** Commands at the top level. */
export const topLevelCommands: CommandEntry[] = [
  ...containerCommands,
  ...imageCommands,
  command("ps", "list containers", async () => (await container.list()).ls),
  command("images", "list images", async () => (await image.list()).ls),
  command("rmi", "remove images", async () => (await image.images()).rm),
  command(
    "inspect",
    "show details of objects of any kind",
    async () => (await import("./commands/inspect.ts")).inspect,
  ),
  info,
  events,
  command("audit", "show who has changed what", async () => (await import("./commands/user/audit.ts")).audit),
  command(
    "dashboard",
    "show the cluster in a browser",
    async () => (await import("./commands/dashboard/dashboard.ts")).dashboard,
  ),
  command(
    "status",
    "tell whether all is well in the cluster, and what is not",
    async () => (await import("./commands/status/status.ts")).status,
  ),
  command("login", "log in to a registry", async () => (await login()).login),
  command("logout", "remove the credentials for a registry", async () => (await login()).logout),
  command(
    "search",
    "search images in a registry",
    async () => (await import("./commands/registry/search.ts")).search,
  ),
  command("up", "deploy a compose file to the cluster", async () => (await stackDeploy()).up),
  command(
    "down",
    "remove a deployed compose file",
    async () => (await import("./commands/stack/down.ts")).down,
  ),
  nearMiss(
    "deploy",
    "creel up",
    "use creel up in the folder of the compose file, or creel stack deploy -c FILE STACK",
  ),
  nearMiss("rollback", "creel stack rollback", "use creel stack rollback, or creel service rollback SERVICE"),
  {
    ...command("scale", "set the number of replicas of services", async () => (await services()).scale),
    hidden: true,
  },
  command(
    "port-forward",
    "reach a port of a service from this machine",
    async () => (await import("./commands/stack/port-forward.ts")).portForward,
  ),
  command(
    "version",
    "show the versions of this command and of the daemon",
    async () => (await import("./commands/system/version.ts")).version,
  ),
  command(
    "doctor",
    "check whether a node meets all requirements",
    async () => (await import("./commands/doctor/doctor.ts")).doctor,
  ),
  command(
    "completion",
    "print a shell's completion script",
    async () => (await import("./commands/completion/completion.ts")).completion,
  ),
  {
    name: "__complete",
    summary: "complete a command line",
    hidden: true,
    load: async () => (await import("./commands/completion/candidates.ts")).candidates,
  },
].sort((a, b) => (a.name < b.name ? -1 : 1));

/** Management commands, by the kind of object. */
export const groups: CommandGroup[] = [
  {
    name: "alert",
    summary: "be told when the cluster is in trouble",
    commands: [
      command("add", "send alerts to a webhook", async () => (await alerts()).add),
      command("ls", "list receivers, silences and current alerts", async () => (await alerts()).ls, "list"),
      command("rm", "remove receivers", async () => (await alerts()).rm, "remove"),
      command("silence", "hold new alerts back for a time", async () => (await alerts()).silence),
      command("test", "send a test message", async () => (await alerts()).test),
    ],
  },
  {
    name: "backup",
    summary: "backups of volumes and of the cluster's state",
    commands: [
      command(
        "init",
        "set up the repository, and nightly backups",
        async () => (await backupSettings()).init,
      ),
      command("ls", "list the backups", async () => (await volumeBackups()).ls, "list"),
      command(
        "password",
        "change the password of the backups",
        async () => (await backupSettings()).password,
      ),
      command("prune", "remove the backups that are not kept", async () => (await volumeBackups()).prune),
      command(
        "restore",
        "restore a volume",
        async () => (await import("./commands/backup/restore.ts")).restore,
      ),
      command("run", "back up now", async () => (await volumeBackups()).run),
      command(
        "status",
        "show the settings, what is backed up and what is not",
        async () => (await import("./commands/backup/status.ts")).status,
      ),
      command(
        "undo",
        "bring back what the last restore has replaced",
        async () => (await import("./commands/backup/restore.ts")).undo,
      ),
      command("update", "change schedules and retention", async () => (await backupSettings()).update),
      command("verify", "restore the last backups on trial", async () => (await volumeBackups()).verify),
    ],
  },
  {
    name: "builder",
    summary: "image builds and the build cache",
    commands: [
      buildCommand,
      command("du", "show what is in the build cache", async () => (await buildCache()).du),
      command("prune", "remove the build cache", async () => (await buildCache()).prune),
    ],
  },
  {
    name: "cluster",
    summary: "create, upgrade, rebalance and back up clusters; make test clusters (labs)",
    commands: [
      command(
        "create",
        "install Creel on machines over SSH, and make them a cluster",
        async () => (await import("./commands/cluster/create.ts")).create,
      ),
      command(
        "upgrade",
        "install a newer package on the nodes, one by one",
        async () => (await import("./commands/cluster/upgrade.ts")).upgrade,
      ),
      command("up", "create a lab", async () => (await labs()).up),
      command("ls", "list labs and their nodes", async () => (await labs()).ls),
      command("down", "remove a lab", async () => (await labs()).down),
      command(
        "rebalance",
        "move tasks to emptier nodes",
        async () => (await import("./commands/cluster/rebalance.ts")).rebalance,
      ),
      command(
        "recover",
        "make machines a lost cluster again over SSH, from its backups",
        async () => (await import("./commands/cluster/recover.ts")).recover,
      ),
      command("backup", "save the cluster's state to a file", async () => (await backups()).backup),
      command(
        "restore",
        "make this machine the manager of a cluster from a backup",
        async () => (await backups()).restore,
      ),
    ],
  },
  secretOrConfigGroup("config", "configuration files for services"),
  {
    name: "container",
    summary: "containers on one node",
    commands: [
      ...containerCommands.map((entry) => (entry.name === "rm" ? { ...entry, alias: "remove" } : entry)),
      command("ls", "list containers", async () => (await container.list()).ls, "ps list"),
      command(
        "inspect",
        "show all that is known of containers",
        async () => (await container.inspect()).inspect,
      ),
      command("prune", "remove all stopped containers", async () => (await container.lifecycle()).prune),
    ],
  },
  {
    name: "context",
    summary: "named daemons, shared with docker",
    commands: [
      command("create", "create a context", async () => (await contexts()).create),
      command("export", "write a context to a file", async () => (await contextFiles()).exportContext),
      command("import", "create a context from a file", async () => (await contextFiles()).importContext),
      command("inspect", "show all that is known of contexts", async () => (await contexts()).inspect),
      command("ls", "list contexts", async () => (await contexts()).ls, "list"),
      command("rm", "remove contexts", async () => (await contexts()).rm, "remove"),
      command("show", "print the current context's name", async () => (await contexts()).show),
      command("update", "change a context", async () => (await contexts()).update),
      command("use", "make a context the current one", async () => (await contexts()).use),
    ],
  },
  {
    name: "image",
    summary: "images on one node",
    commands: [
      ...imageCommands,
      command("ls", "list images", async () => (await image.list()).ls, "list"),
      command("inspect", "show all that is known of images", async () => (await image.images()).inspect),
      command("rm", "remove images", async () => (await image.images()).rm, "remove"),
      command("prune", "remove unused images", async () => (await image.images()).prune),
      command(
        "verify",
        "verify the stored content of images",
        async () => (await import("./commands/image/verify.ts")).verify,
      ),
    ],
  },
  {
    name: "job",
    summary: "services that run to their end, also by a schedule",
    commands: [
      command("history", "list the last runs of a job", async () => (await jobList()).history),
      command("logs", "show the output of a run", async () => (await jobRun()).logs),
      command(
        "ls",
        "list jobs with their last result and next run",
        async () => (await jobList()).ls,
        "list",
      ),
      command(
        "pause",
        "stop running a job by its schedule",
        async () => (await import("./commands/job/pause.ts")).pause,
      ),
      command(
        "resume",
        "run a job by its schedule again",
        async () => (await import("./commands/job/pause.ts")).resume,
      ),
      command("run", "run a job now, and show its output", async () => (await jobRun()).run),
    ],
  },
  {
    name: "network",
    summary: "networks",
    commands: [
      command("connect", "connect a container to a network", async () => (await networks()).connect),
      command("create", "create a network", async () => (await networks()).create),
      command(
        "disconnect",
        "disconnect a container from a network",
        async () => (await networks()).disconnect,
      ),
      command("inspect", "show all that is known of networks", async () => (await networks()).inspect),
      command("ls", "list networks", async () => (await import("./commands/network/list.ts")).ls, "list"),
      command("prune", "remove unused networks", async () => (await networks()).prune),
      command("rm", "remove networks", async () => (await networks()).rm, "remove"),
    ],
  },
  {
    name: "node",
    summary: "the cluster's nodes",
    commands: [
      command(
        "add",
        "install Creel on machines over SSH, and join them",
        async () => (await import("./commands/node/add.ts")).add,
      ),
      command("demote", "change managers to workers", async () => (await nodes()).demote),
      command("inspect", "show all that is known of nodes", async () => (await nodes()).inspect),
      command("ls", "list nodes", async () => (await import("./commands/node/list.ts")).ls, "list"),
      command("drain", "move all tasks to other nodes", async () => (await nodes()).drain),
      command("promote", "change workers to managers", async () => (await nodes()).promote),
      command("ps", "list the tasks on nodes (default: this one)", async () => (await nodes()).ps),
      command(
        "retire",
        "move a node's tasks and volumes, and take it out of the cluster",
        async () => (await import("./commands/node/retire.ts")).retire,
      ),
      command("rm", "remove nodes that are down from the cluster", async () => (await nodes()).rm, "remove"),
      command(
        "set-address",
        "give this node another address",
        async () => (await import("./commands/node/set-address.ts")).setAddress,
      ),
      command("update", "change a node's role, availability or labels", async () => (await nodes()).update),
    ],
  },
  {
    name: "operation",
    summary: "backups, restores and moves of volumes, as they go on",
    commands: [
      command(
        "cancel",
        "end operations that have not changed a volume yet",
        async () => (await operations()).cancel,
      ),
      command("ls", "list the last operations", async () => (await operations()).ls, "list"),
      command("wait", "wait until operations have ended", async () => (await operations()).wait),
    ],
  },
  {
    name: "plan",
    summary: "show what a change would do, without making it",
    commands: [
      {
        name: "node",
        summary: "changes of nodes",
        commands: [
          command("drain", "plan to drain nodes", async () =>
            (await planning()).planOnly((await nodes()).drain),
          ),
          command("rm", "plan to remove nodes", async () => (await planning()).planOnly((await nodes()).rm)),
          command("update", "plan a change of a node's role, availability or labels", async () =>
            (await planning()).planOnly((await nodes()).update),
          ),
        ],
      },
      command("up", "plan what creel up would change", async () => (await stackDeploy()).planUp),
      {
        name: "service",
        summary: "changes of services",
        commands: [
          command("create", "plan a new service", async () =>
            (await planning()).planOnly((await services()).create),
          ),
          command("rm", "plan to remove services", async () =>
            (await planning()).planOnly((await services()).rm),
          ),
          command("rollback", "plan to restore the previous spec of a service", async () =>
            (await planning()).planOnly((await services()).rollback),
          ),
          command("scale", "plan to change the number of replicas of services", async () =>
            (await planning()).planOnly((await services()).scale),
          ),
          command("update", "plan a change of a service", async () =>
            (await planning()).planOnly((await services()).update),
          ),
        ],
      },
    ],
  },
  {
    name: "plugin",
    summary: "drivers of volumes, logs and networks",
    commands: [
      command("create", "create a plugin from a directory", async () => (await plugins()).create),
      command("disable", "stop a plugin", async () => (await plugins()).disable),
      command("enable", "start a plugin", async () => (await plugins()).enable),
      command("inspect", "show all that is known of plugins", async () => (await plugins()).inspect),
      command("install", "install a plugin from a registry", async () => (await pluginPulls()).install),
      command("logs", "show the output of a plugin", async () => (await plugins()).logs),
      command("ls", "list plugins", async () => (await import("./commands/plugin/list.ts")).ls, "list"),
      command("push", "upload a plugin to a registry", async () => (await plugins()).push),
      command("rm", "remove plugins", async () => (await plugins()).rm, "remove"),
      command("set", "change the settings of a disabled plugin", async () => (await plugins()).set),
      command(
        "upgrade",
        "replace a disabled plugin by another version",
        async () => (await pluginPulls()).upgrade,
      ),
    ],
  },
  {
    name: "route",
    summary: "host names and paths that lead to services",
    commands: [
      command(
        "ca",
        "print the root certificate of the cluster's CA for sites",
        async () => (await routes()).ca,
      ),
      command(
        "convert",
        "print Creel's labels for the Traefik labels of a compose file",
        async () => (await import("./commands/route/convert.ts")).convert,
      ),
      {
        name: "dns",
        summary: "domains whose certificates are ordered by DNS: for wildcards and private hosts",
        commands: [
          command("add", "add a domain, or replace its provider", async () => (await dnsDomains()).add),
          command("ls", "list the domains", async () => (await dnsDomains()).ls, "list"),
          command("rm", "remove a domain and its credentials", async () => (await dnsDomains()).rm, "remove"),
        ],
      },
      command("logs", "show the last requests to all nodes", async () => (await routes()).logs),
      command(
        "ls",
        "list routes, with their tasks and certificates",
        async () => (await routes()).ls,
        "list",
      ),
      command(
        "maintenance",
        "answer a site's visitors with status 503, or end that",
        async () => (await import("./commands/route/maintenance.ts")).maintenance,
      ),
      command(
        "renew",
        "order a host's certificate now, with a new key",
        async () => (await import("./commands/route/renew.ts")).renew,
      ),
      command(
        "settings",
        "show the settings for certificates and trusted proxies",
        async () => (await routes()).settings,
      ),
    ],
  },
  secretOrConfigGroup("secret", "confidential values for services"),
  {
    name: "service",
    summary: "services of the cluster",
    commands: [
      command("create", "create a service", async () => (await services()).create),
      command("inspect", "show all that is known of services", async () => (await services()).inspect),
      command(
        "logs",
        "show the logs of a service or task",
        async () => (await import("./commands/service/logs.ts")).logs,
      ),
      command("ls", "list services", async () => (await import("./commands/service/list.ts")).ls, "list"),
      command("ps", "list the tasks of services", async () => (await services()).ps),
      command(
        "restart",
        "replace the tasks of services, and change nothing else",
        async () => (await import("./commands/service/restart.ts")).restart,
      ),
      command("rm", "remove services", async () => (await services()).rm, "remove"),
      command("rollback", "restore the previous spec", async () => (await services()).rollback),
      command("scale", "set the number of replicas of services", async () => (await services()).scale),
      command(
        "stats",
        "show the resource usage of services",
        async () => (await import("./commands/service/stats.ts")).stats,
      ),
      command("update", "change a service", async () => (await services()).update),
    ],
  },
  {
    name: "stack",
    summary: "stacks: compose files that are deployed to the cluster",
    commands: [
      command("config", "show the merged compose files", async () => (await stacks()).config),
      command(
        "deploy",
        "deploy compose files to the cluster",
        async () => (await stackDeploy()).deploy,
        "up",
      ),
      command(
        "exec",
        "run a command in a task of a service",
        async () => (await import("./commands/stack/exec.ts")).exec,
      ),
      command("history", "list the last deployments of a stack", async () => (await stackHistory()).history),
      command(
        "logs",
        "show the logs of a stack's services",
        async () => (await import("./commands/stack/logs.ts")).logs,
      ),
      command("ls", "list stacks", async () => (await stacks()).ls, "list"),
      command("ps", "list the tasks of a stack", async () => (await stacks()).ps),
      command(
        "restart",
        "replace the tasks of a stack's services, and change nothing else",
        async () => (await import("./commands/stack/restart.ts")).restart,
      ),
      command(
        "rm",
        "remove stacks",
        async () => (await import("./commands/stack/remove.ts")).rm,
        "remove down",
      ),
      command("rollback", "restore an earlier deployment", async () => (await stackHistory()).rollback),
      command(
        "run",
        "run a one-off task of a service",
        async () => (await import("./commands/stack/run.ts")).run,
      ),
      command("services", "list the services of a stack", async () => (await stacks()).services),
    ],
  },
  {
    name: "swarm",
    summary: "cluster membership and settings",
    commands: [
      command("ca", "print or change the cluster's root certificate", async () => (await swarmCa()).ca),
      command(
        "init",
        "create a cluster with this machine as its first manager",
        async () => (await swarm()).init,
      ),
      command("join", "join a cluster", async () => (await swarm()).join),
      command("join-token", "show the token for joining nodes", async () => (await swarm()).joinToken),
      command("leave", "leave the cluster", async () => (await swarm()).leave),
      command("unlock", "unlock a manager after its restart", async () => (await swarmLock()).unlock),
      command("unlock-key", "show the key for unlocking managers", async () => (await swarmLock()).unlockKey),
      command("update", "change the cluster's settings", async () => (await swarmSettings()).update),
    ],
  },
  {
    name: "system",
    summary: "the daemon",
    commands: [
      info,
      events,
      command("prune", "remove unused data", async () => (await import("./commands/system/prune.ts")).prune),
      command(
        "dial-stdio",
        "connect standard input and output to the daemon, for ssh://",
        async () => (await import("./commands/system/dial-stdio.ts")).dialStdio,
      ),
      command("df", "show disk usage", async () => (await import("./commands/system/df.ts")).df),
    ],
  },
  {
    name: "user",
    summary: "people and programs with access to the cluster",
    commands: [
      command("add", "add a user, and write their context file", async () => (await users()).add),
      command("grant", "allow a deployer more", async () => (await grants()).grant),
      command("inspect", "show what users may do", async () => (await grants()).inspect),
      command("ls", "list users", async () => (await users()).ls, "list"),
      command("revoke", "take grants away from a deployer", async () => (await grants()).revoke),
      command("rm", "remove users, and end their connections", async () => (await users()).rm, "remove"),
    ],
  },
  {
    name: "why",
    summary: "explain the state of a service, task or node",
    commands: [
      {
        ...command("any", "explain whatever has this name", async () => (await why()).any),
        hidden: true,
        isDefault: true,
      },
      command("endpoint", "where connections to a name or address go", async () => (await why()).endpoint),
      command("node", "why a node gets no tasks, or has lost tasks", async () => (await why()).node),
      command(
        "route",
        "what a host name lacks: DNS, port 80, a certificate, tasks",
        async () => (await why()).route,
      ),
      command("service", "why a service is not in its desired state", async () => (await why()).service),
      command(
        "stack",
        "why the last deployment of a stack waits or has failed",
        async () => (await stackHistory()).whyStack,
      ),
      command("task", "why a task is in its state, and on its node", async () => (await why()).task),
    ],
  },
  {
    name: "volume",
    summary: "volumes",
    commands: [
      command(
        "adopt",
        "choose the node whose volume services use when its data is missing",
        async () => (await import("./commands/volume/adopt.ts")).adopt,
      ),
      command(
        "cp",
        "copy files into or out of a volume on any node",
        async () => (await import("./commands/volume/cp.ts")).cp,
      ),
      command("create", "create a volume", async () => (await volumes()).create),
      command("inspect", "show all that is known of volumes", async () => (await volumes()).inspect),
      command("ls", "list volumes", async () => (await volumes()).ls, "list"),
      command(
        "move",
        "move a volume and its services to another node",
        async () => (await import("./commands/volume/move.ts")).move,
      ),
      command("prune", "remove unused volumes", async () => (await volumes()).prune),
      command("rm", "remove volumes", async () => (await volumes()).rm, "remove"),
    ],
  },
];
