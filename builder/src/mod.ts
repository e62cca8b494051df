export type { Dockerfile, DockerfileWarning } from "./parse/types.ts";
export { createBuilder } from "./solve/builder.ts";
export type { BuilderDependencies } from "./solve/dependencies.ts";
export { gitSource } from "./solve/git-identifier.ts";
export type * from "./types.ts";
