import type { FilterQuery, Labels, Shown, Stored, VersionQuery } from "./common.ts";
import { maybe, type Static, StringMap, Type } from "./schema.ts";

const Text = maybe(Type.String());
const Driver = maybe(Type.Object({ Name: Text, Options: maybe(StringMap) }));

/** The body of POST /secrets/create and /configs/create, and of their updates. */
export const DataSpecSchema = Type.Object({
  Name: Text,
  Labels: maybe(StringMap),
  Data: Text,
  Driver,
  Templating: Driver,
});
export type DataBody = Static<typeof DataSpecSchema>;

/** The body of POST /creel/secrets/{id}/rotate and /creel/configs/{id}/rotate. */
export const RotateSchema = Type.Object({ Data: Type.String() });

/** A secret or a config. Only a config shows its `Data`, in base64. */
export interface SecretOrConfig extends Stored {
  Spec: Shown<DataBody> & { Name: string; Labels: Labels };
}

/** The last change of a secret's or config's value. */
export interface Rotation {
  ID: string;
  Name: string;
  /** The number of the value that new tasks get. */
  Revision: number;
  From?: number;
  To?: number;
  /** Empty if the value has never changed. */
  State: string;
  Message?: string;
  StartedAt?: string;
  CompletedAt?: string;
  /** The services that use it. */
  Services: {
    ID: string;
    Name: string;
    Revision: number;
    UpdateState?: string;
    UpdatedTasks: number;
    DesiredTasks: number;
  }[];
}

type Kinds = "secrets" | "configs";
type Rotate = { body: Static<typeof RotateSchema>; response: Rotation };

/** The REST routes of secrets and configs. */
export interface SecretApi
  extends Record<`GET /${Kinds}`, { query: FilterQuery; response: SecretOrConfig[] }>,
    Record<`POST /${Kinds}/create`, { body: DataBody; response: { ID: string }; status: 201 }>,
    Record<`GET /${Kinds}/:id`, { response: SecretOrConfig }>,
    Record<`POST /${Kinds}/:id/update`, { query: VersionQuery; body: DataBody }>,
    Record<`DELETE /${Kinds}/:id`, { status: 204 }> {
  /** Gives a secret a new value, in base64, and updates the services that use it. */
  "POST /creel/secrets/:id/rotate": Rotate;
  /** Gives a config a new value, in base64, and updates the services that use it. */
  "POST /creel/configs/:id/rotate": Rotate;
  /** Shows the progress of a secret's last rotation. */
  "GET /creel/secrets/:id/rotation": { response: Rotation };
  /** Shows the progress of a config's last rotation. */
  "GET /creel/configs/:id/rotation": { response: Rotation };
}
