const PATHS = {
  overview: "M2 10h3.5l2.5-6 4 12 2.5-6H18",
  stacks: "M10 2.5l7.5 4-7.5 4-7.5-4zM2.5 10l7.5 4 7.5-4M2.5 13.5l7.5 4 7.5-4",
  services: "M10 2l7 4v8l-7 4-7-4V6zM3 6l7 4 7-4M10 10v8",
  tasks: "M3 3h5.5v5.5H3zM11.5 3H17v5.5h-5.5zM3 11.5h5.5V17H3zM11.5 11.5H17V17h-5.5z",
  nodes: "M3 3.5h14V9H3zM3 11h14v5.5H3zM6 6.25h.1M6 13.75h.1",
  routes: "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15zM2.5 10h15M10 2.5c-4 4-4 11 0 15M10 2.5c4 4 4 11 0 15",
  jobs: "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15zM10 6v4l3 2",
  volumes: "M4 5c0-3.3 12-3.3 12 0S4 8.3 4 5v10c0 3.3 12 3.3 12 0V5M4 10c0 3.3 12 3.3 12 0",
  deployments: "M10 13V3M6 7l4-4 4 4M3 13v4h14v-4",
  events: "M7 5h10M7 10h10M7 15h10M3.5 5h.1M3.5 10h.1M3.5 15h.1",
  problem: "M10 3l8 14H2zM10 8.5v3.5M10 14.5h.1",
  well: "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15zM6.8 10.2l2.2 2.2 4.2-4.6",
  theme: "M10 3a7 7 0 100 14 7 7 0 000-14zM10 3v14M10 7l4.5-2M10 11l6.5-3M10 15l7-3.5",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
