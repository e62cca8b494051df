/** A list, unless it is empty. */
export function nonEmpty<T>(list: T[]): T[] | undefined {
  return list.length > 0 ? list : undefined;
}

/** A map, unless it is empty. */
export function nonEmptyMap<T>(map: Record<string, T>): Record<string, T> | undefined {
  return Object.keys(map).length > 0 ? map : undefined;
}

/**
 * Treats an empty section like an absent one. Clients update a service by sending back what inspect returned, with empty
 * sections; without this, scaling would look like a change to the tasks.
 */
export function unlessEmpty<T extends object>(section: T): T | undefined {
  const isEmpty = (value: unknown) =>
    !value || (typeof value === "object" && Object.keys(value as object).length === 0);
  return Object.values(section).every(isEmpty) ? undefined : section;
}

/** A set as Docker writes it: the keys of an object. */
export const asKeys = (names: string[]) =>
  names.length === 0 ? undefined : Object.fromEntries(names.map((name) => [name, {}]));
