import { Clone } from "../gen/creel/cluster/v1/clones.ts";
import { defineKind } from "./kind.ts";

export const CLONES = defineKind("clone", Clone);
