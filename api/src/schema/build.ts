import { UlimitSchema } from "@creel/shared/api/container-config";
import { maybe, Type } from "@creel/shared/api/schema";

/** The parameters of `POST /build` that are JSON. */
export const BuildParameters = {
  buildargs: Type.Record(Type.String(), Type.Union([Type.String(), Type.Null()])),
  labels: Type.Record(Type.String(), Type.String()),
  buildcontexts: Type.Record(Type.String(), Type.String()),
  cachefrom: Type.Array(Type.String()),
  ulimits: Type.Array(UlimitSchema),
  outputs: Type.Array(
    Type.Object({ Type: Type.String(), Attrs: maybe(Type.Record(Type.String(), Type.String())) }),
  ),
};
