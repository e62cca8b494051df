import { ClusterPlugin } from "../gen/creel/cluster/v1/plugins.ts";
import { defineKind } from "./kind.ts";

/** The managed plugins that every node has, by their names. */
export const CLUSTER_PLUGINS = defineKind("plugin", ClusterPlugin);
