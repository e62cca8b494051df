import { type Input, MANY_FILES } from "./inputs.ts";
import { COMMANDS, type Operation, type Work } from "./operation.ts";
import type { Client, Side } from "./side.ts";

/** A transfer of an input. Its scripts can use the containers `idle` and `other`. */
interface Transfer {
  part: string;
  name: string;
  input: Input;
  work?: Work;
  clients?: Client[];
  prepare?(side: Side): Promise<unknown>;
  script: string;
  /** Prints the bytes that have arrived. */
  result: string;
  /** Removes them. */
  after?: string;
}

/** Writes of earlier samples must not reach the disk during this one. */
export const sync = (side: Side) => side.sh('sync --file-system "$in"');

function transfer({ input, prepare, script, result, after = "rm $out", ...rest }: Transfer): Operation {
  return {
    work: "stream",
    clients: ["docker"],
    ...rest,
    async run(side, client) {
      const checksum = await side.inputs.checksum(input);
      await Promise.all([side.container("idle"), side.container("other")]);
      await prepare?.(side);
      await sync(side);
      const { ms } = await side.sh(script, client);
      await side.prints(`${result} | cksum`, checksum);
      await side.sh(after);
      return ms;
    },
  };
}

const inContainer = { result: "docker exec other cat /tmp/copy", after: "docker exec other rm /tmp/copy" };

/** The image `saved` and the container `holder` have the large input at `/large`. */
const holder = (side: Side) =>
  side.once("holder", async () => {
    await side.sh(`docker load -i ${await side.inputs.path("saved.tar")}; docker create --name holder saved`);
  });

function remote(
  part: string,
  name: string,
  script: (target: string) => string,
  isUpload: boolean,
): Operation {
  return {
    part,
    name: `${name}, on another node`,
    work: "relay",
    clients: ["creel"],
    async run(side, client) {
      const checksum = await side.inputs.checksum("large");
      const { target, place, container } = await side.remoteTask();
      await sync(side);
      const { ms } = await side.sh(script(target), client, place);
      const [prefix, path] = isUpload ? [`docker exec ${container}`, "/tmp/copy"] : ["", "$out"];
      await side.prints(`${prefix} cat ${path} | cksum; ${prefix} rm ${path}`, checksum, "remote");
      return ms;
    },
  };
}

/** Bytes into and out of containers and images. */
export const streams: Operation[] = [
  transfer({
    part: "cp.small",
    name: "cp of 1 kB into a container",
    input: "small",
    work: "daemon",
    clients: COMMANDS,
    script: "$cli cp $in/small other:/tmp/copy",
    ...inContainer,
  }),
  transfer({
    part: "cp.in",
    name: "cp of one 200 MB file into a container",
    input: "large",
    clients: COMMANDS,
    script: "$cli cp $in/large other:/tmp/copy",
    ...inContainer,
  }),
  transfer({
    part: "cp.out",
    name: "cp of one 200 MB file out of a container",
    input: "large",
    clients: COMMANDS,
    script: "$cli cp idle:/in/large $out",
    result: "cat $out",
  }),
  {
    part: "cp.files",
    name: "cp of 20,000 files into a container",
    work: "stream",
    clients: ["docker"],
    async run(side) {
      await Promise.all([side.inputs.path("tree"), side.container("other")]);
      await sync(side);
      const { ms } = await side.sh("$cli cp $in/tree other:/tmp/tree");
      const count = "busybox find /tmp/tree -type f -size 1000c | busybox wc -l; rm -r /tmp/tree";
      await side.prints(`docker exec other sh -c '${count}'`, String(MANY_FILES));
      return ms;
    },
  },
  remote("cp.remote", "cp of one 200 MB file into a task", (to) => `$cli cp $in/large ${to}:/tmp/copy`, true),
  transfer({
    part: "exec.pipe",
    name: "200 MB through a pipe from one exec to another",
    input: "large",
    clients: COMMANDS,
    script: "$cli exec idle cat /in/large | $cli exec -i other sh -c 'cat > /tmp/copy'",
    ...inContainer,
  }),
  remote(
    "exec.remote-out",
    "200 MB out of an exec",
    (from) => `$cli exec ${from} cat /in/large > $out`,
    false,
  ),
  transfer({
    part: "attach",
    name: "200 MB out of attach",
    input: "large",
    prepare: (side) =>
      side.sh(
        "docker create -i --name attached --log-driver none -v $in:/in:ro base sh -c 'read go; cat /in/large'\n" +
          "docker start attached",
      ),
    script: "echo go | $cli attach attached > $out",
    result: "cat $out",
    after: "rm $out; docker rm -f attached",
  }),
  transfer({
    part: "export",
    name: "export of 200 MB",
    input: "large",
    prepare: holder,
    script: "$cli export holder > $out",
    result: "tar -xOf $out large",
  }),
  transfer({
    part: "save",
    name: "save of 200 MB",
    input: "large",
    prepare: holder,
    script: "$cli save saved > $out",
    result: `tar -xOf $out "$(tar -xOf $out manifest.json | grep -oP '"Layers":\\["\\K[^"]+')" | tar -xO large`,
  }),
  transfer({
    part: "load",
    name: "load of 200 MB",
    input: "large",
    prepare: (side) => side.inputs.path("large.tar"),
    script: "$cli load -i $in/large.tar",
    result: "docker run --rm --network none --log-driver none large cat /large",
    after: "docker rmi large",
  }),
];
