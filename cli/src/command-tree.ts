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

/** Stands for a file of commands: each of its names is a function that loads the file, and returns that export. */
function lazy<File extends object>(load: () => Promise<File>): { [K in keyof File]: () => Promise<File[K]> } {
  return new Proxy({} as never, { get: (_, name) => async () => Reflect.get(await load(), name) });
}

const planned = (load: CommandEntry["load"]) => async () =>
  (await import("./commands/plan/planned.ts")).planOnly(await load());

const secretsAndConfigs = () => import("./commands/secrets-and-configs/commands.ts");
const alerts = lazy(() => import("./commands/alert/alerts.ts"));
const volumeBackups = lazy(() => import("./commands/backup/backups.ts"));
const backupRestore = lazy(() => import("./commands/backup/restore.ts"));
const backupSettings = lazy(() => import("./commands/backup/settings.ts"));
const backupStatus = lazy(() => import("./commands/backup/status.ts"));
const build = lazy(() => import("./commands/build/build.ts"));
const buildCache = lazy(() => import("./commands/build/cache.ts"));
const backups = lazy(() => import("./commands/cluster/backup.ts"));
const clusterCreate = lazy(() => import("./commands/cluster/create.ts"));
const labs = lazy(() => import("./commands/cluster/labs.ts"));
const clusterRebalance = lazy(() => import("./commands/cluster/rebalance.ts"));
const clusterRecover = lazy(() => import("./commands/cluster/recover.ts"));
const clusterReboot = lazy(() => import("./commands/cluster/reboot.ts"));
const clusterUpgrade = lazy(() => import("./commands/cluster/upgrade.ts"));
const completionCandidates = lazy(() => import("./commands/completion/candidates.ts"));
const completion = lazy(() => import("./commands/completion/completion.ts"));
const containerCp = lazy(() => import("./commands/container/cp/cp.ts"));
const containerExec = lazy(() => import("./commands/container/exec.ts"));
const containerFiles = lazy(() => import("./commands/container/files.ts"));
const containerInspect = lazy(() => import("./commands/container/inspect.ts"));
const containerLifecycle = lazy(() => import("./commands/container/lifecycle.ts"));
const containerList = lazy(() => import("./commands/container/list.ts"));
const containerLogs = lazy(() => import("./commands/container/logs.ts"));
const containerRun = lazy(() => import("./commands/container/run.ts"));
const containerStats = lazy(() => import("./commands/container/stats.ts"));
const containerTop = lazy(() => import("./commands/container/top.ts"));
const containerUpdate = lazy(() => import("./commands/container/update.ts"));
const contexts = lazy(() => import("./commands/context/contexts.ts"));
const contextFiles = lazy(() => import("./commands/context/transfer.ts"));
const dashboard = lazy(() => import("./commands/dashboard/dashboard.ts"));
const doctor = lazy(() => import("./commands/doctor/doctor.ts"));
const imageArchive = lazy(() => import("./commands/image/archive.ts"));
const imageImages = lazy(() => import("./commands/image/images.ts"));
const imageList = lazy(() => import("./commands/image/list.ts"));
const imagePull = lazy(() => import("./commands/image/pull.ts"));
const imageVerify = lazy(() => import("./commands/image/verify.ts"));
const inspect = lazy(() => import("./commands/inspect.ts"));
const failover = lazy(() => import("./commands/failover/failover.ts"));
const planFailure = lazy(() => import("./commands/plan/failure.ts"));
const jobList = lazy(() => import("./commands/job/list.ts"));
const jobPause = lazy(() => import("./commands/job/pause.ts"));
const previewPreviews = lazy(() => import("./commands/preview/previews.ts"));
const previewSettings = lazy(() => import("./commands/preview/settings.ts"));
const jobRun = lazy(() => import("./commands/job/run.ts"));
const networkList = lazy(() => import("./commands/network/list.ts"));
const networks = lazy(() => import("./commands/network/networks.ts"));
const nodeAdd = lazy(() => import("./commands/node/add.ts"));
const nodeList = lazy(() => import("./commands/node/list.ts"));
const nodes = lazy(() => import("./commands/node/nodes.ts"));
const nodeRetire = lazy(() => import("./commands/node/retire.ts"));
const nodeSetAddress = lazy(() => import("./commands/node/set-address.ts"));
const operations = lazy(() => import("./commands/operation/operations.ts"));
const pluginPulls = lazy(() => import("./commands/plugin/install.ts"));
const pluginList = lazy(() => import("./commands/plugin/list.ts"));
const plugins = lazy(() => import("./commands/plugin/plugins.ts"));
const login = lazy(() => import("./commands/registry/login.ts"));
const registrySearch = lazy(() => import("./commands/registry/search.ts"));
const routeConvert = lazy(() => import("./commands/route/convert.ts"));
const dnsDomains = lazy(() => import("./commands/route/dns.ts"));
const dnsRecords = lazy(() => import("./commands/route/dns-records.ts"));
const routeMaintenance = lazy(() => import("./commands/route/maintenance.ts"));
const routeRenew = lazy(() => import("./commands/route/renew.ts"));
const routes = lazy(() => import("./commands/route/routes.ts"));
const serviceList = lazy(() => import("./commands/service/list.ts"));
const serviceLogs = lazy(() => import("./commands/service/logs.ts"));
const serviceRestart = lazy(() => import("./commands/service/restart.ts"));
const services = lazy(() => import("./commands/service/services.ts"));
const serviceStats = lazy(() => import("./commands/service/stats.ts"));
const env = lazy(() => import("./commands/env/env.ts"));
const init = lazy(() => import("./commands/init.ts"));
const stackDeploy = lazy(() => import("./commands/stack/up/command.ts"));
const stackDown = lazy(() => import("./commands/stack/down.ts"));
const stackExec = lazy(() => import("./commands/stack/exec.ts"));
const stackHistory = lazy(() => import("./commands/stack/history.ts"));
const stackLogs = lazy(() => import("./commands/stack/logs.ts"));
const stackPortForward = lazy(() => import("./commands/stack/port-forward.ts"));
const stackRemove = lazy(() => import("./commands/stack/remove.ts"));
const stackRestart = lazy(() => import("./commands/stack/restart.ts"));
const stackRun = lazy(() => import("./commands/stack/run.ts"));
const stackConfig = lazy(() => import("./commands/stack/config.ts"));
const stacks = lazy(() => import("./commands/stack/stacks.ts"));
const status = lazy(() => import("./commands/status/status.ts"));
const swarmCa = lazy(() => import("./commands/swarm/ca.ts"));
const swarmLock = lazy(() => import("./commands/swarm/lock.ts"));
const swarmSettings = lazy(() => import("./commands/swarm/settings.ts"));
const swarm = lazy(() => import("./commands/swarm/swarm.ts"));
const systemDf = lazy(() => import("./commands/system/df.ts"));
const systemDialStdio = lazy(() => import("./commands/system/dial-stdio.ts"));
const systemEvents = lazy(() => import("./commands/system/events.ts"));
const systemInfo = lazy(() => import("./commands/system/info.ts"));
const systemPrune = lazy(() => import("./commands/system/prune.ts"));
const systemVersion = lazy(() => import("./commands/system/version.ts"));
const userAudit = lazy(() => import("./commands/user/audit.ts"));
const grants = lazy(() => import("./commands/user/grants.ts"));
const users = lazy(() => import("./commands/user/users.ts"));
const volumeAdopt = lazy(() => import("./commands/volume/adopt.ts"));
const volumeCp = lazy(() => import("./commands/volume/cp.ts"));
const volumeMove = lazy(() => import("./commands/volume/move.ts"));
const volumes = lazy(() => import("./commands/volume/volumes.ts"));
const why = lazy(() => import("./commands/why/why.ts"));

