// Rebuilds a lost cluster on new machines from a backup repository: first its state and images, then its volumes.

import type { Node } from "@creel/shared/api/nodes";
import { invalid } from "@creel/shared/errors";
import type { Repository } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { checkRepository, resticProblem, shownRepository, sshOptions } from "@creel/shared/repository";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import type { JoiningMachine } from "../../machines/joining.ts";
import { FIND_ROOT, type Machine } from "../../machines/machine.ts";
import { changeNode } from "../../machines/nodes.ts";
import type { Report } from "../../machines/progress.ts";
import { readTextFile } from "../../options/files.ts";
import { wholeSeconds } from "../../output/format.ts";
import type { Client } from "../../rest/client.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { NODE_SOCKET, quote } from "../../ssh/target.ts";
import { ACCEPT_LOSS, restoreLost } from "../backup/restore.ts";
import { type CredentialOptions, credentialOptions, credentialsOf } from "../backup/settings.ts";
import { type CreateOptions, clusterArguments, provisionCluster } from "./create.ts";
import { requireOriginalGone } from "./original-cluster.ts";
import {
  checkRestoringOptions,
  printAccess,
  type RestoringOptions,
  rehearsalText,
  restoringOptions,
} from "./restoring.ts";

/** The timeout for downloading the cluster state and its images. */
const DOWNLOAD_TIMEOUT_MS = 6 * 3_600_000;

interface Options extends CreateOptions, CredentialOptions, RestoringOptions {
  repository: string;
  snapshot?: string;
  unlockKeyFile?: string;
  acceptLoss?: boolean;
}

/** A backup of a cluster's state, as restic lists it. */
export interface StateSnapshot {
  id: string;
  time: string;
  tags: string[];
}

/** `creel cluster recover` */
export function recover(command: Command, bind: Bind): void {
  credentialOptions(
    clusterArguments(command).requiredOption(
      "--repository <location>",
      "backup repository, in the format of creel backup init",
    ),
  )
    .option("--snapshot <id>", "cluster state snapshot to restore (default: latest)")
    .option(
      "--unlock-key-file <file>",
      "file with the unlock key at the time of the backup, if autolock was on",
    )
    .option("--accept-loss", ACCEPT_LOSS);
  restoringOptions(command).action(bind(recoverCluster));
  examples(
    command,
    "creel cluster recover prod root@a root@b --repository s3:s3.example.com/backups --password-file password --env-file credentials",
    "creel cluster recover drill root@spare --rehearse --repository /mnt/backups --password-file password",
  );
}

