// The commands that deploy and manage applications.
import { EQUIVALENTS } from "../conventions/compose-verbs.ts";
import type { Syntax } from "../scope/arguments.ts";
import {
  type CommandEntry,
  type CommandGroup,
  command,
  lazy,
  nearMiss,
  plannable,
  planned,
  renamed,
} from "./entry.ts";

const compose = lazy(() => import("../commands/compose/commands.ts"));
const containerCp = lazy(() => import("../commands/container/cp/cp.ts"));
const runState = lazy(() => import("../commands/compose/run-state.ts"));
const planFailure = lazy(() => import("../commands/plan/failure.ts"));
const jobList = lazy(() => import("../commands/job/list.ts"));
const jobPause = lazy(() => import("../commands/job/pause.ts"));
const previewPreviews = lazy(() => import("../commands/preview/previews.ts"));
const previewSettings = lazy(() => import("../commands/preview/settings.ts"));
const jobRun = lazy(() => import("../commands/job/run.ts"));
const nodes = lazy(() => import("../commands/node/nodes.ts"));
const routeConvert = lazy(() => import("../commands/route/convert.ts"));
const dnsDomains = lazy(() => import("../commands/route/dns.ts"));
const dnsRecords = lazy(() => import("../commands/route/dns-records.ts"));
const routeMaintenance = lazy(() => import("../commands/route/maintenance.ts"));
const routeRenew = lazy(() => import("../commands/route/renew.ts"));
const routes = lazy(() => import("../commands/route/routes.ts"));
const serviceList = lazy(() => import("../commands/service/list.ts"));
const serviceLogs = lazy(() => import("../commands/service/logs.ts"));
const serviceRestart = lazy(() => import("../commands/service/restart.ts"));
const services = lazy(() => import("../commands/service/services.ts"));
const serviceStats = lazy(() => import("../commands/service/stats.ts"));
const env = lazy(() => import("../commands/env/env.ts"));
const stackDeploy = lazy(() => import("../commands/stack/up/command.ts"));
const stackDown = lazy(() => import("../commands/stack/down.ts"));
const stackExec = lazy(() => import("../commands/stack/exec.ts"));
const stackHistory = lazy(() => import("../commands/stack/history.ts"));
const stackLogs = lazy(() => import("../commands/stack/logs.ts"));
const stackPromote = lazy(() => import("../commands/stack/promote.ts"));
const stackRemove = lazy(() => import("../commands/stack/remove.ts"));
const stackRestart = lazy(() => import("../commands/stack/restart.ts"));
const stackRollback = lazy(() => import("../commands/stack/rollback.ts"));
const stackRun = lazy(() => import("../commands/stack/run.ts"));
const stackConfig = lazy(() => import("../commands/stack/config.ts"));
const stacks = lazy(() => import("../commands/stack/stacks.ts"));
const systemVersion = lazy(() => import("../commands/system/version.ts"));

const inProject = (load: CommandEntry["load"], syntax: Syntax) => async () =>
  (await compose.forProject())(await load(), syntax);

const secretsAndConfigs = () => import("../commands/secrets-and-configs/commands.ts");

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
      async () => (await import("../commands/secrets-and-configs/list.ts")).ls(name),
      "list",
    ),
    command(
      "rm",
      `remove ${name}s that no service uses`,
      async () => (await secretsAndConfigs()).rm(name),
      "remove",
    ),
    command("rotate", `rotate a ${name} and update the services that use it`, async () =>
      (await import("../commands/secrets-and-configs/rotate.ts")).rotate(name),
    ),
    command("update", `change a ${name}'s labels`, async () => (await secretsAndConfigs()).update(name)),
  ],
});

export const composeGroup: CommandGroup = {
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
};

export const configGroup: CommandGroup = secretOrConfigGroup(
  "config",
  "manage configuration files for services",
);

export const envGroup: CommandGroup = {
  name: "env",
  summary: "manage variables stored in the cluster, such as passwords",
  commands: [
    command("ls", "list the variables, without their values", env.ls, "list"),
    command("rm", "remove variables", env.rm, "remove"),
    command("set", "set a variable for the next deployment", env.set),
  ],
};

export const jobGroup: CommandGroup = {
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
};

export const planGroup: CommandGroup = {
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
};

export const previewGroup: CommandGroup = {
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
};

export const routeGroup: CommandGroup = {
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
};

export const secretGroup: CommandGroup = secretOrConfigGroup("secret", "manage secrets");

export const serviceGroup: CommandGroup = {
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
};

export const stackGroup: CommandGroup = {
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
    command("promote", "give a canary release more visitors, or all of them", stackPromote.promote),
    command("rollback", "roll back to an earlier deployment, or end a canary", stackRollback.rollback),
    command("run", "run a one-off task of a service", stackRun.run),
    command("services", "list the services of a stack", stacks.services),
  ],
};
