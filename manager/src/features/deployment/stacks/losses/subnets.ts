import { parseRange } from "@creel/shared/overlay-addresses";

/** The first address of each subnet and the one after its last, in ascending order. */
function rangesOf(subnets: string[]): { bytes: number; start: bigint; end: bigint }[] {
  return subnets
    .flatMap((subnet) => parseRange(subnet) ?? [])
    .map(({ bytes, first, count }) => {
      const start = first - (first % count);
      return { bytes, start, end: start + count };
    })
    .sort((a, b) => Number(a.start - b.start));
}

/** Whether every address of the subnets `inner` is in one of `outer`. */
export function coversSubnets(outer: string[], inner: string[]): boolean {
  const ranges = rangesOf(outer);
  return rangesOf(inner).every(({ bytes, start, end }) => {
    let next = start;
    for (const range of ranges)
      if (range.bytes === bytes && range.start <= next && next < range.end) next = range.end;
    return next >= end;
  });
}
