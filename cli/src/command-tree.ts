// The table of all CLI commands. A command's module is imported only when it is used, to keep startup fast.

import type { DefineCommand } from "./command.ts";
import { EQUIVALENTS } from "./conventions/compose-verbs.ts";
import type { Syntax } from "./scope/arguments.ts";

/** One command: its entry in lists of commands, and the file that defines it. */
export interface CommandEntry {
  name: string;
  summary: string;
  /** Other names, separated by spaces. */
  alias?: string;
  hidden?: boolean;
  /** Its section in the help of its group. */
  heading?: string;
  /** Runs when the arguments match no other command of the group. */
  isDefault?: boolean;
  load(): Promise<DefineCommand>;
}

export interface CommandGroup {
  name: string;
  summary: string;
  commands: (CommandEntry | CommandGroup)[];
  /** Text at the end of its help. */
  footer?: string;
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

/** A proxy for a command module: each property is a function that imports the module and returns that export. */
function lazy<File extends object>(load: () => Promise<File>): { [K in keyof File]: () => Promise<File[K]> } {
  return new Proxy({} as never, { get: (_, name) => async () => Reflect.get(await load(), name) });
}

const planned = (load: CommandEntry["load"]) => async () =>
  (await import("./commands/plan/planned.ts")).planOnly(await load());

const plannable = (load: CommandEntry["load"]) => async () =>
  (await import("./commands/plan/planned.ts")).withDryRun(await load());

const inProject = (load: CommandEntry["load"], syntax: Syntax) => async () =>
  (await compose.forProject())(await load(), syntax);

/** The old name of a command, which keeps working. */
const renamed = (name: string, current: string, load: CommandEntry["load"]): CommandEntry => ({
  ...command(name, `alias of creel ${current}`, load),
  heading: "Renamed commands:",
});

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
const compose = lazy(() => import("./commands/compose/commands.ts"));
const containerCp = lazy(() => import("./commands/container/cp/cp.ts"));
const containerExec = lazy(() => import("./commands/container/exec.ts"));
const containerFiles = lazy(() => import("./commands/container/files.ts"));
const containerInspect = lazy(() => import("./commands/container/inspect.ts"));
const containerLifecycle = lazy(() => import("./commands/container/lifecycle.ts"));
const containerList = lazy(() => import("./commands/container/list.ts"));
const containerLogs = lazy(() => import("./commands/container/logs.ts"));
const runState = lazy(() => import("./commands/compose/run-state.ts"));
const restart = lazy(() => import("./commands/compose/restart.ts"));
const containerRun = lazy(() => import("./commands/container/run.ts"));
const containerKill = lazy(() => import("./commands/container/kill.ts"));
const containerStats = lazy(() => import("./commands/container/stats.ts"));
const containerTop = lazy(() => import("./commands/container/top.ts"));
const containerUpdate = lazy(() => import("./commands/container/update.ts"));
const contexts = lazy(() => import("./commands/context/contexts.ts"));
const contextFiles = lazy(() => import("./commands/context/transfer.ts"));
const sharedDashboard = lazy(() => import("./commands/dashboard/shared.ts"));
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
const stackRollback = lazy(() => import("./commands/stack/rollback.ts"));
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
const volumeKept = lazy(() => import("./commands/volume/kept.ts"));
const volumeMove = lazy(() => import("./commands/volume/move.ts"));
const volumes = lazy(() => import("./commands/volume/volumes.ts"));
const why = lazy(() => import("./commands/why/why.ts"));

const buildCommand = command("build", "build an image from a Dockerfile", build.build);

/** The commands of `creel secret` and `creel config`, which are the same. */
const secretOrConfigGroup = (name: "secret" | "config", summary: string): CommandGroup => ({
  name,
  summary,
  commands: [
    command("create", `create a ${name} from a file or stdin`, async () =>
      (await secretsAndConfigs()).create(name),
    ),
    command("inspect", `show detailed information about ${name}s`, async () =>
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
      `remove ${name}s that no service uses`,
      async () => (await secretsAndConfigs()).rm(name),
      "remove",
    ),
    command("rotate", `rotate a ${name} and update the services that use it`, async () =>
      (await import("./commands/secrets-and-configs/rotate.ts")).rotate(name),
    ),
    command("update", `change a ${name}'s labels`, async () => (await secretsAndConfigs()).update(name)),
  ],
});

/** Commands that exist at the top level and below `container`. */
const containerCommands: CommandEntry[] = [
  command("attach", "attach to a running container's input and output", containerRun.attach),
  command("commit", "create an image from a container", containerFiles.commit),
  command("cp", "copy files to or from a container or service", containerCp.cp),
  command("create", "create a container", containerRun.create),
  command("diff", "list changes to a container's file system", containerFiles.diff),
  command("exec", "run a command in a running service or container", containerExec.exec),
  command("export", "export a container's file system as a tar archive", containerFiles.exportFiles),
  command("kill", "send a signal to containers or services", containerKill.kill),
  command("logs", "show the logs of a project, service or container", containerLogs.logs),
  command("pause", "pause all processes of containers", containerLifecycle.pause),
  command("port", "show the published ports of a container", containerInspect.port),
  command("rename", "rename a container", containerLifecycle.rename),
  command("restart", "restart services, replicas or containers", restart.restart),
  command("rm", "remove containers", containerLifecycle.rm),
  command("run", "create and start a container", containerRun.run),
  command("start", "start containers", containerRun.start),
  command("stats", "show the resource usage of containers or services", containerStats.stats),
  command("stop", "stop running containers", containerLifecycle.stop),
  command("top", "monitor the cluster live, or list a container's processes", containerTop.top),
  command("unpause", "resume paused containers", containerLifecycle.unpause),
  command("update", "update the resource limits and restart policy of containers", containerUpdate.update),
  command("wait", "wait until containers exit, and print their exit codes", containerLifecycle.wait),
];
const imageCommands: CommandEntry[] = [
  buildCommand,
  command("history", "list the layers of an image", imageList.history),
  command("import", "create an image from a tar archive of a file system", imageArchive.importImage),
  command("load", "load images from an archive", imageArchive.load),
  command("pull", "download an image from a registry", imagePull.pull),
  command("push", "upload an image to a registry", imagePull.push),
  command("save", "save images to a tar archive", imageArchive.save),
  command("tag", "add a tag to an image", imageImages.tag),
];
const info = command("info", "show information about the daemon, host and cluster", systemInfo.info);
const events = command("events", "stream events in real time", systemEvents.events);

/** Commands at the top level. */
export const topLevelCommands: CommandEntry[] = [
  ...containerCommands,
  ...imageCommands,
  command("ps", "list the containers on one node", containerList.ls),
  command("images", "list images", imageList.ls),
  command("rmi", "remove images", imageImages.rm),
  command("inspect", "show detailed information about any object", inspect.inspect),
  info,
  events,
  command("audit", "show the audit log", userAudit.audit),
  command("status", "show the cluster's health and current problems", status.status),
  command("login", "log in to a registry", login.login),
  command("logout", "log out of a registry", login.logout),
  command("search", "search a registry for images", registrySearch.search),
  command("init", "set up a project's routing, environments and CI workflow", init.init),
  command("up", "build and deploy a Compose project", stackDeploy.up),
  command("down", "remove a deployed Compose project", stackDown.down),
  nearMiss(
    "deploy",
    "creel up",
    "use creel up in the project directory, or creel stack deploy -c FILE STACK",
  ),
  nearMiss("rollback", "creel stack rollback", "use creel stack rollback, or creel service rollback SERVICE"),
  command("scale", "set the number of replicas, or configure autoscaling", plannable(services.scale)),
  command("port-forward", "forward a local port to a service", stackPortForward.portForward),
  command("version", "show the client and daemon versions", systemVersion.version),
  command("doctor", "check a node's system requirements and connectivity", doctor.doctor),
  command("completion", "generate a shell completion script", completion.completion),
  {
    name: "__complete",
    summary: "complete a command line",
    hidden: true,
    load: completionCandidates.candidates,
  },
];

/** Management commands, by the kind of object. */
export const groups: CommandGroup[] = [
  {
    name: "alert",
    summary: "manage alerts and webhook notifications",
    commands: [
      command("add", "send alerts to a webhook or by email", alerts.add),
      command("ls", "list receivers, silences and firing alerts", alerts.ls, "list"),
      command("rm", "remove receivers", alerts.rm, "remove"),
      command("silence", "silence new alerts temporarily", alerts.silence),
      command("test", "send a test message", alerts.test),
    ],
  },
  {
    name: "backup",
    summary: "back up and restore volumes and cluster state",
    commands: [
      command("init", "set up the backup repository and nightly backups", backupSettings.init),
      command("ls", "list backups and recovery windows", volumeBackups.ls, "list"),
      command("password", "change the repository password", backupSettings.password),
      command("prune", "remove old backups according to the retention policy", volumeBackups.prune),
      command("restore", "restore a volume from a backup or to a point in time", backupRestore.restore),
      command("run", "back up now", volumeBackups.run),
      command("status", "show backup settings and coverage", backupStatus.status),
      command("undo", "undo the last restore of a volume", backupRestore.undo),
      command("update", "change schedules and retention", backupSettings.update),
      command("verify", "verify the latest backups with a restore test", volumeBackups.verify),
    ],
  },
  {
    name: "builder",
    summary: "manage builds and the build cache",
    commands: [
      buildCommand,
      command("du", "show the build cache's disk usage", buildCache.du),
      command("prune", "remove the build cache", buildCache.prune),
    ],
  },
  {
    name: "cluster",
    summary: "create, upgrade, reboot and recover clusters",
    commands: [
      command("create", "install Creel on machines over SSH and create a cluster", clusterCreate.create),
      command("upgrade", "upgrade Creel on the nodes, one at a time", clusterUpgrade.upgrade),
      command("reboot", "reboot the nodes, one at a time", clusterReboot.reboot),

      command("rebalance", "move tasks to less loaded nodes", clusterRebalance.rebalance),
      command(
        "recover",
        "rebuild a lost cluster from its backups over SSH (disaster recovery)",
        clusterRecover.recover,
      ),
      command("backup", "save the cluster's state to a file", backups.backup),
      command(
        "restore",
        "restore cluster state from a file, with this node as the only manager",
        backups.restore,
      ),
      renamed("up", "lab up", labs.up),
      renamed("ls", "lab ls", labs.ls),
      renamed("down", "lab down", labs.down),
    ],
  },
  {
    name: "compose",
    summary: "run Docker Compose commands, or find their equivalents",
    footer:
      "The options -f, -p, --profile, --env-file and --project-directory may come\nbefore the command. With them, the word compose is optional.\n\nExamples:\n  creel compose ps\n  creel -f production.yaml -p shop logs -f",
    commands: [
      command("up", "build and deploy a Compose project", stackDeploy.up),
      command("down", "remove a deployed Compose project", stackDown.down),
      command("ps", "list the project's tasks on all nodes", compose.ps),
      command("logs", "show the logs of services", stackLogs.logs),
      command("exec", "run a command in a running service", stackExec.exec),
      command("run", "run a one-off task of a service", stackRun.run),
      command("stop", "stop services, keeping their containers and replica counts", runState.stop),
      command("start", "start stopped services", runState.start),
      command(
        "restart",
        "restart the containers of services, keeping their files",
        stackRestart.restartInPlace,
      ),
      command(
        "cp",
        "copy files to all replicas of a service, or from one",
        inProject(containerCp.cpToAll, "path"),
      ),
      command(
        "scale",
        "set the number of replicas, or configure autoscaling",
        inProject(plannable(services.scale), "assignment"),
      ),
      command("stats", "show the resource usage of services", inProject(serviceStats.stats, "plain")),
      command("config", "validate and print the merged Compose files", stackConfig.config, "convert"),
      command("ls", "list stacks", stacks.ls),
      command("version", "show the client and daemon versions", systemVersion.version),
      ...[...EQUIVALENTS].map(([name, advice]) => ({
        ...nearMiss(name, "creel compose --help", advice),
        hidden: false,
        heading: "Unsupported commands and their equivalents:",
      })),
    ],
  },
  secretOrConfigGroup("config", "manage configuration files for services"),
  {
    name: "container",
    summary: "manage the containers on one node",
    commands: [
      ...containerCommands.map((entry) => (entry.name === "rm" ? { ...entry, alias: "remove" } : entry)),
      command("ls", "list the containers on one node", containerList.ls, "ps list"),
      command("inspect", "show detailed information about containers", containerInspect.inspect),
      command("prune", "remove all stopped containers", containerLifecycle.prune),
    ],
  },
  {
    name: "context",
    summary: "manage connections to clusters (shared with Docker)",
    commands: [
      command("create", "create a context", contexts.create),
      command("export", "export a context to a file", contextFiles.exportContext),
      command("import", "import a context from a file", contextFiles.importContext),
      command("inspect", "show detailed information about contexts", contexts.inspect),
      command("ls", "list contexts", contexts.ls, "list"),
      command("rm", "remove contexts", contexts.rm, "remove"),
      command("show", "print the current context's name", contexts.show),
      command("update", "update a context", contexts.update),
      command("use", "set the current context", contexts.use),
    ],
  },
  {
    name: "env",
    summary: "manage variables stored in the cluster, such as passwords",
    commands: [
      command("ls", "list the variables, without their values", env.ls, "list"),
      command("rm", "remove variables", env.rm, "remove"),
      command("set", "set a variable for the next deployment", env.set),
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
      command("promote", "move a service to its standby copy", failover.promote),
    ],
  },
  {
    name: "image",
    summary: "manage the images on one node",
    commands: [
      ...imageCommands,
      command("ls", "list images", imageList.ls, "list"),
      command("inspect", "show detailed information about images", imageImages.inspect),
      command("rm", "remove images", imageImages.rm, "remove"),
      command("prune", "remove unused images", imageImages.prune),
      command("verify", "check stored images for corruption", imageVerify.verify),
    ],
  },
  {
    name: "job",
    summary: "manage one-off and scheduled (cron) jobs",
    commands: [
      command("history", "list a job's recent runs", jobList.history),
      command("logs", "show the output of a run", jobRun.logs),
      command("ls", "list jobs with their last result and next run", jobList.ls, "list"),
      command("pause", "pause a job's schedule", jobPause.pause),
      command("resume", "resume a job's schedule", jobPause.resume),
      command("run", "run a job now, and show its output", jobRun.run),
    ],
  },
  {
    name: "lab",
    summary: "run test clusters on this machine",
    commands: [
      command("up", "create a lab", labs.up),
      command("ls", "list labs and their nodes", labs.ls, "list"),
      command("down", "remove labs", labs.down, "rm remove"),
    ],
  },
  {
    name: "network",
    summary: "manage networks",
    commands: [
      command("connect", "connect a container to a network", networks.connect),
      command("create", "create a network", networks.create),
      command("disconnect", "disconnect a container from a network", networks.disconnect),
      command("inspect", "show detailed information about networks", networks.inspect),
      command("ls", "list networks", networkList.ls, "list"),
      command("prune", "remove unused networks", networks.prune),
      command("rm", "remove networks", networks.rm, "remove"),
    ],
  },
  {
    name: "node",
    summary: "manage nodes",
    commands: [
      command("add", "install Creel on machines over SSH and add them to the cluster", nodeAdd.add),
      command("demote", "demote managers to workers", plannable(nodes.demote)),
      command("inspect", "show detailed information about nodes", nodes.inspect),
      command("ls", "list nodes", nodeList.ls, "list"),
      command("drain", "move all tasks to other nodes", plannable(nodes.drain)),
      command("promote", "promote workers to managers", plannable(nodes.promote)),
      command("ps", "list the tasks on nodes (default: this one)", nodes.ps),
      command(
        "retire",
        "migrate a node's tasks and volumes, then remove it from the cluster",
        nodeRetire.retire,
      ),
      command("rm", "remove nodes that are down from the cluster", plannable(nodes.rm), "remove"),
      command("set-address", "change this node's IP address", nodeSetAddress.setAddress),
      command("update", "change a node's role, availability or labels", plannable(nodes.update)),
    ],
  },
  {
    name: "operation",
    summary: "track backups, restores, volume moves, removals and drains",
    commands: [
      command("cancel", "cancel operations", operations.cancel),
      command("ls", "list recent operations", operations.ls, "list"),
      command("wait", "wait for operations to finish", operations.wait),
    ],
  },
  {
    name: "plan",
    summary: "show the effect of a change (dry run) or a node failure",
    commands: [
      {
        name: "node",
        summary: "plan node changes",
        commands: [
          command("drain", "show the effect of draining nodes", planned(plannable(nodes.drain))),
          command("rm", "show the effect of removing nodes", planned(plannable(nodes.rm))),
          command(
            "update",
            "show the effect of changing a node's role, availability or labels",
            planned(plannable(nodes.update)),
          ),
        ],
      },
      command("failure", "show what would happen if a node failed", planFailure.failure),
      command("up", "show what a deployment would change", planned(stackDeploy.up)),
      {
        name: "service",
        summary: "plan service changes",
        commands: [
          command("create", "show the effect of creating a service", planned(plannable(services.create))),
          command("rm", "show the effect of removing services", planned(plannable(services.rm))),
          command(
            "rollback",
            "show the effect of rolling back a service",
            planned(plannable(services.rollback)),
          ),
          command("scale", "show the effect of scaling services", planned(plannable(services.scale))),
          command("update", "show the effect of updating a service", planned(plannable(services.update))),
        ],
      },
    ],
  },
  {
    name: "plugin",
    summary: "manage volume, logging and network plugins",
    commands: [
      command("create", "create a plugin from a directory", plugins.create),
      command("disable", "disable a plugin", plugins.disable),
      command("enable", "enable a plugin", plugins.enable),
      command("inspect", "show detailed information about plugins", plugins.inspect),
      command("install", "install a plugin from a registry", pluginPulls.install),
      command("logs", "show a plugin's logs", plugins.logs),
      command("ls", "list plugins", pluginList.ls, "list"),
      command("push", "upload a plugin to a registry", plugins.push),
      command("rm", "remove plugins", plugins.rm, "remove"),
      command("set", "change the settings of a disabled plugin", plugins.set),
      command("upgrade", "upgrade a disabled plugin", pluginPulls.upgrade),
    ],
  },
  {
    name: "preview",
    summary: "manage preview environments for branches",
    commands: [
      command("ls", "list previews and their URLs", previewPreviews.ls, "list"),
      command("rm", "remove previews with their volumes and images", previewPreviews.rm, "remove"),
      command(
        "settings",
        "show or change the limits and permissions of all previews",
        previewSettings.settings,
      ),
      renamed("update", "preview settings", previewSettings.settings),
    ],
  },
  {
    name: "route",
    summary: "manage the reverse proxy: routes, TLS certificates and DNS",
    commands: [
      command("ca", "print the root certificate of the internal CA for routes", routes.ca),
      command("convert", "convert a Compose file's Traefik labels to Creel labels", routeConvert.convert),
      {
        name: "dns",
        summary: "manage DNS providers for DNS failover and wildcard certificates",
        commands: [
          command("add", "add a domain, or replace its provider", dnsDomains.add),
          command("ls", "list domains", dnsDomains.ls, "list"),
          command("publish", "keep A and AAAA records pointed at the healthy nodes", dnsRecords.publish),
          command("rm", "remove domains and their credentials", dnsDomains.rm, "remove"),
          command("status", "list the published names and their addresses", dnsRecords.status),
          command("unpublish", "stop updating DNS records", dnsRecords.unpublish),
        ],
      },
      command("logs", "show the access log of all nodes", routes.logs),
      command("ls", "list routes, with their tasks and certificates", routes.ls, "list"),
      command("maintenance", "turn maintenance mode (HTTP 503) on or off", routeMaintenance.maintenance),
      command("renew", "renew a host's certificate now, with a new key", routeRenew.renew),
      command("settings", "show the settings for certificates and trusted proxies", routes.settings),
    ],
  },
  secretOrConfigGroup("secret", "manage secrets"),
  {
    name: "service",
    summary: "manage services",
    commands: [
      command("create", "create a service", plannable(services.create)),
      command("inspect", "show detailed information about services", services.inspect),
      command("logs", "show the logs of a service or task", serviceLogs.logs),
      command("ls", "list services", serviceList.ls, "list"),
      command("ps", "list the tasks of services", services.ps),
      command("restart", "restart services with a rolling update", serviceRestart.restart),
      command("rm", "remove services", plannable(services.rm), "remove"),
      command("rollback", "roll back to the service's previous configuration", plannable(services.rollback)),
      command("scale", "set the number of replicas, or configure autoscaling", plannable(services.scale)),
      command("stats", "show the resource usage of services", serviceStats.stats),
      command("update", "update a service", plannable(services.update)),
    ],
  },
  {
    name: "stack",
    summary: "manage deployed Compose projects: history, rollback, run",
    commands: [
      command("config", "validate and print the merged Compose files", stackConfig.config),
      command("deploy", "deploy Compose files as a stack", stackDeploy.deploy, "up"),
      command("exec", "run a command in a running service", stackExec.exec),
      command("history", "show a stack's deployment history", stackHistory.history),
      command("logs", "show the logs of a stack's services", stackLogs.logs),
      command("ls", "list stacks", stacks.ls, "list"),
      command("ps", "list the tasks of a stack", stacks.ps),
      command("restart", "replace a stack's containers with a rolling update", stackRestart.restart),
      command("rm", "remove stacks", stackRemove.rm, "remove down"),
      command("cancel", "cancel running or queued deployments", stackHistory.cancel),
      command("rollback", "roll back to an earlier deployment", stackRollback.rollback),
      command("run", "run a one-off task of a service", stackRun.run),
      command("services", "list the services of a stack", stacks.services),
    ],
  },
  {
    name: "swarm",
    summary: "manage cluster membership and settings",
    commands: [
      command("ca", "print or rotate the cluster's root CA certificate", swarmCa.ca),
      command("init", "create a cluster with this machine as its first manager", swarm.init),
      command("join", "join a cluster", swarm.join),
      command("join-token", "show or rotate a join token", swarm.joinToken),
      command("leave", "leave the cluster", swarm.leave),
      command("unlock", "unlock a manager after a restart", swarmLock.unlock),
      command("unlock-key", "show or rotate the unlock key", swarmLock.unlockKey),
      command("update", "change the cluster's settings", swarmSettings.update),
    ],
  },
  {
    name: "system",
    summary: "show disk usage and remove unused data",
    commands: [
      info,
      events,
      command("prune", "remove unused data", systemPrune.prune),
      command(
        "dial-stdio",
        "proxy stdin and stdout to the daemon (used by ssh://)",
        systemDialStdio.dialStdio,
      ),
      command("df", "show disk usage", systemDf.df),
    ],
  },
  {
    name: "dashboard",
    summary: "open the web dashboard, or publish it for your team",
    footer: [
      "Options without a command, as in creel dashboard open:",
      "  --port <port>  port on 127.0.0.1 (default: a free port)",
      "  --no-open      print the URL without opening a browser",
    ].join("\n"),
    commands: [
      {
        ...command("open", "open the dashboard on this computer (default)", dashboard.dashboard),
        isDefault: true,
      },
      command("publish", "serve the dashboard on a hostname, with passkey login", sharedDashboard.publish),
      command("unpublish", "remove the dashboard's hostname and all logins", sharedDashboard.unpublish),
      command(
        "invite",
        "print a one-time link with which a user registers a passkey",
        sharedDashboard.invite,
      ),
      command("logins", "list passkeys and unused links", sharedDashboard.logins),
      command("revoke", "remove passkeys or links, and end their sessions", sharedDashboard.revoke),
    ],
  },
  {
    name: "user",
    summary: "manage users, roles and permissions",
    commands: [
      command("add", "add a user, and write their context file", users.add),
      command("grant", "grant permissions to a deployer", grants.grant),
      command("inspect", "show users' roles and permissions", grants.inspect),
      command("ls", "list users", users.ls, "list"),
      command("revoke", "revoke permissions from a deployer", grants.revoke),
      command("rm", "remove users and close their connections", users.rm, "remove"),
    ],
  },
  {
    name: "why",
    summary: "troubleshoot a service, deployment, route, task or node",
    commands: [
      {
        ...command("any", "explain the state of any named object", why.any),
        hidden: true,
        isDefault: true,
      },
      command("endpoint", "show where connections to a name or address are routed", why.endpoint),
      command("node", "explain why a node receives no tasks or has lost tasks", why.node),
      command("route", "check a hostname's DNS, port 80, certificate and tasks", why.route),
      command("service", "explain why a service is not in its desired state", why.service),
      command("stack", "explain why a stack's latest deployment is waiting or failed", stackHistory.whyStack),
      command("task", "explain a task's state and placement", why.task),
    ],
  },
  {
    name: "volume",
    summary: "manage volumes",
    commands: [
      command("adopt", "accept a volume or host directory as it is on a node", volumeAdopt.adopt),
      command("cp", "copy files into or out of a volume on any node", volumeCp.cp),
      command("create", "create a volume", volumes.create),
      command("inspect", "show detailed information about volumes", volumes.inspect),
      command("kept", "list and remove the former copies of data that nodes keep", volumeKept.kept),
      command("ls", "list volumes", volumes.ls, "list"),
      command("move", "move a volume and its services to another node", volumeMove.move),
      command("prune", "remove unused volumes", volumes.prune),
      command("rm", "remove volumes", volumes.rm, "remove"),
    ],
  },
];
