import { Sleep } from "../gen/creel/cluster/v1/sleep.ts";
import { defineKind, type Kind } from "../kind.ts";

/** The services that are not awake, by their ids. */
export const SLEEPS: Kind<Sleep> = defineKind("sleep", Sleep);
