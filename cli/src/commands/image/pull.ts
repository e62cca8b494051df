import { invalid } from "@creel/shared/errors";
import { fullName, splitReference, withoutTag, withTag } from "@creel/shared/image-reference";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { Credentials, registryOf } from "../../config/credentials.ts";
import type { Context } from "../../context.ts";
import { collect } from "../../options/values.ts";
import { showTransfer } from "../../output/transfer.ts";
import { pushToNodes } from "./push-to-nodes.ts";

interface TransferOptions {
  allTags?: boolean;
  platform?: string;
  quiet?: boolean;
}

interface PushOptions extends TransferOptions {
  cluster?: boolean;
  nodeLabel?: string[];
}

/** `creel pull` */
export function pull(command: Command, bind: Bind): void {
  transferOptions(command)
    .option("-a, --all-tags", "pull all tags of the repository")
    .option("--platform <platform>", "platform of the image: OS/ARCH[/VARIANT]")
    .action(
      bind(async (context: Context, name: string, o: TransferOptions) => {
        const { repo, tag } = repoAndTag(name);
        if (o.allTags && tag !== undefined) throw invalid("tag can't be used with --all-tags/-a");
        if (tag === undefined && !o.allTags && !o.quiet) context.print("Using default tag: latest");
        await pullImage(context, name, o, o.quiet ? undefined : process.stdout);
        context.print(displayName(repo, o.allTags ? undefined : (tag ?? "latest")));
      }),
    );
  examples(
    command,
    "creel pull debian",
    "creel pull --platform linux/arm64 debian:12",
    "creel pull registry.example.com:5000/team/app:1.2",
  );
}

/** `creel push` */
export function push(command: Command, bind: Bind): void {
  transferOptions(command)
    .option("-a, --all-tags", "push all local tags of the repository")
    .option("--platform <platform>", "push only the image of this platform: OS/ARCH[/VARIANT]")
    .option("--cluster", "copy the image to the cluster's nodes instead of a registry")
    .option("--node-label <key=value>", "with --cluster: copy it only to nodes with this label", collect)
    .action(
      bind(async (context: Context, name: string, o: PushOptions) => {
        const { repo, tag } = repoAndTag(name);
        if (tag?.includes(":")) throw invalid("an image cannot be pushed by digest: use a tag");
        if (o.cluster) return pushToNodes(context, name, o);
        if (o.nodeLabel) throw invalid("--node-label can only be used with --cluster");
        if (o.allTags && tag !== undefined) throw invalid("tag can't be used with --all-tags/-a");
        if (tag === undefined && !o.allTags && !o.quiet) context.print("Using default tag: latest");
        const query = { tag: o.allTags ? undefined : (tag ?? "latest"), platform: platformJson(o.platform) };
        const stream = await clientWithAuth(context, name).open("POST /images/*name/push", {
          params: { name: repo },
          query,
        });
        await showTransfer(stream, o.quiet ? { write: () => true } : process.stdout);
        if (o.quiet) context.print(displayName(repo, query.tag));
      }),
    );
  examples(
    command,
    "creel push registry.example.com:5000/team/app:1.2",
    "creel push --all-tags me/app",
    "creel push --cluster --node-label zone=a app:1.2",
  );
}

/** Pulls an image with the user's credentials, and shows progress on `output` if it is given. */
export async function pullImage(
  context: Context,
  name: string,
  o: Pick<TransferOptions, "allTags" | "platform">,
  output: NodeJS.WriteStream | undefined,
): Promise<void> {
  const { repo, tag } = repoAndTag(name);
  const query = {
    fromImage: repo,
    tag: o.allTags ? undefined : (tag ?? "latest"),
    platform: o.platform,
  };
  const stream = await clientWithAuth(context, name).open("POST /images/create", { query });
  await showTransfer(stream, output ?? { write: () => true });
}

/** A client that sends the user's credentials for an image's registry. */
export function clientWithAuth({ client }: Context, image: string): Context["client"] {
  return client.with({ "x-registry-auth": registryAuthOf(image) });
}

/** The user's credentials for an image's registry, encoded for the X-Registry-Auth header. */
export function registryAuthOf(image: string): string {
  return Buffer.from(JSON.stringify(new Credentials().find(registryOf(image)) ?? {})).toString("base64url");
}

function transferOptions(command: Command): Command {
  command
    .argument("<image>")
    .option("-q, --quiet", "print only the full name of the image")
    .option("--disable-content-trust", "ignored; accepted for compatibility with Docker");
  return command;
}

/** Splits off the tag or digest. If both are present, the digest takes precedence. */
function repoAndTag(name: string): { repo: string; tag: string | undefined } {
  const { repository, tag, digest } = splitReference(name);
  return { repo: repository, tag: digest ?? tag };
}

/** The fully qualified name, such as `docker.io/library/debian:12`. It has no tag with `--all-tags`. */
function displayName(repo: string, tag = ""): string {
  return withTag(withoutTag(fullName(repo)), tag);
}

/** Converts OS/ARCH[/VARIANT] to the JSON that `push` expects. */
function platformJson(platform: string | undefined): string | undefined {
  if (platform === undefined) return undefined;
  const [os, architecture, variant] = platform.split("/");
  if (!os || !architecture) throw invalid(`invalid platform ${platform}: use OS/ARCH[/VARIANT]`);
  return JSON.stringify({ os, architecture, ...(variant && { variant }) });
}
