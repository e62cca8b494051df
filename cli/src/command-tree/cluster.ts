// The commands that set up, share and monitor a cluster.
import { type CommandGroup, command, lazy, plannable, renamed } from "./entry.ts";

const alerts = lazy(() => import("../commands/alert/alerts.ts"));
const backups = lazy(() => import("../commands/cluster/backup.ts"));
const clusterCreate = lazy(() => import("../commands/cluster/create.ts"));
const labs = lazy(() => import("../commands/cluster/labs.ts"));
const clusterRebalance = lazy(() => import("../commands/cluster/rebalance.ts"));
const clusterRecover = lazy(() => import("../commands/cluster/recover.ts"));
const clusterReboot = lazy(() => import("../commands/cluster/reboot.ts"));
const clusterUpgrade = lazy(() => import("../commands/cluster/upgrade.ts"));
const contexts = lazy(() => import("../commands/context/contexts.ts"));
const contextFiles = lazy(() => import("../commands/context/transfer.ts"));
const sharedDashboard = lazy(() => import("../commands/dashboard/shared.ts"));
const dashboard = lazy(() => import("../commands/dashboard/dashboard.ts"));
const nodeAdd = lazy(() => import("../commands/node/add.ts"));
const nodeList = lazy(() => import("../commands/node/list.ts"));
const nodes = lazy(() => import("../commands/node/nodes.ts"));
const nodeRetire = lazy(() => import("../commands/node/retire.ts"));
const nodeSetAddress = lazy(() => import("../commands/node/set-address.ts"));
const stackHistory = lazy(() => import("../commands/stack/history.ts"));
const swarmCa = lazy(() => import("../commands/swarm/ca.ts"));
const swarmLock = lazy(() => import("../commands/swarm/lock.ts"));
const swarmSettings = lazy(() => import("../commands/swarm/settings.ts"));
const swarm = lazy(() => import("../commands/swarm/swarm.ts"));
const grants = lazy(() => import("../commands/user/grants.ts"));
const users = lazy(() => import("../commands/user/users.ts"));
const why = lazy(() => import("../commands/why/why.ts"));

export const alertGroup: CommandGroup = {
  name: "alert",
  summary: "manage alerts and webhook notifications",
  commands: [
    command("add", "send alerts to a webhook or by email", alerts.add),
    command("ls", "list receivers, silences and firing alerts", alerts.ls, "list"),
    command("rm", "remove receivers", alerts.rm, "remove"),
    command("silence", "silence new alerts temporarily", alerts.silence),
    command("test", "send a test message", alerts.test),
  ],
};

export const clusterGroup: CommandGroup = {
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
};

export const contextGroup: CommandGroup = {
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
};

export const dashboardGroup: CommandGroup = {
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
    command("invite", "print a one-time link with which a user registers a passkey", sharedDashboard.invite),
    command("logins", "list passkeys and unused links", sharedDashboard.logins),
    command("revoke", "remove passkeys or links, and end their sessions", sharedDashboard.revoke),
  ],
};

export const labGroup: CommandGroup = {
  name: "lab",
  summary: "run test clusters on this machine",
  commands: [
    command("up", "create a lab", labs.up),
    command("ls", "list labs and their nodes", labs.ls, "list"),
    command("down", "remove labs", labs.down, "rm remove"),
  ],
};

export const nodeGroup: CommandGroup = {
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
};

export const swarmGroup: CommandGroup = {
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
};

export const userGroup: CommandGroup = {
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
};

export const whyGroup: CommandGroup = {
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
};
