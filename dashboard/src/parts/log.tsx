import { LOG_TAIL, type LogLine, type LogUpdate } from "@creel/shared/api/dashboard";
import { Component } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { parameter, setParameter } from "../address.ts";
import { followLog } from "../cluster.ts";
import { plural, timeOfDay } from "../format.ts";
import { Card, Search } from "./basics.tsx";

const MAX_LINES = 1_000;
/** The debounce delay of the search field. */
const TYPING_MS = 250;
const SOURCE_COLOURS = 6;

type Entry = LogLine & { key: number };

/**
 * The live log of a service or task, including logs that the nodes retain. Searches run on the nodes, so that
 * they cover all lines.
 */
export function Log({ kind, id, service }: { kind: "service" | "task"; id: string; service: string }) {
  const [search, isPattern] = [parameter("q"), parameter("regex") !== ""];
  const [since, until] = [parameter("since"), parameter("until")];
  const [entries, setEntries] = useState<Entry[]>();
  // freezes the displayed lines while the user reads
  const [held, setHeld] = useState<Entry[]>();
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    let [kept, key]: [Entry[], number] = [[], 0];
    const remark = (Text: string): LogLine[] => [{ Time: "", Source: "", Text, Stderr: false }];
    const onUpdate = ({ IsFirst, Skipped, Lines, End }: LogUpdate) => {
      if (End && End === kept.at(-1)?.Text) return;
      const skipped = Skipped > 0 ? remark(`${plural(Skipped, "line")} skipped: too much output`) : [];
      const more = (End ? remark(End) : [...skipped, ...Lines]).map((line) => ({ ...line, key: key++ }));
      kept = (IsFirst ? more : kept.concat(more)).slice(-MAX_LINES);
      setEntries(kept);
    };
    let stop = () => {};
    const timer = setTimeout(
      () => {
        setHeld(undefined);
        stop = followLog({ id, service, search, isPattern, since, until }, onUpdate);
      },
      search ? TYPING_MS : 0,
    );
    return () => {
      clearTimeout(timer);
      stop();
    };
  }, [id, search, isPattern, since, until]);
  // on a phone, the page's heading pushes the newest lines out of view
  useEffect(() => {
    if (entries && kind === "service") box.current?.scrollIntoView({ block: "nearest" });
  }, [entries === undefined]);
  useLayoutEffect(() => {
    if (!held && box.current) box.current.scrollTop = box.current.scrollHeight;
  }, [entries, held]);
  const onScroll = ({ currentTarget }: { currentTarget: HTMLElement }) => {
    const { scrollTop, scrollHeight, clientHeight } = currentTarget;
    if (scrollHeight - scrollTop - clientHeight > 40) setHeld(held ?? entries);
  };
  const shown = held ?? entries;
  const first = shown?.find(({ Source }) => Source !== "");
  const tools = (
    <div class="tools">
      <Search label="Search the log" />
      <label class="option">
        <input
          type="checkbox"
          checked={isPattern}
          onChange={() => setParameter("regex", isPattern ? "" : "1")}
        />
        Regex
      </label>
      <Time name="since" label="From" />
      <Time name="until" label="To" />
      <button type="button" onClick={() => setHeld(held ? undefined : (entries ?? []))}>
        {held ? "Follow" : "Pause"}
      </button>
    </div>
  );
  return (
    <Card title="Log" tools={tools}>
      <div
        class="log"
        ref={box}
        role="log"
        aria-label="Lines of the log"
        aria-live="off"
        tabIndex={0}
        onScroll={onScroll}
      >
        {first && shown && shown.length >= LOG_TAIL && (
          <button type="button" class="earlier" onClick={() => setParameter("until", first.Time)}>
            Earlier lines
          </button>
        )}
        {shown?.map((entry) => (
          <Row key={entry.key} entry={entry} search={search} named={kind === "service"} />
        ))}
        {shown?.length === 0 && <p class="remark">{search ? "No matching lines yet" : "No lines yet"}</p>}
      </div>
    </Card>
  );
}

/**
 * An input for the start or end of the time range. The URL has the time in UTC, the input in the user's time
 * zone.
 */
function Time({ name, label }: { name: "since" | "until"; label: string }) {
  const time = new Date(parameter(name));
  const local = new Date(time.getTime() - time.getTimezoneOffset() * 60_000);
  const set = (text: string) => {
    const chosen = new Date(text);
    setParameter(name, Number.isNaN(chosen.getTime()) ? "" : chosen.toISOString());
  };
  return (
    <label class="period">
      {label}
      <input
        type="datetime-local"
        value={Number.isNaN(local.getTime()) ? "" : local.toISOString().slice(0, 16)}
        onChange={(event) => set(event.currentTarget.value)}
      />
    </label>
  );
}

/** Formats a line's time, including the date unless it is today. */
function timeOfLine(time: string): string {
  const date = new Date(time);
  if (date.toDateString() === new Date().toDateString()) return timeOfDay(time);
  return `${date.toLocaleDateString("en", { month: "short", day: "numeric" })} ${timeOfDay(time)}`;
}

interface RowProps {
  entry: Entry;
  search: string;
  named: boolean;
}

class Row extends Component<RowProps> {
  override shouldComponentUpdate({ entry }: RowProps): boolean {
    return entry !== this.props.entry;
  }

  render() {
    const { entry, search, named } = this.props;
    const { Time, Source, Text, Stderr } = entry;
    if (Source === "") return <p class="remark">{Text}</p>;
    const at = search === "" ? -1 : Text.toLowerCase().indexOf(search.toLowerCase());
    const colour = [...Source].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % SOURCE_COLOURS;
    return (
      <p class={Stderr ? "stderr" : undefined}>
        <time dateTime={Time.replace(/(\.\d{3})\d*/, "$1")}>{timeOfLine(Time)}</time>
        {named && <span class={`source c${colour}`}>{Source}</span>}
        {at < 0 ? (
          <span>{Text}</span>
        ) : (
          <span>
            {Text.slice(0, at)}
            <mark>{Text.slice(at, at + search.length)}</mark>
            {Text.slice(at + search.length)}
          </span>
        )}
      </p>
    );
  }
}
