import type { Activity } from "@creel/shared/api/overview";
import { hrefOf } from "../address.ts";
import { cluster } from "../cluster.ts";
import { withLocalTimes } from "../format.ts";
import { Card, Empty, filterBySearch, Page, Search, Time } from "../parts/basics.tsx";

export function EventsView() {
  return (
    <Page
      title="Events"
      subtitle="Recent events seen by this manager"
      tools={<Search label="Filter events" />}
    >
      <Card>
        <EventList events={filterBySearch(cluster.activity, ({ Text }) => Text)} />
      </Card>
    </Page>
  );
}

/** Shows the newest first. */
export function EventList({ events }: { events: Activity[] }) {
  if (events.length === 0) return <Empty title="No events" />;
  return (
    <ul class="timeline events">
      {events.toReversed().map(({ At, Subject, Text, Failure }, i) => (
        <li key={events.length - i} class={Failure ? "bad" : undefined}>
          <Time at={At} />
          <a href={hrefOf(Subject)}>{withLocalTimes(Text)}</a>
        </li>
      ))}
    </ul>
  );
}
