// What users are told of streams.
import type { BackupResult } from "@creel/shared/api/backups";
import { timeText } from "@creel/shared/cron";
import { LOG_STREAMS } from "@creel/shared/kinds/backups";
import type { StoreView } from "../../store/mod.ts";
import { nodeName } from "../../task-texts.ts";
import { holdingText } from "../holding.ts";
import { allHoldings, includedHoldings } from "../inventory.ts";
import type { BackupProblem } from "../problems.ts";
import { hasBase, isCurrent, wantedFor } from "./streams.ts";

/** The streams that lag, and those that have a gap. */
export function streamProblems(view: StoreView): BackupProblem[] {
  return view
    .of(LOG_STREAMS)
    .list()
    .flatMap(({ id, volume, trouble, gap }) => {
      const holding = (trouble || gap) && includedHoldings(view).find(({ series }) => series === id);
      if (!holding) return [];
      const subject = `the continuous backup of ${holdingText(volume)}`;
      return [
        ...(gap
          ? [
              {
                holding,
                at: gap.since,
                text: `${subject} has a gap, and goes on from a new base backup: ${gap.message}`,
              },
            ]
          : []),
        ...(trouble ? [{ holding, at: trouble.since, text: `${subject} lags: ${trouble.message}` }] : []),
      ];
    });
}

/** The stream of a series while a restore would get what is committed now; otherwise what it waits for, if one is wanted. */
export function streamOf(view: StoreView, series: string): Pick<BackupResult, "Stream" | "StreamWaitsFor"> {
  const stream = view.of(LOG_STREAMS).get(series);
  const holding = stream && allHoldings(view).find((each) => each.series === series);
  if (!stream || holding?.state !== "present" || !wantedFor(view, holding)) return {};
  if (!isCurrent(view, stream, holding) || !hasBase(view, stream)) return { StreamWaitsFor: "base" };
  if (!stream.streaming) return { StreamWaitsFor: "log" };
  return {
    Stream: {
      Receiver: nodeName(view, stream.receiverId),
      Synchronous: stream.synchronous,
      ...(stream.storedUntil > 0 && { StoredUntil: timeText(stream.storedUntil) }),
    },
  };
}
