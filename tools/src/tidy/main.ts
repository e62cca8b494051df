// tools/tidy: checks the conventions of this repository.

import { checkAnchors } from "./anchors.ts";
import { checkCycles } from "./cycles.ts";
import { checkPathsInDocs } from "./doc-paths.ts";
import { checkClosedFeatures, checkCoreKinds } from "./features.ts";
import { pages, sources } from "./files.ts";
import { checkImports } from "./imports.ts";
import { checkLayers } from "./layers.ts";
import { checkPolicy } from "./policy.ts";
import { checkPurity } from "./purity.ts";
import { checkReference } from "./reference.ts";
import { checkRemovals } from "./removals.ts";
import { checkSizes } from "./sizes.ts";
import { checkSpreads } from "./spreads.ts";
import { checkStrayTests } from "./stray-tests.ts";
import { checkSwallowedErrors } from "./swallowed.ts";
import { checkAssertionsInWaits } from "./waits.ts";

const files = sources();
const complaints = [
  checkImports,
  checkCycles,
  checkLayers,
  checkClosedFeatures,
  checkCoreKinds,
  checkSizes,
  checkPurity,
  checkRemovals,
  checkSpreads,
  checkSwallowedErrors,
  checkAssertionsInWaits,
  checkStrayTests,
  checkReference,
  checkPolicy,
  checkPathsInDocs,
  () => checkAnchors(pages()),
].flatMap((check) => check(files));
for (const complaint of complaints) console.error(complaint);
console.log(`tidy: ${files.length} files, ${complaints.length} complaints`);
process.exit(complaints.length === 0 ? 0 : 1);
