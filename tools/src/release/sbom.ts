import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Component } from "../package/components.ts";
import { version } from "../package/tree.ts";
import { root } from "../root.ts";

/** An advisory that deny.toml ignores. Its reason begins with the crate's name. */
const IGNORED = /id = "(RUSTSEC-[\d-]+)", reason = "((\S+) [^"]*)"/g;

/** Keys of `process.versions` that are not libraries inside Node. */
const NOT_LIBRARIES = ["node", "modules", "napi", "unicode"];
const LIBRARY_NAMES: Record<string, string> = { ares: "c-ares", uv: "libuv" };

const purlOf = ({ origin, name, version }: Component): string =>
  `pkg:${origin}/${name.replace("@", "%40")}@${encodeURIComponent(version)}`;

/** What is compiled into Node, such as OpenSSL. This program runs on the version that the packages contain. */
function nodeLibraries(): object[] {
  return Object.entries(process.versions)
    .filter(([key, version]) => version && !NOT_LIBRARIES.includes(key))
    .map(([key, version]) => ({ type: "library", name: LIBRARY_NAMES[key] ?? key, version }));
}

function describe(component: Component): object {
  const [{ origin, name, version, license }, purl] = [component, purlOf(component)];
  const entry = {
    type: "library",
    "bom-ref": purl,
    name,
    version,
    purl,
    licenses: [{ expression: license }],
  };
  if (origin !== "generic" || name !== "node") return entry;
  // scanners know Node by its CPE
  return { ...entry, cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`, components: nodeLibraries() };
}

/** The advisories that scanners will report although they do not apply. */
function harmlessAdvisories(components: Component[]): object[] {
  const rules = readFileSync(join(root, "deny.toml"), "utf8");
  return [...rules.matchAll(IGNORED)].flatMap(([, id, detail, crate]) => {
    const affects = components
      .filter(({ origin, name }) => origin === "cargo" && name === crate)
      .map((each) => ({ ref: purlOf(each) }));
    return affects.length > 0 ? { id, analysis: { state: "not_affected", detail }, affects } : [];
  });
}

/** A software bill of materials in CycloneDX format. */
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
