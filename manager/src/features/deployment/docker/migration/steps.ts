// The steps of a migration. The BACK steps serve both a requested return to Docker and the rollback of a failed migration.

import { messageOf } from "@creel/shared";
import type { Migration } from "@creel/shared/gen/cluster/v1/docker.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import type { ProcedureStep, ProcedureType } from "../../../base/procedures/procedure.ts";
import { prepareStop, startDocker, stopDocker } from "./containers.ts";
import { advanceEach, dependenciesFirst, dependentsFirst, performEach, stackRounds } from "./group.ts";
import { layerStep } from "./layers.ts";
import { checkSites } from "./sites.ts";
import {
  awaitDeployment,
  hasServed,
  importCertificates,
  importImages,
  pinImages,
  recordDataLocations,
  redeploy,
  removeStackObjects,
  stopStacks,
} from "./stack.ts";
import { catchUp, copyVolumes, installVolumes, lastPass, removeScratch } from "./volumes.ts";
import { type MigrationProgress, type MigrationRound, withPlans } from "./work.ts";

type MigrationStep = ProcedureStep<Migration>;

const hasWrites = (data: Migration): boolean => data.hasWrites;
const hasSites = (data: Migration): boolean => data.dockerStopped && data.plan.sites.length > 0;

const FORWARD: MigrationStep[] = [
  { name: "images", perform: performEach(importImages) },
  { name: "digests", advance: advanceEach(pinImages) },
  { name: "certificates", perform: performEach(importCertificates) },
  { name: "copy", perform: copyVolumes },
  layerStep("stage"),
  { name: "catch-up", perform: catchUp },
  { name: "check", perform: performEach(prepareStop) },
  { name: "stop-docker", irreversible: true, perform: performEach(stopDocker, dependentsFirst) },
  { name: "last-pass", perform: lastPass },
  layerStep("stage-last"),
  { name: "install", perform: installVolumes },
  { name: "places", advance: advanceEach(recordDataLocations) },
  { name: "deploy", advance: awaitDeployment },
  { name: "sites", applies: hasSites, perform: checkSites },
];

const BACK: MigrationStep[] = [
  { name: "copy-back", applies: hasWrites, perform: copyVolumes },
  { name: "catch-up-back", applies: hasWrites, perform: catchUp },
  layerStep("hold", hasWrites),
  { name: "stop-creel", irreversible: true, advance: stopStacks },
  { name: "last-pass-back", applies: hasWrites, perform: lastPass },
  layerStep("give-back", hasWrites),
  { name: "install-back", applies: hasWrites, perform: installVolumes },
  {
    name: "start-docker",
    applies: (data) => data.dockerStopped,
    perform: performEach(startDocker, dependenciesFirst),
  },
  { name: "remove", perform: performEach(removeStackObjects) },
  { name: "sites-back", applies: hasSites, perform: checkSites },
];

/** A migration from or to Docker. */
export const MIGRATION: ProcedureType<"migration"> = {
  field: "migration",
  steps: [
    ...FORWARD.map((step) => forDirection("forward", step)),
    ...BACK.map((step) => forDirection("back", step)),
    layerStep("release"),
    { name: "clean-up", perform: removeScratch },
    forDirection("abandoned", {
      name: "redeploy",
      applies: (data) => data.redeploys,
      perform: performEach(redeploy),
    }),
    { name: "end", advance: ({ data: { failure } }) => (failure ? { failure } : {}) },
  ],
  onCancel: (round) => afterFailure(round, "it was cancelled"),
};

/** The step applies in one direction, and its failure changes the direction instead of ending the procedure. */
function forDirection(direction: Migration["direction"], step: MigrationStep): MigrationStep {
  const applies = (data: Migration): boolean =>
    data.direction === direction && (step.applies?.(data) ?? true);
  const handleFailure = (
    round: MigrationRound,
    { failure, ...rest }: MigrationProgress,
  ): MigrationProgress => (failure === undefined ? rest : { ...rest, ...afterFailure(round, failure) });
  if ("advance" in step)
    return {
      ...step,
      applies,
      advance: (round, checks) =>
        handleFailure(round, deploymentFailure(round) ?? step.advance(round, checks)),
    };
  return {
    ...step,
    applies,
    async perform(round, io) {
      const progress =
        deploymentFailure(round) ??
        (await step.perform(round, io).catch((error: unknown) => ({ failure: messageOf(error) })));
      io.signal.throwIfAborted();
      return handleFailure(round, progress);
    },
  };
}

function deploymentFailure(round: MigrationRound): MigrationProgress | undefined {
  if (round.data.direction !== "forward") return undefined;
  for (const { view, data, procedure } of stackRounds(round)) {
    const deployment = view.of(DEPLOYMENTS).get(data.deploymentId);
    if (!deployment) return { failure: `stack ${procedure.subject} was removed` };
    if (deployment.state === "failed") return { failure: deployment.error };
  }
  return undefined;
}

/** Whether a different image may have converted the data to a format that Docker's images cannot read. */
function mayHaveConverted({ data: { plan }, procedure }: MigrationRound, served: boolean): boolean {
  const isUpgrade = Object.entries(plan.source.services).some(
    ([name, key]) =>
      !plan.source.imported.includes(name) && plan.containers.some(({ service }) => service === key),
  );
  return isUpgrade && (served || (["deploy", "sites"].includes(procedure.step) && plan.folders.length > 0));
}

function afterFailure(round: MigrationRound, cause: string): MigrationProgress {
  const { data, procedure } = round;
  const failure = [data.failure, cause].filter(Boolean).join("\n");
  if (data.direction !== "forward") {
    const isInDocker = ["start-docker", "remove", "sites-back"].includes(procedure.step);
    const redeploys = ["last-pass-back", "layers-give-back", "install-back"].includes(procedure.step);
    const warnings = isInDocker
      ? []
      : ["Creel has the current data, and Docker's containers stay stopped. creel up deploys the stack"];
    return { data: { direction: "abandoned", failure, redeploys }, warnings };
  }
  const served = hasServed(round);
  if (stackRounds(round).some((each) => mayHaveConverted(each, served)))
    return {
      data: { direction: "abandoned", failure },
      warnings: [
        "A different image may have written to the data, so Docker's containers stay stopped. Fix the cause and run creel up, or roll back with creel down --to-docker",
      ],
    };
  const plans = withPlans(data, (plan) => ({
    ...plan,
    volumes: plan.volumes.map((volume) => ({ ...volume, copiedAt: 0 })),
  }));
  const outcome = served
    ? "Rolling back to Docker, with the data written in the meantime"
    : "Rolling back to Docker";
  return {
    data: { direction: "back", failure, hasWrites: served, ...plans },
    warnings: [data.dockerStopped ? outcome : "Docker's containers were not stopped"],
  };
}
