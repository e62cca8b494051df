import { removeContainers } from "../../src/cleanup.ts";
import { docker } from "../../src/cli.ts";
import { useLab } from "../../src/fixture.ts";
import { loadTestImages } from "../../src/images.ts";
import { logCases } from "./drivers/logs.ts";
import { networkCases } from "./drivers/networks.ts";
import { volumeCases } from "./drivers/volumes.ts";

describe("plugins as drivers", () => {
  const fixture = useLab({ nodes: 1, join: false });
  before(() => loadTestImages(fixture.lab));
  afterEach(() => removeContainers(fixture.lab));

  const node = () => ({ lab: fixture.lab, cli: docker(fixture.lab) });
  describe("of volumes", () => volumeCases(node));
  describe("of logs", () => logCases(node));
  describe("of networks", () => networkCases(node));
});
