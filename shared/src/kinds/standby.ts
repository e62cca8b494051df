import { KeptCopy, StandbyCopy } from "../gen/creel/cluster/v1/standby.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The standby volume copies of services with the label `creel.standby`. */
export const STANDBY_COPIES: Kind<StandbyCopy> = defineKind("standby-copy", StandbyCopy);

/** Former states of data, which stay on a node. */
export const KEPT_COPIES: Kind<KeptCopy> = defineKind("kept-copy", KeptCopy);
