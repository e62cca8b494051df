import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Component } from "../package/components.ts";
import { version } from "../package/tree.ts";
import { root } from "../root.ts";

/** An advisory that a workspace's deny.toml ignores. Its reason begins with the crate's name. */
const IGNORED = /id = "(RUSTSEC-[\d-]+)", reason = "((\S+) [^"]*)"/g;

const purlOf = ({ origin, name, version }: Component): string =>
  `pkg:${origin}/${name.replace("@", "%40")}@${encodeURIComponent(version)}`;

function describe(component: Component): object {
  const [{ origin, name, version, license }, purl] = [component, purlOf(component)];
  // scanners know Node by this name
  const cpe =
    origin === "generic" && name === "node" ? `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*` : undefined;
  return { type: "library", "bom-ref": purl, name, version, purl, cpe, licenses: [{ expression: license }] };
}

/** The advisories that scanners will report although they do not apply. */
function harmlessAdvisories(components: Component[]): object[] {
  const rules = ["runtime-native", "node-raft-server"].map((dir) =>
    readFileSync(join(root, dir, "deny.toml"), "utf8"),
  );
  return [...rules.join("\n").matchAll(IGNORED)].flatMap(([, id, detail, crate]) => {
    const affects = components
      .filter(({ origin, name }) => origin === "cargo" && name === crate)
      .map((each) => ({ ref: purlOf(each) }));
    return affects.length > 0 ? { id, analysis: { state: "not_affected", detail }, affects } : [];
  });
}

/** A software bill of materials in the format CycloneDX. */
export function billOfMaterials(components: Component[]): string {
  const bill = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    serialNumber: `urn:uuid:${randomUUID()}`,
    version: 1,
    metadata: {
      timestamp: new Date().toISOString(),
      component: { type: "application", name: "creel", version, licenses: [{ expression: "Apache-2.0" }] },
    },
    components: components.map(describe),
    vulnerabilities: harmlessAdvisories(components),
  };
  return `${JSON.stringify(bill, undefined, 2)}\n`;
}
