import { docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { removeContainers } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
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
