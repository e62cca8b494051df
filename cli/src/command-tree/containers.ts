// The commands for the containers and images of one node.
import { type CommandEntry, type CommandGroup, command, lazy } from "./entry.ts";

const build = lazy(() => import("../commands/build/build.ts"));
const buildCache = lazy(() => import("../commands/build/cache.ts"));
const containerCp = lazy(() => import("../commands/container/cp/cp.ts"));
const containerExec = lazy(() => import("../commands/container/exec.ts"));
const containerFiles = lazy(() => import("../commands/container/files.ts"));
const containerInspect = lazy(() => import("../commands/container/inspect.ts"));
const containerLifecycle = lazy(() => import("../commands/container/lifecycle.ts"));
const containerList = lazy(() => import("../commands/container/list.ts"));
const containerLogs = lazy(() => import("../commands/container/logs.ts"));
const restart = lazy(() => import("../commands/compose/restart.ts"));
const containerRun = lazy(() => import("../commands/container/run.ts"));
const containerKill = lazy(() => import("../commands/container/kill.ts"));
const containerStats = lazy(() => import("../commands/container/stats.ts"));
const containerTop = lazy(() => import("../commands/container/top.ts"));
const containerUpdate = lazy(() => import("../commands/container/update.ts"));
const imageArchive = lazy(() => import("../commands/image/archive.ts"));
const imageImages = lazy(() => import("../commands/image/images.ts"));
const imageList = lazy(() => import("../commands/image/list.ts"));
const imagePull = lazy(() => import("../commands/image/pull.ts"));
const imageVerify = lazy(() => import("../commands/image/verify.ts"));
const networkList = lazy(() => import("../commands/network/list.ts"));
const networks = lazy(() => import("../commands/network/networks.ts"));
const pluginPulls = lazy(() => import("../commands/plugin/install.ts"));
const pluginList = lazy(() => import("../commands/plugin/list.ts"));
const plugins = lazy(() => import("../commands/plugin/plugins.ts"));
const systemDf = lazy(() => import("../commands/system/df.ts"));
const systemDialStdio = lazy(() => import("../commands/system/dial-stdio.ts"));
const systemEvents = lazy(() => import("../commands/system/events.ts"));
const systemInfo = lazy(() => import("../commands/system/info.ts"));
const systemPrune = lazy(() => import("../commands/system/prune.ts"));

const buildCommand = command("build", "build an image from a Dockerfile", build.build);

/** Commands that exist at the top level and below `container`. */
export const containerCommands: CommandEntry[] = [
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
export const imageCommands: CommandEntry[] = [
  buildCommand,
  command("history", "list the layers of an image", imageList.history),
  command("import", "create an image from a tar archive of a file system", imageArchive.importImage),
  command("load", "load images from an archive", imageArchive.load),
  command("pull", "download an image from a registry", imagePull.pull),
  command("push", "upload an image to a registry", imagePull.push),
  command("save", "save images to a tar archive", imageArchive.save),
  command("tag", "add a tag to an image", imageImages.tag),
];
export const info = command("info", "show information about the daemon, host and cluster", systemInfo.info);
export const events = command("events", "stream events in real time", systemEvents.events);

export const builderGroup: CommandGroup = {
  name: "builder",
  summary: "manage builds and the build cache",
  commands: [
    buildCommand,
    command("du", "show the build cache's disk usage", buildCache.du),
    command("prune", "remove the build cache", buildCache.prune),
  ],
};

export const containerGroup: CommandGroup = {
  name: "container",
  summary: "manage the containers on one node",
  commands: [
    ...containerCommands.map((entry) => (entry.name === "rm" ? { ...entry, alias: "remove" } : entry)),
    command("ls", "list the containers on one node", containerList.ls, "ps list"),
    command("inspect", "show detailed information about containers", containerInspect.inspect),
    command("prune", "remove all stopped containers", containerLifecycle.prune),
  ],
};

export const imageGroup: CommandGroup = {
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
};

export const networkGroup: CommandGroup = {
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
};

export const pluginGroup: CommandGroup = {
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
};

export const systemGroup: CommandGroup = {
  name: "system",
  summary: "show disk usage and remove unused data",
  commands: [
    info,
    events,
    command("prune", "remove unused data", systemPrune.prune),
    command("dial-stdio", "proxy stdin and stdout to the daemon (used by ssh://)", systemDialStdio.dialStdio),
    command("df", "show disk usage", systemDf.df),
  ],
};
