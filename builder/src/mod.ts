export type { Dockerfile, DockerfileWarning } from "./parse/types.ts";
export { createBuilder } from "./solve/builder.ts";
export { gitSource } from "./solve/git-identifier.ts";
export type { BuilderPorts } from "./solve/ports.ts";
export type * from "./types.ts";
