/** The dotted paths at which two trees differ, such as `build.args.API_URL`. A missing value equals null or an empty collection. */
export function differingPaths(a: unknown, b: unknown, path = ""): string[] {
  const [left, right] = [a ?? {}, b ?? {}];
  if (typeof left !== "object" || typeof right !== "object") return left === right ? [] : [path];
  return Object.keys({ ...left, ...right }).flatMap((key) =>
    differingPaths(Reflect.get(left, key), Reflect.get(right, key), path ? `${path}.${key}` : key),
  );
}
