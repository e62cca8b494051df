import { containerCommands, events, imageCommands, info } from "./containers.ts";
import { type CommandEntry, command, lazy, nearMiss, plannable } from "./entry.ts";

const completionCandidates = lazy(() => import("../commands/completion/candidates.ts"));
const completion = lazy(() => import("../commands/completion/completion.ts"));
const containerList = lazy(() => import("../commands/container/list.ts"));
const doctor = lazy(() => import("../commands/doctor/doctor.ts"));
const imageImages = lazy(() => import("../commands/image/images.ts"));
const imageList = lazy(() => import("../commands/image/list.ts"));
const inspect = lazy(() => import("../commands/inspect.ts"));
const login = lazy(() => import("../commands/registry/login.ts"));
const registrySearch = lazy(() => import("../commands/registry/search.ts"));
const services = lazy(() => import("../commands/service/services.ts"));
const init = lazy(() => import("../commands/init.ts"));
const stackDeploy = lazy(() => import("../commands/stack/up/command.ts"));
const stackDown = lazy(() => import("../commands/stack/down.ts"));
const stackPortForward = lazy(() => import("../commands/stack/port-forward.ts"));
const status = lazy(() => import("../commands/status/status.ts"));
const systemVersion = lazy(() => import("../commands/system/version.ts"));
const userAudit = lazy(() => import("../commands/user/audit.ts"));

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
