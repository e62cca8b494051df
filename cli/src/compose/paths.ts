import { createHash } from "node:crypto";
import { basename, posix } from "node:path";
import type { StackPaths } from "@creel/shared/api/stacks";
import { plural } from "../output/format.ts";
import { fileErrorText } from "./environment.ts";
import type { LoadedStack } from "./load.ts";
import type { Mount } from "./model.ts";
import { Problems, positionOf } from "./problems.ts";
import { type Budget, type LocalKind, localKind, newBudget, packTree, pathWithin } from "./sent-tree.ts";

/** Files that programs keep data in. */
const DATA_FILE = /(\.(db|sqlite\d?|rdb|log)|acme\.json)$/i;

/** Where the tasks get a path from that the compose file mounts. */
export type Place = {
  /** The path, the same on every client. */
  shown: string;
  /** For the user. */
  note: string;
  /** The keys of the services that mount it. */
  users: string[];
} & (
  | { kind: "nodes"; source: string; constraints: string[] }
  | { kind: "sent"; tree: Buffer | undefined; volume: string | undefined }
  | { kind: "created"; volume: string }
);

/** What the cluster has, and what the stack's services mount now, by their keys. */
export interface ClusterPaths extends Pick<StackPaths, "Nodes" | "Volumes"> {
  mountsOf(
    service: string,
  ): { Type?: string | null; Source?: string | null; Target?: string | null; ReadOnly?: boolean | null }[];
}

interface Use {
  service: string;
  mount: Mount;
  key: string;
}

/** The paths that the stack's services mount, with the uses of each. */
export function boundPaths({ model }: LoadedStack): Map<string, Use[]> {
  const found = new Map<string, Use[]>();
  for (const [service, { volumes = [] }] of Object.entries(model.services))
    for (const [i, mount] of volumes.entries())
      if (mount.type === "bind" && !mount.source!.includes("{{"))
        found.set(mount.source!, [
          ...(found.get(mount.source!) ?? []),
          { service, mount, key: `services.${service}.volumes[${i}]` },
        ]);
  return found;
}

/** Decides for each path whether the nodes have it, it is sent, or it is created. Throws one error with all problems. */
export function placePaths(name: string, stack: LoadedStack, cluster: ClusterPaths): Map<string, Place> {
  const problems = new Problems();
  const places = new Map<string, Place>();
  const budget = newBudget();
  // folders before what is in them
  const all = [...boundPaths(stack)].sort(([a], [b]) => a.length - b.length || (a < b ? -1 : 1));
  for (const [path, uses] of all) {
    const isInVolume = [...places].some(([other, place]) => volumeOf(place) && pathWithin(other, path));
    const finder = new PlaceFinder({ name, stack, cluster, budget, path, uses, isInVolume });
    try {
      places.set(path, finder.find());
    } catch (error) {
      const { key } = uses[0]!;
      const hint = "put it into the image, or onto the nodes";
      problems.add(positionOf(key, stack.positions), key, `${finder.shown}: ${fileErrorText(error)}`, hint);
    }
  }
  problems.throwIfAny();
  return places;
}

/** The volume that keeps a path. */
export function volumeOf(place: Place): string | undefined {
  return place.kind === "nodes" ? undefined : place.volume;
}

interface Question {
  name: string;
  stack: LoadedStack;
  cluster: ClusterPaths;
  budget: Budget;
  path: string;
  uses: Use[];
  /** Whether a folder above it is kept in a volume, so that the users of that may write to it. */
  isInVolume: boolean;
}

class PlaceFinder {
  readonly shown: string;
  readonly #q: Question;
  /** Whether it is named from the project or the home folder: only then the client's is meant. */
  readonly #isLocal: boolean;
  readonly #isWritten: boolean;

  constructor(question: Question) {
    const { stack, path, uses } = question;
    const inProject = pathWithin(stack.folder, path);
    const written = stack.localPaths.get(path);
    this.#q = question;
    this.#isLocal = written !== undefined || (inProject !== undefined && stack.folder !== "/");
    this.#isWritten = uses.some(({ mount }) => !mount.read_only);
    this.shown = this.#isLocal ? (inProject === undefined ? written! : `./${inProject}`) : path;
  }

