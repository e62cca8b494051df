// Guarantee 6: no deployment or rollback removes a site's protection or a variable's value.
import { accepts, isCommand } from "../history.ts";
import type { ObservedService, Outcome } from "../observation.ts";
import {
  type Checker,
  isPromotion,
  isStackCommand,
  keyOf,
  lastingServices,
  scopeOf,
  startsCanary,
  stepsOn,
} from "./facts.ts";
import { newDeployments } from "./releases.ts";

const ALLOW = "creel.http.allow";
const VARIABLE = "SECRET_KEY";

const isSite = ({ Spec }: ObservedService): boolean => Spec.Labels?.["creel.http.hosts"] !== undefined;
const isOpen = (service: ObservedService): boolean => isSite(service) && !service.Spec.Labels?.[ALLOW];
const isPublic = ({ Spec }: ObservedService): boolean =>
  Spec.EndpointSpec?.Ports?.some(({ TargetPort, HostIP }) => TargetPort === 5432 && !HostIP) ?? false;

function secretOf({ Spec }: ObservedService): string | undefined {
  return Spec.TaskTemplate.ContainerSpec.Env?.find((each) => each.startsWith(`${VARIABLE}=`))?.split("=")[1];
}

export function protections(): Checker {
  /** The repositories from which the stack has been deployed. */
  const origins = new Set<string>();
  /** The value that the last canary has asked for. */
  let ofCanary: string | undefined;
  return (round, report) => {
    const [step, second] = round.steps.filter(isStackCommand);
    const isForeign = (each: Outcome): boolean =>
      origins.size > 0 &&
      !origins.has(each.checkout.origin) &&
      !accepts(each, `project:git.example/${each.checkout.origin}`);
    const isRefusable = step !== undefined && isForeign(step);
    for (const each of round.steps)
      if (isCommand(each, "up") && !isForeign(each)) origins.add(each.checkout.origin);
    for (const each of round.steps)
      if (startsCanary(each) && each.exitCode === 0) ofCanary = each.checkout.env[VARIABLE];
    if (!step || second) return;
    if (isRefusable && isCommand(step, "up", "down")) {
      const removed = [...round.before.services.keys()].filter(
        (name) => !round.after.services.has(name) && stepsOn(round, name).length === 1,
      );
      report(
        "6-removed-by-other-project",
        removed.length > 0 && `${step.checkout.origin} has removed ${removed}`,
      );
    }
    if (isCommand(step, "up"))
      for (const { service, isIsolated } of round.started) {
        const { runtime, network_mode } = step.checkout.services[keyOf(service)] ?? {};
        const isDeployed = step.exitCode === 0 && scopeOf(step).includes(service);
        if (isDeployed && (runtime ?? network_mode))
          report("6-isolation-dropped", !isIsolated && `${service} runs without ${runtime ?? network_mode}`);
      }
    const command = isCommand(step, "up") ? "up" : "rollback";
    for (const [name, before, after] of lastingServices(round)) {
      if (stepsOn(round, name).length !== 1 || !stepsOn(round, name).includes(step)) continue;
      const keys = step.checkout.services[keyOf(name)] ?? {};
      const isUndone = newDeployments(round)[0]?.Steps.some(
        (each) => each.Service === name && each.State === "undone",
      );
      if (isSite(before) && !isOpen(before))
        report(
          `6-site-opened-by-${command}`,
          isOpen(after) &&
            !accepts(step, `open:${after.Spec.Labels?.["creel.http.hosts"]}:allow`) &&
            `${name} is open`,
        );
      else if (command === "up" && keys[`deploy.labels.${ALLOW}`] && isUndone)
        report("6-site-opened-by-failure", isOpen(after) && `${name} is open again`);
      else if (command === "up" && keys["deploy.labels.creel.allow"] && !before.Spec.Labels?.["creel.allow"])
        report("6-mistyped-protection", step.exitCode === 0 && isOpen(after) && `${name} is open`);
      if (keys.image?.startsWith("postgres") && !isPublic(before) && command === "up")
        report(
          "6-database-published",
          isPublic(after) && !accepts(step, `open:${keyOf(name)}:5432`) && `${name} is public`,
        );
      const isPromoted = isPromotion(step) && secretOf(after) === ofCanary;
      if (secretOf(before) !== undefined && !isPromoted && !accepts(step, `value:${VARIABLE}`))
        report(`6-value-lost-by-${command}`, whyValueLost(step, before, after));
    }
  };
}

/** The values in `.env` begin with `secret`. A variable that has left the compose file is no loss. */
function whyValueLost(step: Outcome, before: ObservedService, after: ObservedService): string | false {
  const [old = "", value] = [secretOf(before), secretOf(after)];
  const isAsked = isCommand(step, "up") && value === step.checkout.env[VARIABLE];
  return (
    old.startsWith("secret") &&
    value !== undefined &&
    value !== old &&
    !isAsked &&
    `${VARIABLE} of ${after.Spec.Name} is "${value}" instead of "${old}"`
  );
}
