// Docker's options for which Creel has nothing to do. Scripts that have them work if they do not matter, and fail with the reason if
// they do.
import { type Command, Option } from "commander";
import { fullName } from "../command.ts";
import { Exit } from "../error.ts";

interface Foreign {
  /** Without `container`, `image`, `builder` or `plan` before them. */
  commands: string[];
  flags: string[];
  why: string;
  /** Whether the result would be another than the user asks for. */
  refused?: boolean;
}

const RUN = ["run", "create"];
const FOREIGN: Foreign[] = [
  {
    commands: [...RUN, "build"],
    flags: ["--disable-content-trust"],
    why: "Creel does not verify signatures",
  },
  { commands: ["update"], flags: ["--kernel-memory <bytes>"], why: "today's kernels do not apply it" },
  { commands: ["build"], flags: ["--rm", "--force-rm"], why: "builds leave no containers" },
  { commands: ["images", "image ls"], flags: ["--tree"], why: "a node has one platform of each image" },
  {
    commands: RUN,
    flags: ["--cpu-count <n>", "--cpu-percent <n>", "--io-maxbandwidth <bytes>", "--io-maxiops <n>"],
    why: "it is for Windows",
    refused: true,
  },
  {
    commands: ["service create", "service update"],
    flags: ["--credential-spec <spec>"],
    why: "it is for Windows",
    refused: true,
  },
  { commands: ["build"], flags: ["--security-opt <option>"], why: "it is for Windows", refused: true },
  { commands: ["build"], flags: ["--isolation <kind>"], why: "Linux has one kind" },
  { commands: ["build"], flags: ["--squash"], why: "copy the files to a new stage instead", refused: true },
  {
    commands: RUN,
    flags: ["--use-api-socket"],
    why: "use -v /run/creel/creel.sock:/var/run/docker.sock",
    refused: true,
  },
  {
    commands: ["start"],
    flags: ["--checkpoint <name>", "--checkpoint-dir <dir>"],
    why: "Creel has no checkpoints",
    refused: true,
  },
  {
    commands: ["swarm ca"],
    flags: ["--external-ca <spec>"],
    why: "give --ca-cert and --ca-key",
    refused: true,
  },
  {
    commands: ["volume create"],
    flags:
      "availability group limit-bytes required-bytes scope secret sharing topology-preferred topology-required type"
        .split(" ")
        .map((name) => `--${name} <value>`),
    why: "Creel has no CSI volumes",
    refused: true,
  },
];

/** Adds those that a command does not define itself. */
export function addForeignOptions(command: Command): void {
  const name = fullName(command).replace(/^creel (plan )?/, "");
  const names = [name, name.replace(/^(container|image|builder) /, "")];
  for (const { commands, flags, why, refused } of FOREIGN) {
    if (!commands.some((each) => names.includes(each))) continue;
    for (const text of flags) {
      const option = new Option(text, `${refused ? "not supported" : "ignored"}: ${why}`);
      if (command.options.some(({ long }) => long === option.long)) continue;
      command.addOption(option.helpGroup("Options of docker that Creel does not use:"));
      if (!refused) continue;
      command.on(`option:${option.name()}`, () => {
        process.stderr.write(`creel: ${option.long} is not supported: ${why}\n`);
        throw new Exit(125);
      });
    }
  }
}
