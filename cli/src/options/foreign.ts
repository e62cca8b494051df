// Docker options that Creel does not implement. Harmless ones are ignored, so that scripts keep working; the others fail with a
// reason.
import { type Command, Option } from "commander";
import { fullName } from "../command.ts";
import { Exit } from "../error.ts";
import { COMPOSE_FLAGS, type ForeignOptions } from "./compose-flags.ts";

const RUN = ["run", "create"];
const FOREIGN: ForeignOptions[] = [
  {
    commands: [...RUN, "build"],
    flags: ["--disable-content-trust"],
    why: "Creel does not verify signatures",
  },
  { commands: ["update"], flags: ["--kernel-memory <bytes>"], why: "current kernels do not enforce it" },
  { commands: ["build"], flags: ["--rm", "--force-rm"], why: "builds leave no intermediate containers" },
  { commands: ["images", "image ls"], flags: ["--tree"], why: "a node stores one platform per image" },
  {
    commands: RUN,
    flags: ["--cpu-count <n>", "--cpu-percent <n>", "--io-maxbandwidth <bytes>", "--io-maxiops <n>"],
    why: "Windows only",
    refused: true,
  },
  {
    commands: ["service create", "service update"],
    flags: ["--credential-spec <spec>"],
    why: "Windows only",
    refused: true,
  },
  { commands: ["build"], flags: ["--security-opt <option>"], why: "Windows only", refused: true },
  { commands: ["build"], flags: ["--isolation <kind>"], why: "Linux supports only the default" },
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
    why: "use --ca-cert and --ca-key",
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

/** Adds the ignored and rejected options that a command does not define itself. */
export function addForeignOptions(command: Command): void {
  const name = fullName(command).replace(/^creel (plan )?/, "");
  const names = [name, name.replace(/^(container|image|builder) /, "")];
  for (const row of [...FOREIGN, ...COMPOSE_FLAGS]) {
    const { commands, flags, why, refused } = row;
    if (!commands.some((each) => names.includes(each))) continue;
    for (const text of flags) {
      const option = new Option(text, `${refused ? "not supported" : "ignored"}: ${why}`);
      const flag = option.long ?? option.short;
      if (command.options.some(({ long, short }) => long === flag || short === flag)) continue;
      option.hideHelp(COMPOSE_FLAGS.includes(row));
      command.addOption(option.helpGroup("Ignored and unsupported options:"));
      if (!refused) continue;
      command.on(`option:${option.name()}`, () => {
        process.stderr.write(`creel: ${flag} is not supported: ${why}\n`);
        throw new Exit(125);
      });
    }
  }
}
