import type { LogBatch, LogLine } from "@creel/shared/api/dashboard";
import { Component } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { parameter } from "../address.ts";
import { lines } from "../api.ts";
import { lost } from "../cluster.ts";
import { plural, timeOfDay } from "../format.ts";
import { Card, Search } from "./basics.tsx";

const MAX_LINES = 1_000;
/** A search starts when the user has stopped typing for so long. */
const TYPING_MS = 250;
const SOURCE_COLOURS = 6;

type Entry = LogLine & { key: number };

/** The live log of a service or task. The search is done before lines are left out, so it finds all of them. */
export function Log({ kind, id, service }: { kind: "service" | "task"; id: string; service: string }) {
  const search = parameter("q");
  const [entries, setEntries] = useState<Entry[]>();
  // while the user reads, the lines stand still
  const [held, setHeld] = useState<Entry[]>();
  const box = useRef<HTMLDivElement>(null);
  const isLost = lost !== undefined;
  useEffect(() => {
    if (isLost) return;
    const over = new AbortController();
    let [kept, key]: [Entry[], number] = [[], 0];
    const add = (more: LogLine[]) => {
      kept = kept.concat(more.map((line) => ({ ...line, key: key++ }))).slice(-MAX_LINES);
      if (!over.signal.aborted) setEntries(kept);
    };
    const remark = (Text: string): LogLine => ({ Time: "", Source: "", Text, Stderr: false });
    const follow = async () => {
      setHeld(undefined);
      for await (const { Skipped, Lines } of lines<LogBatch>(
        "/api/logs",
        { kind, id, service, search },
        over.signal,
      ))
        add(
          Skipped > 0
            ? [remark(`${plural(Skipped, "line")} left out: there were too many`), ...Lines]
            : Lines,
        );
      add([remark("The log has ended")]);
    };
    const timer = setTimeout(
      () => follow().catch((error: Error) => add([remark(error.message)])),
      search ? TYPING_MS : 0,
    );
    return () => {
      clearTimeout(timer);
      over.abort();
    };
  }, [kind, id, search, isLost]);
  useLayoutEffect(() => {
    if (!held && box.current) box.current.scrollTop = box.current.scrollHeight;
  }, [entries, held]);
  const onScroll = ({ currentTarget }: { currentTarget: HTMLElement }) => {
    const { scrollTop, scrollHeight, clientHeight } = currentTarget;
    if (scrollHeight - scrollTop - clientHeight > 40) setHeld(held ?? entries);
  };
  const shown = held ?? entries;
  const tools = (
    <div class="tools">
      <Search label="Search the log" />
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
        {shown?.map((entry) => (
          <Row key={entry.key} entry={entry} search={search} named={kind === "service"} />
        ))}
        {shown?.length === 0 && <p class="remark">{search ? "No line has this text yet" : "No lines yet"}</p>}
      </div>
    </Card>
  );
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
        <time dateTime={Time.replace(/(\.\d{3})\d*/, "$1")}>{timeOfDay(Time)}</time>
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
