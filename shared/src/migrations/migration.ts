/**
 * Converts one type of record from the form of an earlier release. `Records` maps the names of a format's records to their types.
 * Records carry no version, so `convert` gets every one, and returns it unchanged if it has today's form.
 */
export type Migration<Records> = {
  [Name in keyof Records]: {
    /** The last release that stored the old form. */
    readonly until: string;
    readonly name: string;
    readonly record: Name;
    convert(stored: Records[Name]): Records[Name];
  };
}[keyof Records];

/** Returns a record that has just been decoded in today's form. */
export type Migrate<Records> = <Name extends keyof Records>(
  record: Name,
  stored: Records[Name],
) => Records[Name];

/** Applies the migrations of a record in the order of the list. */
export function migrateBy<Records>(migrations: readonly Migration<Records>[]): Migrate<Records> {
  const byRecord = Map.groupBy(migrations, ({ record }) => record);
  return <Name extends keyof Records>(record: Name, stored: Records[Name]) => {
    let converted = stored;
    for (const { convert } of byRecord.get(record) ?? [])
      converted = (convert as (stored: Records[Name]) => Records[Name])(converted);
    return converted;
  };
}
