import { maybe, type Static, Type } from "./schema.ts";

/** The body of POST /creel/stacks/{name}/env. */
export const EnvChangeSchema = Type.Object({
  Set: maybe(Type.Array(Type.Object({ Name: Type.String(), Value: Type.String() }))),
  /** The names of the variables to remove. */
  Remove: maybe(Type.Array(Type.String())),
  /** The author, used if the connection does not identify a user. */
  Author: maybe(Type.String({ maxLength: 200 })),
});

/** A variable whose value is stored in the cluster. */
export interface EnvVariable {
  Stack: string;
  Name: string;
  /** RFC 3339. */
  UpdatedAt: string;
  Author: string;
}

/** The REST routes of `creel env`. None returns a value. */
export interface StackEnvApi {
  /** Lists the environment variables stored in the cluster, for all stacks or for one. */
  "GET /creel/env": { query: { stack?: string }; response: EnvVariable[] };
  /** Sets and removes a stack's variables, for its next deployment. */
  "POST /creel/stacks/:name/env": { body: Static<typeof EnvChangeSchema>; status: 204 };
}
