/** The virtual machines: Linux 6.1 with cgroup v2 or v1 only, and Linux 5.10. */
export type Machine = "v2" | "v1" | "old-kernel";

type Step = () => Promise<unknown>;

/** A test that runs in the guest. It may rely only on the hooks of its groups. */
export interface Check {
  /** Unique among all checks. */
  name: string;
  /** Whether it also runs with cgroup v1. */
  v1?: boolean;
  /** Whether it also runs without CREEL_TEST_LONG. */
  brief?: boolean;
  check: Step;
}

/** Checks and subgroups with a common fixture. The `after` hooks also run after a failure. */
export interface Group {
  /** Unique among all groups. */
  name: string;
  before?: Step;
  /** Whether the machine reboots after `before`. */
  reboot?: true | "without power";
  /** Runs before each item; a subgroup counts as one item. */
  beforeEach?: Step;
  afterEach?: Step;
  after?: Step;
  items: Item[];
}

/** A member of a group. */
export type Item = Check | Group;

/** Which checks run, and in which order. */
export interface Selection {
  long: boolean;
  reverse: boolean;
  /** A regular expression for "GROUP: SUBGROUP: CHECK". */
  grep: string;
}

/** The selected checks in their groups, without groups that are left empty. */
export function select(items: Item[], machine: Machine, selection: Selection, prefix = ""): Item[] {
  const selected = items.flatMap((item): Item[] => {
    const title = `${prefix}${item.name}`;
    if ("items" in item) {
      const members = select(item.items, machine, selection, `${title}: `);
      return members.length > 0 ? [{ ...item, items: members }] : [];
    }
    const applies = (machine !== "v1" || item.v1) && (selection.long || item.brief);
    return applies && new RegExp(selection.grep).test(title) ? [item] : [];
  });
  return selection.reverse ? selected.reverse() : selected;
}

/** The checks among these items and in their subgroups. */
export const checksIn = (items: Item[]): Check[] =>
  items.flatMap((item) => ("items" in item ? checksIn(item.items) : [item]));

/** Whether a check or group, at any depth, has this name. */
export const contains = (items: Item[], name: string): boolean =>
  items.some((item) => item.name === name || ("items" in item && contains(item.items, name)));