const buildCommand = command("build", "build an image from a Dockerfile", build.build);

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
  command("attach", "attach to a running container's input and output", containerRun.attach),
  command("commit", "create an image from a container", containerFiles.commit),
  command("cp", "copy files between a container and this machine", containerCp.cp),
  command("create", "create a container", containerRun.create),
  command("diff", "list the files that a container has changed", containerFiles.diff),
  command("exec", "run a command in a running container", containerExec.exec),
  command("export", "write a container's files to an archive", containerFiles.exportFiles),
  command("kill", "send a signal to containers", containerLifecycle.kill),
  command("logs", "show the logs of a container", containerLogs.logs),
  command("pause", "pause all processes of containers", containerLifecycle.pause),
  command("port", "show the published ports of a container", containerInspect.port),
  command("rename", "rename a container", containerLifecycle.rename),
  command("restart", "restart containers", containerLifecycle.restart),
  command("rm", "remove containers", containerLifecycle.rm),
  command("run", "create and start a container", containerRun.run),
  command("start", "start containers", containerRun.start),
  command("stats", "show the resource usage of containers", containerStats.stats),
  command("stop", "stop containers with their stop signal, then with SIGKILL", containerLifecycle.stop),
  command("top", "list the processes of a container, or watch the whole cluster", containerTop.top),
  command("unpause", "resume paused containers", containerLifecycle.unpause),
  command("update", "change limits and restart policies of containers", containerUpdate.update),
  command("wait", "wait until containers exit, and print their exit codes", containerLifecycle.wait),
];
const imageCommands: CommandEntry[] = [
  buildCommand,
  command("history", "list the layers of an image", imageList.history),
  command("import", "create an image from a tar archive of a file system", imageArchive.importImage),
  command("load", "load images from an archive", imageArchive.load),
  command("pull", "download an image from a registry", imagePull.pull),
  command("push", "upload an image to a registry", imagePull.push),
  command("save", "write images to an archive", imageArchive.save),
  command("tag", "give an image another name", imageImages.tag),
];
const info = command(
  "info",
  "show information about the daemon, its machine and its cluster",
  systemInfo.info,
);
const events = command("events", "show events as they happen", systemEvents.events);