async function recoverCluster(context: Context, name: string, machines: string[], o: Options): Promise<void> {
  checkRestoringOptions(o);
  const {
    Password: password,
    Env: env,
    SSHKey: sshKey = "",
    SSHKnownHosts: sshKnownHosts = "",
  } = credentialsOf(context, o);
  const repository: Repository = { location: o.repository, password, env, sshKey, sshKnownHosts, keyId: "" };
  checkRepository(repository);
  const unlockKey = o.unlockKeyFile === undefined ? "" : readTextFile(o.unlockKeyFile).trim();
  let restoredFrom = "";
  await provisionCluster(context, name, machines, o, {
    async isFirstManager(client) {
      const { Repository, Rehearsal = false } = await client.call("GET /creel/backups");
      return Repository === shownRepository(o.repository) && Rehearsal === Boolean(o.rehearse);
    },
    // A rehearsal must not overwrite the real cluster's context.
    replacesContext: !o.rehearse,
    becomesCurrent: !o.rehearse,
    async init(first, report, knownId) {
      await requireSupportedRelease(first.machine.client);
      const flags = o.rehearse ? ["--rehearse"] : [];
      if (o.allowOutgoing) flags.push("--allow-outgoing");
      if (o.force) flags.push("--force");
      report("reading the repository");
      const problem = resticProblem(
        await withRestic(first.machine, repository, "run restic", "restic version"),
      );
      if (problem) throw invalid(`on ${first.machine.name}, ${problem}`);
      const listed = await withRestic(
        first.machine,
        repository,
        "list backups and recovery windows",
        "restic snapshots --json --tag creel,state",
      );
      const snapshot = chooseState(JSON.parse(listed.split("\n").at(-1) ?? "") ?? [], o.snapshot, knownId);
      if (!o.rehearse && !o.force) {
        report("looking for the original cluster");
        await requireOriginalGone(tagOf(snapshot, "cluster"));
      }
      restoredFrom = stateText(snapshot);
      await restoreState(first, report, { repository, snapshot, unlockKey, flags });
    },
    async finish(client, ids) {
      if (restoredFrom) context.print(`\nRestored the cluster state from ${restoredFrom}.`);
      await printAccess({ ...context, client });
      const { Places, BlocksOutgoing } = await client.call("GET /creel/backups");
      if (o.rehearse)
        context.print(
          `${rehearsalText(BlocksOutgoing)}\nThe current context is unchanged: add --context ${name} to each command for the rehearsal.`,
        );
      const former = await inheritLabels(client, ids);
      // The old nodes of a rehearsal are those of production, which may be the current context.
      if (former.length > 0 && !o.rehearse)
        context.print(
          `Once their data is restored, remove the old nodes: creel node rm ${former.map(({ ID }) => ID).join(" ")}`,
        );
      for (const { Name, Services, NotBackedUp } of Places.filter(({ Gap }) => Gap))
        context.warn(`Warning: ${Name} of ${Services.join(", ")} had no backup: ${NotBackedUp}`);
      const excluded = Places.filter(
        ({ Kind, State, NotBackedUp, PerNode }) => Kind === "volume" && State && NotBackedUp && !PerNode,
      );
      try {
        await restoreLost(
          { ...context, client },
          { acceptLoss: o.acceptLoss === true },
          excluded.map(({ Name }) => Name),
        );
      } finally {
        await startEmpty({ ...context, client }, new Set(excluded.map(({ Name }) => Name)));
      }
      context.print(
        o.rehearse
          ? `The cluster "${name}" is rehearsed. Check it with: creel --context ${name} status`
          : `The cluster "${name}" is recovered, and is now the current context.`,
      );
    },
  });
}

/**
 * Selects the requested snapshot, or the latest. Throws if the choice is ambiguous because several clusters share the
 * repository.
 */
export function chooseState(
  all: StateSnapshot[],
  id: string | undefined,
  clusterId: string | undefined,
): StateSnapshot {
  const matches = (each: StateSnapshot) =>
    each.id.startsWith(id ?? "") && (!clusterId || tagOf(each, "cluster") === clusterId);
  const found = all.filter(matches).sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
  const last = found.at(-1);
  const owner = clusterId ? `cluster ${clusterId} (this context's cluster)` : "a cluster";
  if (!last) throw invalid(`the repository has no backup ${id ? `${id} ` : ""}of the state of ${owner}`);
  const histories = [
    ...Map.groupBy(found, (each) => `${tagOf(each, "cluster")} ${tagOf(each, "writer")}`).values(),
  ];
  const historyStart = Date.parse(histories.find((history) => history.includes(last))?.[0]?.time ?? "");
  // A recovered cluster starts writing after the lost one has stopped, so that sequence is not ambiguous.
  const conflicting = histories
    .flatMap((history) => history.slice(-1))
    .filter(
      (each) => tagOf(each, "cluster") !== tagOf(last, "cluster") || Date.parse(each.time) >= historyStart,
    );
  if (conflicting.length > 1)
    throw invalid(
      `several clusters have written to the repository; choose one with --snapshot:${conflicting.map((each) => `\n    ${stateText(each)}`).join("")}`,
    );
  return last;
}

function tagOf({ tags }: StateSnapshot, key: string): string {
  return tags.find((tag) => tag.startsWith(`${key}=`))?.slice(key.length + 1) ?? "";
}

function stateText(snapshot: StateSnapshot): string {
  const time = wholeSeconds(new Date(snapshot.time).toISOString());
  const owner = `cluster ${tagOf(snapshot, "cluster")}${tagOf(snapshot, "writer") && " after a recovery"}`;
  return `backup ${snapshot.id.slice(0, 8)} of ${time}, made on ${tagOf(snapshot, "node")} by ${owner}`;
}

