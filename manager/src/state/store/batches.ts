/** Most items in the list of one action, which keeps log entries small. */
const MAX_ITEMS = 1000;

/** Splits the list into batches that each fit into one action. */
export function inBatches<T>(items: T[]): T[][] {
  const batches: T[][] = [];
  for (let i = 0; i < items.length; i += MAX_ITEMS) batches.push(items.slice(i, i + MAX_ITEMS));
  return batches;
}
