import manifest from "../../package.json" with { type: "json" };

/** The version of this release. Cargo.toml repeats it, which a test checks. */
export const VERSION: string = manifest.version;
