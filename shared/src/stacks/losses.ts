// The parts of the check for losses that removals share with deployments. manager/src/features/deployment/stacks/losses has the rest.
import type { Loss as ApiLoss } from "../api/stacks.ts";
import { CreelError } from "../errors/error.ts";
import type { RemoveStack } from "../gen/creel/cluster/v1/procedures.ts";
import type { StackRecord } from "../gen/creel/cluster/v1/stack_records.ts";
import type { Loss } from "../gen/creel/cluster/v1/stacks.ts";

/** Separates a repository from the project's folder in it, in a stack's source. */
export const SUBDIRECTORY_SEPARATOR = ", folder ";

/** A loss that is not accepted yet. `subject` identifies the change. The name needs no quotes in a shell, or in a label's list. */
export function newLoss(
  kind: Loss["kind"],
  subject: (string | number)[],
  details: Pick<Loss, "service" | "text" | "advice">,
): Loss {
  const name = [kind, ...subject].join(":").replace(/[^\p{L}\p{N}_./:@+-]/gu, "_");
  return { kind, name, ...details, accepted: false };
}

/** The git repository in a stack's source, without the folder. Empty if there is none. */
export const repositoryName = (source = ""): string =>
  (source.split(SUBDIRECTORY_SEPARATOR)[0] ?? "").toLowerCase();

/** All git repositories that a stack has been deployed from. */
export function repositoriesOf(record: StackRecord | undefined): string[] {
  return [...new Set([...(record?.repositories ?? []), repositoryName(record?.source?.repository)])].filter(
    Boolean,
  );
}

/** A command from `repository` is a loss if the stack has only been deployed from others. Without git, nothing is known. */
export function projectLosses(known: string[], repository = ""): Loss[] {
  const own = repositoryName(repository);
  if (own === "" || known.length === 0 || known.includes(own)) return [];
  const text = `the stack was deployed from the repository ${known.join(" and ")}, but this is ${own}`;
  const advice = "If this is another project, give it its own stack with --project NAME";
  return [newLoss("project", [own], { service: "", text, advice })];
}

/** Marks the losses with these names as accepted. */
export function withAccepted(losses: Loss[], names: readonly string[]): Loss[] {
  return losses.map((loss) => (names.includes(loss.name) ? { ...loss, accepted: true } : loss));
}

/** The losses of a stack's removal. */
export function removalLosses(
  record: StackRecord | undefined,
  { repository, acceptLosses }: RemoveStack,
): ApiLoss[] {
  return withAccepted(projectLosses(repositoriesOf(record), repository), acceptLosses).map(toLoss);
}

export function toLoss({ kind, name, service, text, advice, accepted }: Loss): ApiLoss {
  return {
    Kind: kind,
    Name: name,
    Service: service || undefined,
    Text: text,
    Advice: advice,
    Accepted: accepted,
  };
}

/** Describes each loss, with the safe alternative unless it is accepted. */
export function lossLines(losses: ApiLoss[]): string[] {
  return losses.flatMap(({ Name, Text, Advice, Accepted }) =>
    Accepted ? `  ${Name} (accepted): ${Text}` : [`  ${Name}: ${Text}`, `    ${Advice}`],
  );
}

/** The options that accept the losses. */
const acceptOptions = (losses: ApiLoss[]): string =>
  losses.map(({ Name }) => `--accept-loss ${Name}`).join(" ");

/** Throws unless all losses are accepted. */
export function refuseLosses(losses: ApiLoss[]): void {
  const refused = losses.filter(({ Accepted }) => !Accepted);
  if (refused.length === 0) return;
  const services = Map.groupBy(
    refused.filter(({ Service }) => Service),
    ({ Service }) => Service,
  );
  const labels = [...services].map(
    ([service, own]) =>
      `\nOr add this to the deploy.labels of ${service}:\n  creel.accept-loss: ${own.map(({ Name }) => Name).join()}`,
  );
  throw new CreelError("loss_not_accepted", {
    losses: `\n${lossLines(refused).join("\n")}\nIf that is intended, run the command again with:\n  ${acceptOptions(refused)}${labels.join("")}`,
  });
}