  find(): Place {
    const { cluster, path, uses } = this.#q;
    const mounts = uses.flatMap(({ service }) => cluster.mountsOf(service));
    const asked = cluster.Nodes.filter(({ Paths }) => Paths);
    const having = asked.filter(({ Paths }) => Paths!.includes(path));
    const mayExist = having.length > 0 || asked.length < cluster.Nodes.length;
    const isKnown = (volume: string) =>
      cluster.Volumes.includes(volume) || mounts.some(({ Source }) => Source === volume);

    // Data stays where it is, whatever has appeared at the path since.
    if (mayExist && mounts.some(({ Type, Source }) => Type === "bind" && Source === path))
      return this.#onNodes();
    if (isKnown(this.#volume("-sent"))) return this.#sent(true);
    if (isKnown(this.#volume("")) && (this.#isWritten || this.#q.isInVolume) && this.#local() !== "file")
      return this.#created();
    if (asked.length === 0 || having.length === asked.length || /\.sock$|^\/(dev|proc|sys)\//.test(path))
      return this.#onNodes();
    const local = this.#local();
    const isFolder = local.endsWith("folder");
    const hasData = isFolder
      ? this.#isWritten || this.#q.isInVolume
      : this.#isWritten && (local === "empty file" || DATA_FILE.test(path));
    if (local === "other" || (having.length > 0 && (local === "nothing" || hasData))) return this.#onNodes();
    if (local === "nothing" || (local === "empty folder" && hasData))
      return this.#ofOtherCopy() ?? this.#created(local);
    try {
      return this.#sent(hasData);
    } catch (error) {
      if (having.length === 0) throw error;
      return this.#onNodes();
    }
  }

  #local(): LocalKind {
    return this.#isLocal ? localKind(this.#q.path) : "nothing";
  }

  get #base(): Pick<Place, "shown" | "users"> {
    return { shown: this.shown, users: [...new Set(this.#q.uses.map(({ service }) => service))] };
  }

  #volume(suffix: string): string {
    const slug =
      this.shown
        .replace(/[^a-zA-Z0-9]+/g, "-")
        .slice(-40)
        .replace(/^-|-$/g, "") || "project";
    return `${this.#q.name}_${slug}-${createHash("sha256").update(this.shown).digest("hex").slice(0, 6)}${suffix}`;
  }

  #onNodes(): Place {
    const { cluster, path } = this.#q;
    const lacking = cluster.Nodes.filter(({ Paths }) => Paths && !Paths.includes(path));
    const others = cluster.Nodes.filter((node) => !lacking.includes(node));
    const place = { ...this.#base, kind: "nodes", source: path, constraints: [] as string[] } as const;
    if (lacking.length === 0) return { ...place, note: "is mounted from the nodes" };
    if (others.length === 0) return { ...place, note: "is on no node: its tasks cannot start until it is" };
    const note = `is mounted from the nodes that have it: ${others.map(({ Hostname }) => Hostname).join(", ")}`;
    const constraints =
      others.length === 1 ? [`node.id==${others[0]!.ID}`] : lacking.map(({ ID }) => `node.id!=${ID}`);
    return { ...place, note, constraints: this.#isLocal ? constraints : [] };
  }

  /** The folder of the nodes that a deployment from another copy of the project has mounted in this one's place. */
  #ofOtherCopy(): Place | undefined {
    const { cluster, uses, path } = this.#q;
    const source = uses
      .flatMap(({ service, mount }) =>
        cluster.mountsOf(service).filter(({ Type, Target }) => Type === "bind" && Target === mount.target),
      )
      .find(({ Source }) => Source !== path && posix.basename(Source!) === basename(path))?.Source;
    if (!source || !this.#isLocal) return undefined;
    return {
      ...this.#base,
      kind: "nodes",
      source,
      constraints: [],
      note: `is mounted from the nodes, where it was deployed as ${source}`,
    };
  }

  #created(local: LocalKind = this.#local()): Place {
    const { uses, path } = this.#q;
    const volume = this.#volume("");
    const unsent =
      local === "folder" ? "; the files of this machine are not sent while that volume exists" : "";
    const asFile = /[^/]\.(conf|cnf|ini|json|toml|ya?ml|xml|sql|sh|env|pem|key|crt)$/.test(path)
      ? " as a folder, although its name is a file's,"
      : "";
    const isExplicit = uses.every(({ mount }) => mount.bind?.create_host_path === false);
    if (isExplicit && local === "nothing")
      throw new Error("it exists nowhere, and create_host_path is false");
    return {
      ...this.#base,
      kind: "created",
      volume,
      note: `is created${asFile} on its task's node, in volume ${volume}${unsent}`,
    };
  }

  #sent(isKept: boolean): Place {
    const { path, budget } = this.#q;
    const volume = isKept ? this.#volume("-sent") : undefined;
    const place = { ...this.#base, kind: "sent", volume } as const;
    const local = this.#local();
    if (local === "nothing")
      return {
        ...place,
        tree: undefined,
        note: `is not on this machine, and stays as it is in volume ${volume}`,
      };
    const left = { ...budget };
    const { data, files } = packTree(path, this.#hidden(), left);
    Object.assign(budget, left);
    const what = local.endsWith("folder") ? `is sent, with ${plural(files, "file")}` : "is sent";
    const kept = `, into volume ${volume}, which keeps what tasks write and ties them to its node (:ro avoids that)`;
    return {
      ...place,
      tree: data,
      note: what + (isKept ? kept : this.#isWritten ? "; what a task writes to it ends with the task" : ""),
    };
  }

  /** What none of its users would see, since each mounts something else there. */
  #hidden(): Set<string> {
    const { stack, uses } = this.#q;
    const [first, ...others] = uses.map(({ service, mount }) =>
      stack.model.services[service]!.volumes!.map(({ target }) => posix.relative(mount.target, target)),
    );
    return new Set(first!.filter((path) => others.every((paths) => paths.includes(path))));
  }
}
