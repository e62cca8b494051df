import type { StreamLine } from "@creel/shared/api/dashboard";
import type { RestClient } from "@creel/shared/client/calls";

/** The server's connection to the cluster, on behalf of one user. */
export interface Backend {
  /** Has the user's permissions, and no others. */
  client: RestClient;
  /** Recorded with a deployment if the managers cannot identify the caller. */
  author: string;
  /** Whether specs are withheld even from users who may read them, since they often hold passwords. */
  hidesValues?: boolean;
  watch(signal: AbortSignal): AsyncIterable<StreamLine>;
}