async function restoreState(
  { machine, candidates, port }: JoiningMachine,
  report: Report,
  what: { repository: Repository; snapshot: StateSnapshot; unlockKey: string; flags: string[] },
): Promise<void> {
  report("restoring the cluster's state and its images");
  const creel = `"$root/bin/creel" -H unix://${NODE_SOCKET}`;
  const options = `--password-file "$keys/password" --listen-addr 0.0.0.0:${port} --advertise-addr ${quote(candidates[0] ?? "")}`;
  const script = `restic restore ${quote(what.snapshot.id)} --target "$files"
    [ ! -e "$files/images.tar" ] || ${creel} load -i "$files/images.tar"
    ${creel} cluster restore "$files/cluster.backup" ${options} ${what.flags.join(" ")} < "$keys/unlock"`;
  await withRestic(machine, what.repository, "restore the cluster", script, {
    unlock: `${what.unlockKey}\n`,
  });
}

/**
 * Runs a script with a `restic` function configured for the repository. Credentials are passed on stdin, and written only to
 * /run (memory).
 */
function withRestic(
  machine: Machine,
  repository: Repository,
  what: string,
  script: string,
  extraFiles: Record<string, string> = {},
): Promise<string> {
  const keys = `/run/creel-recover-${process.pid}`;
  const files: Record<string, string> = { ...extraFiles, password: repository.password };
  const ssh = sshOptions(repository, (name, content) => {
    files[name] = content;
    return `${keys}/${name}`;
  });
  const roots = repository.env.RESTIC_CACERT ? ["--cacert", repository.env.RESTIC_CACERT] : [];
  const options = [...ssh, ...roots, "--no-lock", "--no-cache", "--password-file", `${keys}/password`];
  const variables = { ...repository.env, RESTIC_REPOSITORY: repository.location };
  const input = [
    ...Object.entries(variables).map(([name, value]) => `export ${name}=${quote(value)}`),
    ...Object.entries(files).map(([name, content]) => `printf %s ${quote(content)} > "$keys/${name}"`),
  ].join("\n");
  const fullScript = `keys=${keys}; mkdir -m 700 "$keys"; files=$(mktemp -d /var/tmp/creel-recover.XXXXXX)
    trap 'rm -rf "$keys" "$files"' EXIT
    umask 077; eval "$(cat)"
    ${FIND_ROOT}
    program=$root/build/native/restic; [ -x "$program" ] || program=restic
    restic() { command "$program" ${options.map(quote).join(" ")} "$@"; }
    ${script}`;
  return machine.run(what, fullScript, { input: Buffer.from(input), timeoutMs: DOWNLOAD_TIMEOUT_MS });
}

/** Recreates lost volumes that were excluded from backups as empty ones, on the node with their services' other data. */
async function startEmpty({ client, print }: Context, names: Set<string>): Promise<void> {
  const { Places } = await client.call("GET /creel/backups");
  const nodes = (await client.call("GET /nodes")).filter(({ Status }) => Status.State === "ready");
  for (const name of names) {
    const lost = Places.find(({ Name, State }) => Name === name && State !== "present");
    if (!lost) continue;
    const sibling = Places.find(
      ({ State, Services }) => State === "present" && Services.some((each) => lost.Services.includes(each)),
    );
    const node = nodes.find(({ Description }) => Description.Hostname === (sibling ?? lost).Node) ?? nodes[0];
    await client.call("POST /creel/volumes/:name/adopt", {
      params: { name },
      body: { Node: node?.ID ?? "" },
    });
    print(`${name} was excluded from backups, and starts empty on ${node?.Description.Hostname}`);
  }
}

/**
 * Copies each former node's labels to the new node with the same hostname, because constraints may need them. Returns the
 * former nodes.
 */
async function inheritLabels(client: Client, ids: string[]): Promise<Node[]> {
  const nodes = await client.call("GET /nodes");
  const former = nodes.filter(({ ID, Status }) => !ids.includes(ID) && Status.State !== "ready");
  for (const { ID, Description, Spec } of nodes.filter((node) => ids.includes(node.ID))) {
    const predecessor = former.find((node) => node.Description.Hostname === Description.Hostname);
    if (predecessor) await changeNode(client, ID, { Labels: { ...predecessor.Spec.Labels, ...Spec.Labels } });
  }
  return former;
}
