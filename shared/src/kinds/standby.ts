import { StandbyCopy } from "../gen/creel/cluster/v1/standby.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The copies of volumes that the label `creel.standby` asks for. */
export const STANDBY_COPIES: Kind<StandbyCopy> = defineKind("standby-copy", StandbyCopy);