/** Commands at the top level. */
export const topLevelCommands: CommandEntry[] = [
  ...containerCommands,
  ...imageCommands,
  command("ps", "list containers", containerList.ls),
  command("images", "list images", imageList.ls),
  command("rmi", "remove images", imageImages.rm),
  command("inspect", "show details of objects of any kind", inspect.inspect),
  info,
  events,
  command("audit", "show who has changed what", userAudit.audit),
  command("dashboard", "show the cluster in a browser", dashboard.dashboard),
  command("status", "tell whether all is well in the cluster, and what is not", status.status),
  command("login", "log in to a registry", login.login),
  command("logout", "remove the credentials for a registry", login.logout),
  command("search", "search images in a registry", registrySearch.search),
  command("init", "write what a project lacks: a route, environments, a workflow for CI", init.init),
  command("up", "deploy a compose file to the cluster", stackDeploy.up),
  command("down", "remove a deployed compose file", stackDown.down),
  nearMiss(
    "deploy",
    "creel up",
    "use creel up in the folder of the compose file, or creel stack deploy -c FILE STACK",
  ),
  nearMiss("rollback", "creel stack rollback", "use creel stack rollback, or creel service rollback SERVICE"),
  {
    ...command("scale", "set the number of replicas of services", services.scale),
    hidden: true,
  },
  command("port-forward", "reach a port of a service from this machine", stackPortForward.portForward),
  command("version", "show the versions of this command and of the daemon", systemVersion.version),
  command("doctor", "check whether a node meets all requirements", doctor.doctor),
  command("completion", "print a shell's completion script", completion.completion),
  {
    name: "__complete",
    summary: "complete a command line",
    hidden: true,
    load: completionCandidates.candidates,
  },
].sort((a, b) => (a.name < b.name ? -1 : 1));

