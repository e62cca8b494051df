import type { DiskUsage } from "@creel/shared/api/system";

/** The disk usage of one type of objects. */
interface TypeUsage {
  TotalCount: number;
  ActiveCount: number;
  TotalSize: number;
  Reclaimable: number;
  Items: object[] | undefined;
}

/** What one object adds to the totals. A shared one is not freed by its removal. */
interface Share {
  size: number | undefined;
  isActive: boolean;
  isShared?: boolean;
}

/** The fields that GET /system/df has since API 1.52. Types that were not requested are left out. */
export function toUsageByType(usage: DiskUsage, withItems: boolean): Record<string, TypeUsage | undefined> {
  const total = <T extends object>(items: T[] | null, shareOf: (item: T) => Share): TypeUsage | undefined => {
    if (!items) return undefined;
    const shares = items.map(shareOf);
    // -1 is an unknown size
    const sum = (some: Share[]): number => some.reduce((bytes, { size = 0 }) => bytes + Math.max(size, 0), 0);
    return {
      TotalCount: shares.length,
      ActiveCount: shares.filter(({ isActive }) => isActive).length,
      TotalSize: sum(shares),
      Reclaimable: sum(shares.filter(({ isActive, isShared }) => !isActive && !isShared)),
      Items: withItems ? items : undefined,
    };
  };
  const images = total(usage.Images, ({ Size, Containers }) => ({ size: Size, isActive: Containers > 0 }));
  return {
    // images share layers
    ImageUsage: images && {
      ...images,
      TotalSize: usage.LayersSize,
      Reclaimable: usage.ImagesReclaimable ?? 0,
    },
    ContainerUsage: total(usage.Containers, ({ SizeRw, State }) => ({
      size: SizeRw,
      isActive: ["running", "paused", "restarting"].includes(State),
    })),
    VolumeUsage: total(usage.Volumes, ({ UsageData }) => ({
      size: UsageData?.Size,
      isActive: UsageData?.RefCount !== 0,
    })),
    BuildCacheUsage: total(usage.BuildCache, ({ Size, InUse, Shared }) => ({
      size: Size,
      isActive: InUse,
      isShared: Shared,
    })),
  };
}
