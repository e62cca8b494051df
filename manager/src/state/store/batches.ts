/** Most items in the list of one action, which keeps log entries small. */
const MAX_ITEMS = 1000;

/** Splits the list into batches that, by default, each fit into one action. */
export function inBatches<T>(items: T[], size = MAX_ITEMS): T[][] {
  const batches: T[][] = [];
  for (let i = 0; i < items.length; i += size) batches.push(items.slice(i, i + size));
  return batches;
}
