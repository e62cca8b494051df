import type { Deployment, DeploymentStep } from "@creel/shared/api/stacks";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import { isOpen } from "@creel/shared/canary-texts";
import type { Millis } from "@creel/shared/clock";
import { elapsedText, type ProgressLog, type Wait } from "../../../live/progress-log.ts";
import { convergedText, serviceWait } from "../../service/progress.ts";
import { isLive, type LiveAddresses } from "./live.ts";
import type { ReportOptions } from "./outcome.ts";

/** The state of a deployment and its services at one point in time. */
export interface Snapshot {
  deployment: Deployment;
  verdicts: ServiceVerdict[];
  /** The manager's time. */
  now: Millis;
}

/** Prints a deployment's progress: each warning and milestone once, and what it is currently waiting for. */
export class DeploymentPrinter {
  readonly #log: ProgressLog;
  readonly #isLikeDocker: boolean;
  readonly #printed: Set<string>;
  readonly #addresses: Pick<LiveAddresses, "of"> | undefined;

  constructor(
    log: ProgressLog,
    { isLikeDocker = false, outcome }: Pick<ReportOptions, "isLikeDocker" | "outcome"> = {},
    addresses?: Pick<LiveAddresses, "of">,
  ) {
    // Skip these warnings: the final report lists them.
    this.#printed = new Set(outcome?.ineffective);
    this.#log = log;
    this.#addresses = addresses;
    this.#isLikeDocker = isLikeDocker;
  }

  async show({ deployment, verdicts, now }: Snapshot): Promise<void> {
    const { Stack, Steps, Warnings, Waiting, ProbationUntil, Canary, Number: number } = deployment;
    for (const warning of [...Warnings, ...(Waiting ? [`Deployment ${number} is queued: ${Waiting}`] : [])])
      if (this.#isNew(warning)) this.#log.warn(warning);

    const byName = new Map(verdicts.map((verdict) => [verdict.Name, verdict]));
    for (const step of Steps) {
      // without a verdict, a canary's step would read as deployed
      if (Canary && step.State === "running" && !byName.has(step.Service)) continue;
      const line = step.Changes && this.#milestone(step, byName.get(step.Service));
      if (!line || !this.#isNew(`service ${step.Service}`)) continue;
      const where =
        step.State === "running" && !isOpen(Canary) && (await this.#addresses?.of(Stack, [step.Service]));
      this.#log.milestone(where ? `${line}, and live ${where}` : line);
    }
    const probationLeft = ProbationUntil ? Date.parse(ProbationUntil) - now : 0;
    if (probationLeft >= 1000 && !Steps.some(({ Unchecked }) => Unchecked) && this.#isNew("probation")) {
      // such as the site of an unchanged nginx in front of the changed services
      const where = isLive(deployment) && (await this.#addresses?.of(Stack));
      this.#log.milestone(
        `The new version is ${where ? `live ${where}, and ` : ""}on probation for ${elapsedText(probationLeft)}: watching for crashes and errors`,
      );
    }
    this.#log.waiting(waitsOf(deployment, byName, probationLeft));
  }

  #milestone(
    { Service, State, Ready, Unchecked }: DeploymentStep,
    verdict: ServiceVerdict | undefined,
  ): string | undefined {
    if (this.#isLikeDocker)
      return State === "done" ? convergedText({ Kind: "service", Name: Service }) : undefined;
    if (State !== "done" && !(State === "running" && Ready && !Unchecked)) return undefined;
    return `${Service}: ${verdict ? outcomeText(verdict) : "deployed"}`;
  }

  #isNew(key: string): boolean {
    return !this.#printed.has(key) && Boolean(this.#printed.add(key));
  }
}

function outcomeText({ Kind, Desired, Completed }: ServiceVerdict): string {
  if (Kind === "scheduled") return "job scheduled";
  if (Desired === 0) return "deployed with 0 replicas";
  if (Kind === "job") return Completed >= Desired ? "job completed" : "job started";
  return Completed >= Desired ? "exited with code 0" : "ready";
}

function waitsOf(
  deployment: Deployment,
  verdicts: Map<string, ServiceVerdict>,
  probationLeft: Millis,
): Wait[] {
  const { State, Steps, Behind, Number: number } = deployment;
  if (State === "completed" || State === "failed") return [];
  const deploymentWait = (reason: string): Wait[] => [
    { subject: "", reason, text: `Deployment ${number}: ${reason}` },
  ];
  if (Behind) return deploymentWait(`waiting for deployment ${Behind} to finish`);
  if (State === "queued") return deploymentWait("waiting to start");
  const running = Steps.filter((step) => step.State === "running");
  if (running.length === 0)
    return deploymentWait(
      Steps.some((step) => step.State === "waiting" || step.State === "due") ? "preparing" : "finishing",
    );

  const starting = new Set(
    Steps.filter((step) => step.State !== "done" && !step.Ready).map(({ Service }) => Service),
  );
  const isAnyStarting = running.some(({ Ready }) => !Ready);
  const liveDetail = probationLeft > 0 ? `${Math.ceil(probationLeft / 1000)}s left` : undefined;
  return Steps.flatMap(({ Service: subject, State, Changes, DependsOn, Note, Ready }): Wait | [] => {
    if (State === "running") {
      const isImplied = Ready ? probationLeft > 0 || isAnyStarting : Changes && probationLeft > 0;
      const verdict = verdicts.get(subject);
      if (Note) return { subject, reason: Note, text: `${subject}: ${Note}`, liveDetail, isImplied };
      return verdict ? { ...serviceWait(verdict), isImplied } : [];
    }
    const awaited = DependsOn.filter((name) => starting.has(name)).join(", ");
    return State === "waiting" && Changes && awaited
      ? { subject, reason: awaited, text: `${subject}: waiting for ${awaited}`, isImplied: true }
      : [];
  });
}
