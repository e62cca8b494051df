/** A task's interface on a network, with the kernel's counters. */
export interface TaskEndpoint {
  ID?: string;
  NetworkID: string;
  Address: string;
  NodeID: string;
  TaskID: string;
  Interface?: string;
  Counters?: Record<string, number>;
}

/** One cause in the chain that explains a state. */
export interface Cause {
  /** The machine-readable type of the cause. */
  Code: string;
  /** When it occurred. */
  At?: string;
  /** When it ends by itself. */
  Until?: string;
  Text: string;
  /** The names of the first few affected tasks. */
  Tasks?: string[];
  /** The number of all affected tasks. */
  Count?: number;
  /** The task whose log may have details. */
  FailedTaskID?: string;
  Endpoint?: TaskEndpoint;
}

/** Why an object is in its state. */
export interface Explanation {
  Kind: string;
  ID: string;
  Name: string;
  /** The time by the manager's clock. */
  Now: string;
  Summary: string;
  /** Why the service cannot converge without a change. */
  Stuck?: string;
  /** The newest first. For an endpoint, one for each task. */
  Causes: Cause[];
}

/** The REST routes of `creel why`. */
export interface WhyApi {
  /** Explains the state of a service, task, node or a host's routes, or where connections to a name or address go. */
  "GET /creel/why": {
    query: { service?: string; task?: string; node?: string; endpoint?: string; route?: string };
    response: Explanation;
  };
}
