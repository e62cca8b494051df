// The commands for volumes and their copies.
import { type CommandGroup, command, lazy } from "./entry.ts";

const volumeBackups = lazy(() => import("../commands/backup/backups.ts"));
const backupRestore = lazy(() => import("../commands/backup/restore.ts"));
const backupSettings = lazy(() => import("../commands/backup/settings.ts"));
const backupStatus = lazy(() => import("../commands/backup/status.ts"));
const failover = lazy(() => import("../commands/failover/failover.ts"));
const operations = lazy(() => import("../commands/operation/operations.ts"));
const volumeAdopt = lazy(() => import("../commands/volume/adopt.ts"));
const volumeCp = lazy(() => import("../commands/volume/cp.ts"));
const volumeKept = lazy(() => import("../commands/volume/kept.ts"));
const volumeMove = lazy(() => import("../commands/volume/move.ts"));
const volumes = lazy(() => import("../commands/volume/volumes.ts"));

export const backupGroup: CommandGroup = {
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
};

export const failoverGroup: CommandGroup = {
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
};

export const operationGroup: CommandGroup = {
  name: "operation",
  summary: "track backups, restores, volume moves, removals and drains",
  commands: [
    command("cancel", "cancel operations", operations.cancel),
    command("ls", "list recent operations", operations.ls, "list"),
    command("wait", "wait for operations to finish", operations.wait),
  ],
};

export const volumeGroup: CommandGroup = {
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
};