/** Management commands, by the kind of object. */
export const groups: CommandGroup[] = [
  {
    name: "alert",
    summary: "be told when the cluster is in trouble",
    commands: [
      command("add", "send alerts to a webhook", alerts.add),
      command("ls", "list receivers, silences and current alerts", alerts.ls, "list"),
      command("rm", "remove receivers", alerts.rm, "remove"),
      command("silence", "hold new alerts back for a time", alerts.silence),
      command("test", "send a test message", alerts.test),
    ],
  },
  {
    name: "backup",
    summary: "backups of volumes and of the cluster's state",
    commands: [
      command("init", "set up the repository, and nightly backups", backupSettings.init),
      command("ls", "list the backups", volumeBackups.ls, "list"),
      command("password", "change the password of the backups", backupSettings.password),
      command("prune", "remove the backups that are not kept", volumeBackups.prune),
      command("restore", "restore a volume", backupRestore.restore),
      command("run", "back up now", volumeBackups.run),
      command("status", "show the settings, what is backed up and what is not", backupStatus.status),
      command("undo", "bring back what the last restore has replaced", backupRestore.undo),
      command("update", "change schedules and retention", backupSettings.update),
      command("verify", "restore the last backups on trial", volumeBackups.verify),
    ],
  },
  {
    name: "builder",
    summary: "image builds and the build cache",
    commands: [
      buildCommand,
      command("du", "show what is in the build cache", buildCache.du),
      command("prune", "remove the build cache", buildCache.prune),
    ],
  },
  {
    name: "cluster",
    summary: "create, upgrade, rebalance and back up clusters; make test clusters (labs)",
    commands: [
      command("create", "install Creel on machines over SSH, and make them a cluster", clusterCreate.create),
      command("upgrade", "install a newer package on the nodes, one by one", clusterUpgrade.upgrade),
      command("reboot", "reboot the nodes one by one, as after a kernel update", clusterReboot.reboot),
      command("up", "create a lab", labs.up),
      command("ls", "list labs and their nodes", labs.ls),
      command("down", "remove a lab", labs.down),
      command("rebalance", "move tasks to emptier nodes", clusterRebalance.rebalance),
      command(
        "recover",
        "make machines a lost cluster again over SSH, from its backups",
        clusterRecover.recover,
      ),
      command("backup", "save the cluster's state to a file", backups.backup),
      command("restore", "make this machine the manager of a cluster from a backup", backups.restore),
    ],
  },
  secretOrConfigGroup("config", "configuration files for services"),
  {
    name: "container",
    summary: "containers on one node",
    commands: [
      ...containerCommands.map((entry) => (entry.name === "rm" ? { ...entry, alias: "remove" } : entry)),
      command("ls", "list containers", containerList.ls, "ps list"),
      command("inspect", "show all that is known of containers", containerInspect.inspect),
      command("prune", "remove all stopped containers", containerLifecycle.prune),
    ],
  },
  {
    name: "context",
    summary: "named daemons, shared with docker",
    commands: [
      command("create", "create a context", contexts.create),
      command("export", "write a context to a file", contextFiles.exportContext),
      command("import", "create a context from a file", contextFiles.importContext),
      command("inspect", "show all that is known of contexts", contexts.inspect),
      command("ls", "list contexts", contexts.ls, "list"),
      command("rm", "remove contexts", contexts.rm, "remove"),
      command("show", "print the current context's name", contexts.show),
      command("update", "change a context", contexts.update),
      command("use", "make a context the current one", contexts.use),
    ],
  },
  {
    name: "env",
    summary: "values that the cluster keeps for the variables of a stack, such as passwords",
    commands: [
      command("ls", "list the variables, without their values", env.ls, "list"),
      command("rm", "remove values", env.rm, "remove"),
      command("set", "set a value, for the next creel up", env.set),
    ],
  },
  {
    name: "failover",
    summary: "manage automatic failover",
    commands: [
      command("ack", "acknowledge failovers, which clears their alerts", failover.ack),
      command(
        "ls",
        "list the services with automatic failover, and whether they are ready",
        failover.ls,
        "list",
      ),
    ],
  },
  {
    name: "image",
    summary: "images on one node",
    commands: [
      ...imageCommands,
      command("ls", "list images", imageList.ls, "list"),
      command("inspect", "show all that is known of images", imageImages.inspect),
      command("rm", "remove images", imageImages.rm, "remove"),
      command("prune", "remove unused images", imageImages.prune),
      command("verify", "verify the stored content of images", imageVerify.verify),
    ],
  },
  {
    name: "job",
    summary: "services that run to their end, also by a schedule",
    commands: [
      command("history", "list the last runs of a job", jobList.history),
      command("logs", "show the output of a run", jobRun.logs),
      command("ls", "list jobs with their last result and next run", jobList.ls, "list"),
      command("pause", "stop running a job by its schedule", jobPause.pause),
      command("resume", "run a job by its schedule again", jobPause.resume),
      command("run", "run a job now, and show its output", jobRun.run),
    ],
  },
  {
    name: "network",
    summary: "networks",
    commands: [
      command("connect", "connect a container to a network", networks.connect),
      command("create", "create a network", networks.create),
      command("disconnect", "disconnect a container from a network", networks.disconnect),
      command("inspect", "show all that is known of networks", networks.inspect),
      command("ls", "list networks", networkList.ls, "list"),
      command("prune", "remove unused networks", networks.prune),
      command("rm", "remove networks", networks.rm, "remove"),
    ],
  },
  {
    name: "node",
    summary: "the cluster's nodes",
    commands: [
      command("add", "install Creel on machines over SSH, and join them", nodeAdd.add),
      command("demote", "change managers to workers", nodes.demote),
      command("inspect", "show all that is known of nodes", nodes.inspect),
      command("ls", "list nodes", nodeList.ls, "list"),
      command("drain", "move all tasks to other nodes", nodes.drain),
      command("promote", "change workers to managers", nodes.promote),
      command("ps", "list the tasks on nodes (default: this one)", nodes.ps),
      command("retire", "move a node's tasks and volumes, and take it out of the cluster", nodeRetire.retire),
      command("rm", "remove nodes that are down from the cluster", nodes.rm, "remove"),
      command("set-address", "give this node another address", nodeSetAddress.setAddress),
      command("update", "change a node's role, availability or labels", nodes.update),
    ],
  },
  {
    name: "operation",
    summary: "backups, restores, volume moves, stack removals and node drains in progress",
    commands: [
      command("cancel", "cancel operations", operations.cancel),
      command("ls", "list the last operations", operations.ls, "list"),
      command("wait", "wait until operations have ended", operations.wait),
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
          command("drain", "plan to drain nodes", planned(nodes.drain)),
          command("rm", "plan to remove nodes", planned(nodes.rm)),
          command("update", "plan a change of a node's role, availability or labels", planned(nodes.update)),
        ],
      },
      command("failure", "show what would happen if a node died", planFailure.failure),
      command("up", "plan what creel up would change", stackDeploy.planUp),
      {
        name: "service",
        summary: "changes of services",
        commands: [
          command("create", "plan a new service", planned(services.create)),
          command("rm", "plan to remove services", planned(services.rm)),
          command("rollback", "plan to restore the previous spec of a service", planned(services.rollback)),
          command("scale", "plan to change the number of replicas of services", planned(services.scale)),
          command("update", "plan a change of a service", planned(services.update)),
        ],
      },
    ],
  },
  {
    name: "plugin",
    summary: "drivers of volumes, logs and networks",
    commands: [
      command("create", "create a plugin from a directory", plugins.create),
      command("disable", "stop a plugin", plugins.disable),
      command("enable", "start a plugin", plugins.enable),
      command("inspect", "show all that is known of plugins", plugins.inspect),
      command("install", "install a plugin from a registry", pluginPulls.install),
      command("logs", "show the output of a plugin", plugins.logs),
      command("ls", "list plugins", pluginList.ls, "list"),
      command("push", "upload a plugin to a registry", plugins.push),
      command("rm", "remove plugins", plugins.rm, "remove"),
      command("set", "change the settings of a disabled plugin", plugins.set),
      command("upgrade", "replace a disabled plugin by another version", pluginPulls.upgrade),
    ],
  },
  {
    name: "preview",
    summary: "stacks that show a branch for a while",
    commands: [
      command("ls", "list previews with their addresses", previewPreviews.ls, "list"),
      command("rm", "remove previews with their volumes and images", previewPreviews.rm, "remove"),
      command("settings", "show the limits of previews", previewSettings.settings),
      command("update", "change the limits of previews, and what they may copy", previewSettings.update),
    ],
  },
  {
    name: "route",
    summary: "host names and paths that lead to services",
    commands: [
      command("ca", "print the root certificate of the cluster's CA for sites", routes.ca),
      command(
        "convert",
        "print Creel's labels for the Traefik labels of a compose file",
        routeConvert.convert,
      ),
      {
        name: "dns",
        summary: "DNS providers: records that follow healthy nodes, and wildcard certificates",
        commands: [
          command("add", "add a domain, or replace its provider", dnsDomains.add),
          command("ls", "list the domains", dnsDomains.ls, "list"),
          command("publish", "keep the A and AAAA records of names on the healthy nodes", dnsRecords.publish),
          command("rm", "remove a domain and its credentials", dnsDomains.rm, "remove"),
          command("status", "list the published names and their addresses", dnsRecords.status),
          command("unpublish", "stop updating the records of names", dnsRecords.unpublish),
        ],
      },
      command("logs", "show the last requests to all nodes", routes.logs),
      command("ls", "list routes, with their tasks and certificates", routes.ls, "list"),
      command(
        "maintenance",
        "answer a site's visitors with status 503, or end that",
        routeMaintenance.maintenance,
      ),
      command("renew", "order a host's certificate now, with a new key", routeRenew.renew),
      command("settings", "show the settings for certificates and trusted proxies", routes.settings),
    ],
  },
  secretOrConfigGroup("secret", "confidential values for services"),
  {
    name: "service",
    summary: "services of the cluster",
    commands: [
      command("create", "create a service", services.create),
      command("inspect", "show all that is known of services", services.inspect),
      command("logs", "show the logs of a service or task", serviceLogs.logs),
      command("ls", "list services", serviceList.ls, "list"),
      command("ps", "list the tasks of services", services.ps),
      command("restart", "replace the tasks of services, and change nothing else", serviceRestart.restart),
      command("rm", "remove services", services.rm, "remove"),
      command("rollback", "restore the previous spec", services.rollback),
      command("scale", "set the number of replicas of services", services.scale),
      command("stats", "show the resource usage of services", serviceStats.stats),
      command("update", "change a service", services.update),
    ],
  },
  {
    name: "stack",
    summary: "stacks: compose files that are deployed to the cluster",
    commands: [
      command("config", "show the merged compose files", stackConfig.config),
      command("deploy", "deploy compose files to the cluster", stackDeploy.deploy, "up"),
      command("exec", "run a command in a task of a service", stackExec.exec),
      command("history", "list the last deployments of a stack", stackHistory.history),
      command("logs", "show the logs of a stack's services", stackLogs.logs),
      command("ls", "list stacks", stacks.ls, "list"),
      command("ps", "list the tasks of a stack", stacks.ps),
      command(
        "restart",
        "replace the tasks of a stack's services, and change nothing else",
        stackRestart.restart,
      ),
      command("rm", "remove stacks", stackRemove.rm, "remove down"),
      command("cancel", "cancel deployments that are under way or queued", stackHistory.cancel),
      command("rollback", "restore an earlier deployment", stackHistory.rollback),
      command("run", "run a one-off task of a service", stackRun.run),
      command("services", "list the services of a stack", stacks.services),
    ],
  },
  {
    name: "swarm",
    summary: "cluster membership and settings",
    commands: [
      command("ca", "print or change the cluster's root certificate", swarmCa.ca),
      command("init", "create a cluster with this machine as its first manager", swarm.init),
      command("join", "join a cluster", swarm.join),
      command("join-token", "show the token for joining nodes", swarm.joinToken),
      command("leave", "leave the cluster", swarm.leave),
      command("unlock", "unlock a manager after its restart", swarmLock.unlock),
      command("unlock-key", "show the key for unlocking managers", swarmLock.unlockKey),
      command("update", "change the cluster's settings", swarmSettings.update),
    ],
  },
  {
    name: "system",
    summary: "the daemon",
    commands: [
      info,
      events,
      command("prune", "remove unused data", systemPrune.prune),
      command(
        "dial-stdio",
        "connect standard input and output to the daemon, for ssh://",
        systemDialStdio.dialStdio,
      ),
      command("df", "show disk usage", systemDf.df),
    ],
  },
  {
    name: "user",
    summary: "people and programs with access to the cluster",
    commands: [
      command("add", "add a user, and write their context file", users.add),
      command("grant", "allow a deployer more", grants.grant),
      command("inspect", "show what users may do", grants.inspect),
      command("ls", "list users", users.ls, "list"),
      command("revoke", "take grants away from a deployer", grants.revoke),
      command("rm", "remove users, and end their connections", users.rm, "remove"),
    ],
  },
  {
    name: "why",
    summary: "explain the state of a service, task or node",
    commands: [
      {
        ...command("any", "explain whatever has this name", why.any),
        hidden: true,
        isDefault: true,
      },
      command("endpoint", "where connections to a name or address go", why.endpoint),
      command("node", "why a node gets no tasks, or has lost tasks", why.node),
      command("route", "what a host name lacks: DNS, port 80, a certificate, tasks", why.route),
      command("service", "why a service is not in its desired state", why.service),
      command("stack", "why the last deployment of a stack waits or has failed", stackHistory.whyStack),
      command("task", "why a task is in its state, and on its node", why.task),
    ],
  },
  {
    name: "volume",
    summary: "volumes",
    commands: [
      command(
        "adopt",
        "choose the node whose volume services use when its data is missing",
        volumeAdopt.adopt,
      ),
      command("cp", "copy files into or out of a volume on any node", volumeCp.cp),
      command("create", "create a volume", volumes.create),
      command("inspect", "show all that is known of volumes", volumes.inspect),
      command("ls", "list volumes", volumes.ls, "list"),
      command("move", "move a volume and its services to another node", volumeMove.move),
      command("prune", "remove unused volumes", volumes.prune),
      command("rm", "remove volumes", volumes.rm, "remove"),
    ],
  },
];
