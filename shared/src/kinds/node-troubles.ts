import { NodeTrouble } from "../gen/creel/cluster/v1/node_troubles.ts";
import { defineKind } from "../kind.ts";

export const NODE_TROUBLES = defineKind("node-trouble", NodeTrouble);
